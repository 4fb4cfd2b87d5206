# Writes the table of src/admin/files.h.
#
#   cmake -DOUTPUT=FILE.c "-DFILES=PATH;..." -P embed.cmake
set(rows "")
foreach(path ${FILES})
  file(READ ${path} bytes HEX)
  string(REGEX REPLACE "(..)" "\\\\x\\1" bytes "${bytes}")
  string(APPEND rows "    {\"${path}\", \"${bytes}\"},\n")
endforeach()
file(WRITE ${OUTPUT} "#include \"admin/files.h\"\n\nconst struct admin_file admin_files[] = {\n${rows}    {NULL, NULL},\n};\n")
