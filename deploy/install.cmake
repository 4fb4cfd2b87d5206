# What `cmake --install` puts where, and the Debian package: `cpack -G DEB`.

include(GNUInstallDirs)
find_package(Python3 COMPONENTS Interpreter REQUIRED)

set(made ${CMAKE_BINARY_DIR}/install)
file(MAKE_DIRECTORY ${made})

# Neither cpack nor `cmake --install` builds what is missing.
install(CODE "execute_process(COMMAND \"${CMAKE_COMMAND}\" --build \"${CMAKE_BINARY_DIR}\" --target skerry libskerry pages
                COMMAND_ERROR_IS_FATAL ANY)")

# skerry_man NAME SECTION DOCUMENT [COMMAND]: a man page is a document of this project, or what it says of a command.
set(pages "")
function(skerry_man name section document)
  set(page ${made}/${name}.${section})
  add_custom_command(
    OUTPUT ${page}
    COMMAND ${Python3_EXECUTABLE} ${CMAKE_SOURCE_DIR}/deploy/man.py ${CMAKE_SOURCE_DIR}/docs/${document} ${name} ${section}
            ${PROJECT_VERSION} ${ARGN} > ${page}
    DEPENDS ${CMAKE_SOURCE_DIR}/deploy/man.py ${CMAKE_SOURCE_DIR}/docs/${document})
  install(FILES ${page} DESTINATION ${CMAKE_INSTALL_MANDIR}/man${section})
  set(pages ${pages} ${page} PARENT_SCOPE)
endfunction()

skerry_man(skerry 1 reference/cli.md)
file(STRINGS ${CMAKE_SOURCE_DIR}/docs/reference/cli.md commands REGEX "^## skerry ")
list(TRANSFORM commands REPLACE "^## skerry ([a-z0-9-]+).*" "\\1")
list(REMOVE_DUPLICATES commands)
foreach(command ${commands})
  skerry_man(skerry-${command} 1 reference/cli.md ${command})
endforeach()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/docs/reference/cli.md)
skerry_man(skerry.conf 5 reference/node-conf.md)
skerry_man(skerry-api 7 reference/api.md)
skerry_man(skerry-health 7 reference/health.md)
skerry_man(skerry-settings 7 reference/settings.md)
skerry_man(skerry-errors 7 reference/errors.md)
skerry_man(skerry-reasons 7 reference/reasons.md)
skerry_man(skerry-metrics 7 reference/metrics.md)
skerry_man(skerry-limits 7 limits.md)
skerry_man(skerry-known-issues 7 known-issues.md)
skerry_man(skerry-fault-model 7 explanation/fault-model.md)
foreach(subject images nbd nfs s3 disks erasure-coding recovery nodes)
  skerry_man(skerry-${subject} 7 reference/${subject}.md)
endforeach()
skerry_man(libskerry 3 how-to/use-libskerry.md)

add_custom_command(
  OUTPUT ${made}/completion
  COMMAND skerry help --completion > ${made}/completion
  DEPENDS skerry)
add_custom_target(pages ALL DEPENDS ${pages} ${made}/completion)

# The prefix may be another one than was configured.
install(CODE "set(SKERRY_BINDIR \${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_BINDIR})
configure_file(${CMAKE_SOURCE_DIR}/deploy/package/skerry.service ${made}/skerry.service @ONLY)
configure_file(${CMAKE_SOURCE_DIR}/deploy/package/skerry-map@.service ${made}/skerry-map@.service @ONLY)
set(SKERRY_PREFIX \${CMAKE_INSTALL_PREFIX})
set(SKERRY_LIBDIR \${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_LIBDIR})
set(SKERRY_VERSION ${PROJECT_VERSION})
configure_file(${CMAKE_SOURCE_DIR}/deploy/package/skerry.pc ${made}/skerry.pc @ONLY)")

install(TARGETS skerry RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
install(TARGETS libskerry LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} PUBLIC_HEADER DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(FILES ${made}/skerry.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
install(DIRECTORY examples DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(FILES ${made}/completion DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME skerry)
install(FILES ${made}/skerry.service ${made}/skerry-map@.service DESTINATION lib/systemd/system)
install(FILES deploy/package/skerry-map@.target DESTINATION lib/systemd/system)
install(FILES deploy/package/59-skerry.rules DESTINATION lib/udev/rules.d)
install(PROGRAMS deploy/package/map-helper DESTINATION lib/skerry)
install(FILES deploy/package/logind.conf DESTINATION lib/systemd/logind.conf.d RENAME 20-skerry.conf)
install(FILES deploy/package/skerry.modules DESTINATION lib/modules-load.d RENAME skerry.conf)
install(FILES deploy/package/skerry.sysusers DESTINATION lib/sysusers.d RENAME skerry.conf)
install(FILES deploy/package/node.conf CHANGELOG.md DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(FILES LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR} RENAME copyright)
install(FILES ${raft_license} DESTINATION ${CMAKE_INSTALL_DOCDIR} RENAME copyright.libraft)
install(FILES ${msgpack_license} DESTINATION ${CMAKE_INSTALL_DOCDIR} RENAME copyright.msgpack-c)
install(DIRECTORY deploy/prometheus DESTINATION ${CMAKE_INSTALL_DATADIR}/skerry)

# The file that people change belongs to the package alone.
install(FILES deploy/package/node.conf DESTINATION /etc/skerry COMPONENT config EXCLUDE_FROM_ALL)

set(CPACK_PACKAGE_CONTACT "Skerry's maintainers <maintainers@skerry.invalid>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "distributed storage: block devices, file systems and objects")
set(CPACK_PACKAGE_DESCRIPTION "Skerry turns servers and their drives into fault-tolerant storage that serves block devices (NBD),
file systems (NFS) and objects (S3) from any node.")
set(CPACK_SET_DESTDIR ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_COMPONENTS_ALL Unspecified config)
set(CPACK_COMPONENTS_GROUPING ALL_COMPONENTS_IN_ONE)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "ca-certificates, passwd | systemd-sysusers")
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
    "${CMAKE_SOURCE_DIR}/deploy/package/conffiles;${CMAKE_SOURCE_DIR}/deploy/package/postinst;${CMAKE_SOURCE_DIR}/deploy/package/prerm;${CMAKE_SOURCE_DIR}/deploy/package/postrm")
include(CPack)
