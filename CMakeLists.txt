cmake_minimum_required(VERSION 3.25)
project(skerry VERSION 0.6.0 LANGUAGES C)

set(CMAKE_C_STANDARD 17)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

set(SKERRY_SANITIZE "" CACHE STRING "address;undefined or thread")
option(SKERRY_FUZZ "Build the libFuzzer targets (clang)" OFF)
option(SKERRY_TESTS "Build the tests" ON)
option(SKERRY_WERROR "Treat warnings as errors (default: the environment variable, else off)" $ENV{SKERRY_WERROR})

add_compile_definitions(_GNU_SOURCE SKERRY_VERSION="${PROJECT_VERSION}")
add_compile_options(-Wall -Wextra -Wconversion -Wshadow -Wswitch-enum -Wstrict-prototypes
                    -Wmissing-prototypes $<$<BOOL:${SKERRY_WERROR}>:-Werror> -fno-omit-frame-pointer)
if(SKERRY_SANITIZE) # it compiles in half the time so
  set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O1 -g1 -DNDEBUG")
endif()
foreach(sanitizer ${SKERRY_SANITIZE})
  add_compile_options(-fsanitize=${sanitizer})
  add_link_options(-fsanitize=${sanitizer})
endforeach()
if("undefined" IN_LIST SKERRY_SANITIZE)
  add_compile_options(-fno-sanitize-recover=undefined)
endif()
if(SKERRY_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()

# What a bug in memory is worth to somebody who can reach it: tests/hardened.sh looks for all of it in the binary.
# Static libraries are for our programs alone, so -fPIE; POSITION_INDEPENDENT_CODE would make them -fPIC, which is dearer.
add_compile_options(-fPIE)
add_link_options($<$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>:-pie> LINKER:-z,relro,-z,now)
if(NOT SKERRY_SANITIZE) # sanitizers check the same and more, and some of it they miss behind glibc's own checks
  add_compile_options(-fstack-protector-strong -fstack-clash-protection
                      $<$<NOT:$<CONFIG:Debug>>:-U_FORTIFY_SOURCE> $<$<NOT:$<CONFIG:Debug>>:-D_FORTIFY_SOURCE=3>)
  if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
    add_compile_options(-fcf-protection)
  endif()
endif()
include_directories(src .)

include(deploy/dependencies.cmake)

# One static library a folder. A folder sees what DESIGN.md section 3 lets it include, and a test holds that.
function(skerry_library folder)
  file(GLOB sources CONFIGURE_DEPENDS src/${folder}/*.c src/${folder}/*/*.c src/${folder}/*/*/*.c)
  list(FILTER sources EXCLUDE REGEX "src/io/sim/")
  if(NOT sources)
    return()
  endif()
  add_library(skerry_${folder} STATIC ${sources})
  foreach(dependency ${ARGN})
    if(dependency MATCHES "^skerry_" AND NOT TARGET ${dependency})
      continue()
    endif()
    target_link_libraries(skerry_${folder} PUBLIC ${dependency})
  endforeach()
endfunction()

# Generated while configuring, so that linters find the header without a build.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS src/kube/csi/csi.proto)
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/proto)
if(${CMAKE_SOURCE_DIR}/src/kube/csi/csi.proto IS_NEWER_THAN ${CMAKE_BINARY_DIR}/proto/csi.pb-c.c)
  execute_process(COMMAND ${PROTOC} --c_out=. -o csi.protoset -I ${CMAKE_SOURCE_DIR}/src/kube/csi csi.proto
                  WORKING_DIRECTORY ${CMAKE_BINARY_DIR}/proto COMMAND_ERROR_IS_FATAL ANY)
endif()
add_library(csi_messages STATIC ${CMAKE_BINARY_DIR}/proto/csi.pb-c.c)
target_compile_options(csi_messages PRIVATE -w)
target_include_directories(csi_messages SYSTEM PUBLIC ${CMAKE_BINARY_DIR}/proto)
target_link_libraries(csi_messages PUBLIC PkgConfig::PROTOBUF_C)

skerry_library(base PkgConfig::ISAL)
skerry_library(io skerry_base PkgConfig::URING PkgConfig::UV PkgConfig::BLKID Threads::Threads)
if(HAVE_VERBS) # libibverbs is loaded by who uses it (io/verbs_device.c), so only its headers are needed
  set_property(SOURCE src/io/verbs_device.c PROPERTY COMPILE_DEFINITIONS SKERRY_VERBS)
endif()
skerry_library(net skerry_io PkgConfig::GNUTLS PkgConfig::GCRYPT PkgConfig::HOGWEED)
skerry_library(raft skerry_net raft)
skerry_library(meta skerry_raft PkgConfig::SQLITE msgpack PkgConfig::JANSSON)
skerry_library(store skerry_io PkgConfig::GNUTLS)
skerry_library(osd skerry_store skerry_meta)
skerry_library(client skerry_meta)
skerry_library(volume skerry_client PkgConfig::SQLITE PkgConfig::NETTLE)
skerry_library(gw skerry_volume skerry_client PkgConfig::MHD PkgConfig::JANSSON PkgConfig::EXPAT PkgConfig::NETTLE)
skerry_library(admin skerry_gw)
skerry_library(host skerry_client skerry_store)
target_include_directories(skerry_host SYSTEM PUBLIC ${CURL_INCLUDE_DIRS}) # libcurl is loaded on demand (host/libcurl.c)
skerry_library(transfer skerry_host skerry_admin)
skerry_library(attach skerry_transfer PkgConfig::NL)
skerry_library(backup skerry_transfer PkgConfig::ZSTD)
skerry_library(rescue skerry_host skerry_admin skerry_osd PkgConfig::ZSTD)
skerry_library(node skerry_attach skerry_backup skerry_rescue)
skerry_library(lib skerry_host)
skerry_library(kube skerry_attach csi_messages PkgConfig::NGHTTP2)
skerry_library(cli skerry_node skerry_kube)

