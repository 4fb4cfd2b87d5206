# The libraries that Skerry links: docs/dependencies.md.

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(URING REQUIRED IMPORTED_TARGET liburing)
pkg_check_modules(ISAL REQUIRED IMPORTED_TARGET libisal)
pkg_check_modules(GNUTLS REQUIRED IMPORTED_TARGET gnutls)
pkg_check_modules(HOGWEED REQUIRED IMPORTED_TARGET hogweed gmp)
pkg_check_modules(NETTLE REQUIRED IMPORTED_TARGET nettle>=3.8)
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv>=1.44.2)
pkg_check_modules(SQLITE REQUIRED IMPORTED_TARGET sqlite3)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
pkg_check_modules(MHD REQUIRED IMPORTED_TARGET libmicrohttpd)
pkg_check_modules(EXPAT REQUIRED IMPORTED_TARGET expat)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl)
pkg_check_modules(ZSTD REQUIRED IMPORTED_TARGET libzstd)
pkg_check_modules(BLKID REQUIRED IMPORTED_TARGET blkid)
pkg_check_modules(NL REQUIRED IMPORTED_TARGET libnl-genl-3.0)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
pkg_check_modules(PROTOBUF_C REQUIRED IMPORTED_TARGET libprotobuf-c)
find_program(PROTOC protoc REQUIRED)
include(CheckIncludeFile)
check_include_file(infiniband/verbs.h HAVE_VERBS)

# msgpack-c and libraft have different sonames on each distribution. They are linked statically, so one binary runs on all.

pkg_search_module(MSGPACK REQUIRED msgpack-c msgpack)
find_library(msgpack_archive lib${MSGPACK_LIBRARIES}.a HINTS ${MSGPACK_LIBRARY_DIRS} REQUIRED NO_CACHE)
find_path(msgpack_headers msgpack.h HINTS ${MSGPACK_PREFIX}/include REQUIRED NO_CACHE) # Debian 13's .pc file has it wrong
add_library(Static::MSGPACK STATIC IMPORTED)
set_target_properties(Static::MSGPACK PROPERTIES IMPORTED_LOCATION ${msgpack_archive}
                      INTERFACE_INCLUDE_DIRECTORIES ${msgpack_headers})
file(GLOB msgpack_license ${MSGPACK_PREFIX}/share/doc/lib${MSGPACK_MODULE_NAME}-dev/copyright)

# Exactly this version: the rules in src/raft/guard.h were proved against it.
pkg_check_modules(RAFT QUIET raft=0.15.0)
if(RAFT_FOUND)
  find_library(raft_archive libraft.a HINTS ${RAFT_LIBRARY_DIRS} REQUIRED NO_CACHE)
else()
  set(RAFT_PREFIX ${CMAKE_BINARY_DIR}/libraft/usr)
  if(NOT EXISTS ${RAFT_PREFIX})
    message(STATUS "Fetching libraft 0.15 from Debian 12")
    string(REPLACE x86_64 amd64 architecture ${CMAKE_SYSTEM_PROCESSOR})
    string(REPLACE aarch64 arm64 architecture ${architecture})
    execute_process(COMMAND ${CMAKE_CURRENT_LIST_DIR}/fetch-libraft.sh ${architecture} ${CMAKE_BINARY_DIR}/libraft
                    COMMAND_ERROR_IS_FATAL ANY)
  endif()
  set(raft_archive ${RAFT_PREFIX}/lib/${CMAKE_SYSTEM_PROCESSOR}-linux-gnu/libraft.a)
  set(RAFT_INCLUDE_DIRS ${RAFT_PREFIX}/include)
endif()
add_library(Static::RAFT STATIC IMPORTED)
set_target_properties(Static::RAFT PROPERTIES IMPORTED_LOCATION ${raft_archive})
include_directories(SYSTEM ${RAFT_INCLUDE_DIRS}) # for every target, so that none sees another version's raft.h
file(GLOB raft_license ${RAFT_PREFIX}/share/doc/libraft-dev/copyright)
