# What `cmake --install` puts where, and the packages: `cpack -G DEB` and `cpack -G RPM`.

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
    OUTPUT ${page}.gz
    COMMAND ${Python3_EXECUTABLE} ${CMAKE_SOURCE_DIR}/deploy/man.py ${CMAKE_SOURCE_DIR}/docs/${document} ${name} ${section}
            ${PROJECT_VERSION} ${ARGN} > ${page}
    COMMAND gzip -9nf ${page}
    DEPENDS ${CMAKE_SOURCE_DIR}/deploy/man.py ${CMAKE_SOURCE_DIR}/docs/${document})
  install(FILES ${page}.gz DESTINATION ${CMAKE_INSTALL_MANDIR}/man${section})
  set(pages ${pages} ${page}.gz PARENT_SCOPE)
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

# Debian wants a changelog in its own format.
string(TIMESTAMP today "%a, %d %b %Y 00:00:00 +0000" UTC)
set(maintainer "Skerry's maintainers <maintainers@skerry.invalid>")
file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/changelog @ONLY CONTENT [[
skerry (@PROJECT_VERSION@) unstable; urgency=medium

  * See CHANGELOG.md.

 -- @maintainer@  @today@
]])
add_custom_command(OUTPUT ${made}/changelog.gz COMMAND gzip -9n < changelog > ${made}/changelog.gz
                   DEPENDS ${CMAKE_BINARY_DIR}/changelog)
add_custom_target(pages ALL DEPENDS ${pages} ${made}/completion ${made}/changelog.gz)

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
install(FILES LICENSE deploy/package/copyright DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(FILES ${raft_source}/LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR} RENAME copyright.libraft)
install(FILES ${msgpack_license} DESTINATION ${CMAKE_INSTALL_DOCDIR} RENAME copyright.msgpack-c)
install(DIRECTORY deploy/prometheus DESTINATION ${CMAKE_INSTALL_DATADIR}/skerry)

# The file that people change belongs to the package alone.
install(FILES deploy/package/node.conf DESTINATION /etc/skerry COMPONENT config EXCLUDE_FROM_ALL)

install(FILES ${made}/changelog.gz DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES deploy/package/needrestart.conf DESTINATION /etc/needrestart/conf.d RENAME skerry.conf COMPONENT debian EXCLUDE_FROM_ALL)

# ---- Both packages ----

set(package ${CMAKE_SOURCE_DIR}/deploy/package)
set(CPACK_PACKAGE_CONTACT ${maintainer})
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "distributed storage: block devices, file systems and objects")
set(CPACK_PACKAGE_DESCRIPTION "Skerry turns servers and their drives into fault-tolerant storage that serves
block devices (NVMe/TCP, NBD), file systems (NFS) and objects (S3) from any
node.")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_PACKAGE_RELOCATABLE OFF)
set(CPACK_SET_DESTDIR ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_STRIP_FILES ON)
set(CPACK_COMPONENTS_ALL Unspecified config)
set(CPACK_COMPONENTS_GROUPING ALL_COMPONENTS_IN_ONE)
set(CPACK_PROJECT_CONFIG_FILE ${package}/generator.cmake)

# ---- Debian ----

set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS ON)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS_POLICY ">=")
# libcurl is loaded on demand, so neither dpkg-shlibdeps nor rpmbuild finds it.
set(CPACK_DEBIAN_PACKAGE_DEPENDS "ca-certificates, libcurl3-gnutls | libcurl4, passwd | systemd-sysusers")
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA conffiles triggers postinst prerm postrm)
list(TRANSFORM CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA PREPEND ${package}/)

# ---- RPM ----

set(CPACK_RPM_COMPONENT_INSTALL ON)
set(CPACK_RPM_FILE_NAME RPM-DEFAULT)
set(CPACK_RPM_PACKAGE_RELEASE_DIST ON)
set(CPACK_RPM_PACKAGE_SUMMARY "Distributed storage: block devices, file systems and objects")
set(CPACK_RPM_PACKAGE_DESCRIPTION ${CPACK_PACKAGE_DESCRIPTION})
set(CPACK_RPM_PACKAGE_LICENSE "Apache-2.0 AND LGPL-3.0-only WITH LGPL-3.0-linking-exception")
set(CPACK_RPM_PACKAGE_GROUP "System Environment/Daemons")
set(CPACK_RPM_PACKAGE_VENDOR Skerry)
set(CPACK_RPM_PACKAGE_REQUIRES "ca-certificates, libcurl.so.4()(64bit), util-linux")
set(CPACK_RPM_PACKAGE_REQUIRES_POST "shadow-utils, /sbin/ldconfig")
set(CPACK_RPM_PACKAGE_REQUIRES_POSTUN /sbin/ldconfig)
set(CPACK_RPM_PACKAGE_PROVIDES "bundled(raft) = 0.15.0")
set(CPACK_RPM_SPEC_MORE_DEFINE "%define _build_id_links none\nPackager: ${maintainer}")
# The scripts are Debian's. There, a trigger runs ldconfig.
foreach(script postinst postrm)
  file(READ ${package}/${script} text)
  file(WRITE ${CMAKE_BINARY_DIR}/rpm/${script} "/sbin/ldconfig\n${text}")
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${package}/${script})
endforeach()
set(CPACK_RPM_POST_INSTALL_SCRIPT_FILE ${CMAKE_BINARY_DIR}/rpm/postinst)
set(CPACK_RPM_PRE_UNINSTALL_SCRIPT_FILE ${package}/prerm)
set(CPACK_RPM_POST_UNINSTALL_SCRIPT_FILE ${CMAKE_BINARY_DIR}/rpm/postrm)
set(CPACK_RPM_USER_FILELIST "%config(noreplace) /etc/skerry/node.conf"
    "%attr(755,root,root) /usr/${CMAKE_INSTALL_LIBDIR}/libskerry.so.1.0") # rpm ignores a library that is not executable
# Other packages own these folders.
set(CPACK_RPM_EXCLUDE_FROM_AUTO_FILELIST_ADDITION
    ${CMAKE_INSTALL_LIBDIR} ${CMAKE_INSTALL_LIBDIR}/pkgconfig lib/modules-load.d lib/systemd lib/systemd/system lib/sysusers.d
    lib/udev lib/udev/rules.d share/bash-completion share/bash-completion/completions
    share/man share/man/man1 share/man/man3 share/man/man5 share/man/man7)
list(TRANSFORM CPACK_RPM_EXCLUDE_FROM_AUTO_FILELIST_ADDITION PREPEND /usr/)
include(CPack)