# The node serves its console and the description of its API.
file(GLOB_RECURSE embedded CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR}/src/admin src/admin/api/openapi.json
     src/admin/web/*.html src/admin/web/*.css src/admin/web/*.js src/admin/web/*.svg)
list(TRANSFORM embedded PREPEND src/admin/ OUTPUT_VARIABLE embedded_sources)
add_custom_command(OUTPUT admin_files.c DEPENDS deploy/embed.cmake ${embedded_sources}
                   COMMAND ${CMAKE_COMMAND} -DOUTPUT=${CMAKE_BINARY_DIR}/admin_files.c "-DFILES=${embedded}"
                           -P ${CMAKE_SOURCE_DIR}/deploy/embed.cmake
                   WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}/src/admin VERBATIM)
target_sources(skerry_admin PRIVATE ${CMAKE_BINARY_DIR}/admin_files.c)

file(GLOB sim_sources CONFIGURE_DEPENDS src/io/sim/*.c)
if(sim_sources)
  add_library(skerry_sim STATIC ${sim_sources})
  target_link_libraries(skerry_sim PUBLIC skerry_io)
endif()

add_custom_target(commit BYPRODUCTS commit.c COMMENT "Looking up the git commit" VERBATIM
                  COMMAND ${CMAKE_COMMAND} -DSOURCE=${CMAKE_SOURCE_DIR} -DOUTPUT=${CMAKE_BINARY_DIR}/commit.c
                          -P ${CMAKE_SOURCE_DIR}/deploy/commit.cmake)
add_executable(skerry src/main.c ${CMAKE_BINARY_DIR}/commit.c)
target_link_libraries(skerry PRIVATE skerry_cli)
if("address" IN_LIST SKERRY_SANITIZE) # relocating the sanitizers' tables would take a quarter of a short command's time
  target_link_options(skerry PRIVATE -no-pie)
endif()

# In the program, the folders that each request passes are optimised as one. Their objects hold plain code too, so that
# hundreds of tests need not wait for that.
if(CMAKE_C_COMPILER_ID STREQUAL "GNU" AND NOT SKERRY_SANITIZE AND NOT CMAKE_BUILD_TYPE STREQUAL "Debug"
   AND NOT CMAKE_INTERPROCEDURAL_OPTIMIZATION AND NOT CMAKE_C_FLAGS MATCHES "-flto")
  foreach(folder base io net store osd client)
    target_compile_options(skerry_${folder} PRIVATE -flto -ffat-lto-objects -fno-plt)
  endforeach()
  target_link_options(skerry PRIVATE -flto=auto)
  add_link_options($<$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>:-fno-lto>)
  set(library_lto -flto=auto -fno-plt)
endif()

# libskerry.so, for other programs: `ninja libskerry`, or what installs it. The folders that it builds on are compiled once
# more, with -fPIC, into an archive. The linker takes only the files that libskerry calls. With LTO, it also
# generates code only for those, so these objects hold no plain code.
foreach(folder base io net meta client host)
  get_target_property(sources skerry_${folder} SOURCES)
  list(APPEND shared_sources ${sources})
endforeach()
add_library(skerry_shared STATIC EXCLUDE_FROM_ALL ${shared_sources})
file(GLOB lib_sources CONFIGURE_DEPENDS src/lib/*.c)
add_library(libskerry SHARED EXCLUDE_FROM_ALL ${lib_sources})
foreach(target skerry_shared libskerry)
  target_compile_options(${target} PRIVATE -fPIC -fvisibility=hidden ${library_lto})
  target_link_libraries(${target} PRIVATE PkgConfig::URING PkgConfig::UV PkgConfig::ISAL PkgConfig::GNUTLS PkgConfig::HOGWEED
                        PkgConfig::GCRYPT PkgConfig::JANSSON msgpack Threads::Threads)
endforeach()
target_include_directories(skerry_shared SYSTEM PRIVATE # only for files that the linker leaves out
  $<TARGET_PROPERTY:PkgConfig::BLKID,INTERFACE_INCLUDE_DIRECTORIES> $<TARGET_PROPERTY:PkgConfig::SQLITE,INTERFACE_INCLUDE_DIRECTORIES>
  $<TARGET_PROPERTY:PkgConfig::CURL,INTERFACE_INCLUDE_DIRECTORIES>)
target_link_libraries(libskerry PRIVATE skerry_shared)
target_link_options(libskerry PRIVATE LINKER:--version-script=${CMAKE_SOURCE_DIR}/src/lib/symbols.map
                    LINKER:--as-needed LINKER:-z,defs LINKER:--hash-style=both ${library_lto})
set_target_properties(libskerry PROPERTIES OUTPUT_NAME skerry VERSION 1.0 SOVERSION 1 PUBLIC_HEADER src/lib/skerry.h
                      LINK_DEPENDS ${CMAKE_SOURCE_DIR}/src/lib/symbols.map)
add_executable(save EXCLUDE_FROM_ALL examples/save.c)
target_include_directories(save PRIVATE src/lib)
target_link_libraries(save PRIVATE libskerry)
include(deploy/install.cmake)

# For deploy/quickstart.sh, and machines without a mount: a client, so it needs what no node does.
pkg_check_modules(LIBNFS IMPORTED_TARGET libnfs)
if(LIBNFS_FOUND)
  add_executable(nfs_tree EXCLUDE_FROM_ALL deploy/nfs_tree.c)
  target_link_libraries(nfs_tree PRIVATE PkgConfig::LIBNFS)
endif()

if(SKERRY_TESTS)
  include(tests/tests.cmake)
endif()
