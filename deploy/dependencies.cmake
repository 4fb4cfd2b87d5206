# The libraries that Skerry links: docs/dependencies.md. Unless noted, a minimum is Debian 12's version, the oldest tested.

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)

# skerry_require(NAME MODULE>=VERSION...) defines PkgConfig::NAME. All that are missing are reported together.
set(missing "")
macro(skerry_require name)
  pkg_check_modules(${name} IMPORTED_TARGET ${ARGN})
  if(NOT ${name}_FOUND)
    list(APPEND missing ${ARGN})
  endif()
endmacro()

skerry_require(URING liburing>=2.3)
skerry_require(ISAL libisal>=2.30)
skerry_require(GNUTLS gnutls>=3.7)
skerry_require(GCRYPT libgcrypt>=1.10)
skerry_require(HOGWEED hogweed>=3.8 gmp>=6.2)
skerry_require(NETTLE nettle>=3.8)
skerry_require(UV libuv>=1.44.2) # before 1.44, uv_backend_timeout() ignores changed watches, and src/io/embed.c would hang
skerry_require(SQLITE sqlite3>=3.40)
skerry_require(JANSSON jansson>=2.14)
skerry_require(MHD libmicrohttpd>=0.9.75)
skerry_require(EXPAT expat>=2.5)
skerry_require(CURL libcurl>=7.88)
skerry_require(ZSTD libzstd>=1.5)
skerry_require(BLKID blkid>=2.38)
skerry_require(NL libnl-genl-3.0>=3.7)
skerry_require(NGHTTP2 libnghttp2>=1.52)
skerry_require(PROTOBUF_C libprotobuf-c>=1.4)
pkg_search_module(MSGPACK msgpack-c>=3.1 msgpack>=3.1) # Fedora's version
if(NOT MSGPACK_FOUND)
  list(APPEND missing msgpack-c>=3.1)
endif()
if(missing)
  list(JOIN missing ", " missing)
  message(FATAL_ERROR "These libraries are missing or too old: ${missing}. See docs/dependencies.md.")
endif()
find_program(PROTOC protoc REQUIRED)
include(CheckIncludeFile)
check_include_file(infiniband/verbs.h HAVE_VERBS)

# msgpack-c has different sonames on Debian 12 and 13. It is linked statically where possible, so one binary runs on both.
find_library(msgpack_library NAMES lib${MSGPACK_LIBRARIES}.a ${MSGPACK_LIBRARIES} NAMES_PER_DIR
             HINTS ${MSGPACK_LIBRARY_DIRS} REQUIRED NO_CACHE)
find_path(msgpack_headers msgpack.h HINTS ${MSGPACK_PREFIX}/include REQUIRED NO_CACHE) # Debian 13's .pc file has it wrong
add_library(msgpack UNKNOWN IMPORTED)
set_target_properties(msgpack PROPERTIES IMPORTED_LOCATION ${msgpack_library} INTERFACE_INCLUDE_DIRECTORIES ${msgpack_headers})
file(GLOB msgpack_license ${MSGPACK_PREFIX}/share/doc/lib${MSGPACK_MODULE_NAME}-dev/copyright)

# Exactly this version of libraft: the rules in src/raft/guard.h were proved against it. We compile its core and its test
# fixture with our flags, so that sanitizers see into it.
set(raft_source ${CMAKE_BINARY_DIR}/raft-0.15.0)
if(NOT EXISTS ${raft_source})
  message(STATUS "Fetching libraft 0.15.0")
  execute_process(COMMAND ${CMAKE_CURRENT_LIST_DIR}/fetch-libraft.sh ${raft_source} COMMAND_ERROR_IS_FATAL ANY)
endif()
file(GLOB raft_sources ${raft_source}/src/*.c)
list(FILTER raft_sources EXCLUDE REGEX "/(uv[a-z_]*|compress|syscall)\\.c$")
add_library(raft STATIC ${raft_sources})
# As in upstream's release build, with which the rules were proved: no assertions, and no strict aliasing.
target_compile_options(raft PRIVATE -w -DNDEBUG -fno-strict-aliasing)
include_directories(SYSTEM ${raft_source}/include) # for every target, so that none sees another version's raft.h
