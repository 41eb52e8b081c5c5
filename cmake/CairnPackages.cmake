# What is installed where, manual pages and completions made by the programs themselves, and the Debian packages:
#   cairn-server (master, chunkserver, units), cairn-client (mount), cairn-s3 (gateway), cairn-common (cairn, documentation).
# scripts/package builds them.
include(GNUInstallDirs)

set(pages)
foreach(page cairn:1 cairn-master:8 cairn-chunkserver:8 cairn-mount:8 cairn-s3:8)
  string(REPLACE ":" ";" page ${page})
  list(GET page 0 program)
  list(GET page 1 section)
  set(man ${CMAKE_BINARY_DIR}/pages/${program}.${section}.gz)
  set(completion ${CMAKE_BINARY_DIR}/pages/${program})
  add_custom_command(
    OUTPUT ${man} ${completion}
    COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_BINARY_DIR}/pages
    COMMAND sh -c "$<TARGET_FILE:${program}> --generate man | gzip -9n > ${man}"
    COMMAND sh -c "$<TARGET_FILE:${program}> --generate bash-completion > ${completion}"
    DEPENDS ${program} VERBATIM)
  list(APPEND pages ${man} ${completion})
  set(component server)
  if(program STREQUAL cairn)
    set(component common)
  elseif(program STREQUAL cairn-mount)
    set(component client)
  elseif(program STREQUAL cairn-s3)
    set(component s3)
  endif()
  install(TARGETS ${program} RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT ${component})
  install(FILES ${man} DESTINATION ${CMAKE_INSTALL_MANDIR}/man${section} COMPONENT ${component} OPTIONAL)
  install(FILES ${completion} DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions COMPONENT ${component} OPTIONAL)
endforeach()
add_custom_target(pages DEPENDS ${pages}
  COMMAND env PYTHONDONTWRITEBYTECODE=1 mkdocs build --site-dir ${CMAKE_BINARY_DIR}/pages/html WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
install(DIRECTORY ${CMAKE_BINARY_DIR}/pages/html DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/cairn COMPONENT common OPTIONAL)

set(units ${CMAKE_SOURCE_DIR}/scripts/systemd)
install(FILES ${units}/cairn-master.service ${units}/cairn-chunkserver.service ${units}/cairn-etcd.service DESTINATION lib/systemd/system COMPONENT server)
install(PROGRAMS ${units}/order-generator DESTINATION lib/systemd/system-generators COMPONENT server RENAME cairn-order)
install(FILES ${units}/cairn-alarm.service ${units}/cairn-mirror@.service ${units}/cairn-sync.service ${units}/cairn-sync.timer ${units}/cairn-sync-master.timer
        DESTINATION lib/systemd/system COMPONENT common)
install(PROGRAMS ${units}/prepare-server DESTINATION ${CMAKE_INSTALL_DATADIR}/cairn COMPONENT server)
# `cairn machine` edits the files in /etc/cairn, so dpkg would ask about them at each upgrade. postinst copies these instead.
set(examples ${CMAKE_INSTALL_DATADIR}/cairn/config)
install(FILES ${units}/master.conf ${units}/chunkserver.conf ${units}/etcd.conf DESTINATION ${examples} COMPONENT server)
install(FILES ${units}/cairn-s3.service DESTINATION lib/systemd/system COMPONENT s3)
install(FILES ${units}/s3.conf DESTINATION ${examples} COMPONENT s3)
install(FILES ${units}/mnt-cairn.mount DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/cairn-client/examples COMPONENT client)
install(DIRECTORY ${CMAKE_SOURCE_DIR}/scripts/monitoring/ DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/cairn-server/examples COMPONENT server)
install(PROGRAMS ${CMAKE_SOURCE_DIR}/scripts/mount.fuse.cairn ${CMAKE_SOURCE_DIR}/scripts/umount.fuse.cairn DESTINATION /sbin COMPONENT client)
# The manual keeps the layout of the repository, so that its links work (tests/docs).
install(FILES README.md CONTRIBUTING.md DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/cairn COMPONENT common)
install(DIRECTORY docs DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/cairn COMPONENT common)
foreach(component server client common s3)
  install(FILES LICENSE DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/cairn-${component} COMPONENT ${component} RENAME copyright)
endforeach()

install(FILES ${CAIRN_RUNTIME_DIR}/libstdc++.so.6 DESTINATION lib/cairn COMPONENT common)
install(FILES /usr/share/doc/libstdc++6/copyright DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/cairn-common COMPONENT common
        RENAME copyright.libstdc++ OPTIONAL)

# The servers contain RocksDB.
install(FILES /usr/share/doc/librocksdb-dev/copyright DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/cairn-server COMPONENT server
        RENAME copyright.rocksdb OPTIONAL)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME cairn)
set(CPACK_PACKAGE_VENDOR "Cairn")
set(CPACK_PACKAGE_CONTACT "The Cairn maintainers <maintainers@cairn.invalid>")
set(CPACK_PACKAGE_VERSION ${PROJECT_VERSION})
set(CPACK_PACKAGE_DIRECTORY ${CMAKE_BINARY_DIR}/packages)
set(CPACK_STRIP_FILES ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_SET_DESTDIR ON)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_ALL server client common library dev python s3)
set(CPACK_COMPONENTS_GROUPING ONE_PER_GROUP)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS_PRIVATE_DIRS ${CAIRN_RUNTIME_DIR})
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_SERVER_PACKAGE_NAME cairn-server)
set(CPACK_DEBIAN_CLIENT_PACKAGE_NAME cairn-client)
set(CPACK_DEBIAN_COMMON_PACKAGE_NAME cairn-common)
set(CPACK_COMPONENT_SERVER_DESCRIPTION "Cairn distributed file system: master and chunkserver")
set(CPACK_COMPONENT_CLIENT_DESCRIPTION "Cairn distributed file system: FUSE mount")
set(CPACK_COMPONENT_COMMON_DESCRIPTION "Cairn distributed file system: command line and documentation")
set(CPACK_DEBIAN_SERVER_PACKAGE_DEPENDS "adduser, cairn-common (= ${PROJECT_VERSION})")
set(CPACK_DEBIAN_SERVER_PACKAGE_SUGGESTS "etcd-server, etcd-client")
set(CPACK_DEBIAN_CLIENT_PACKAGE_DEPENDS "fuse3, cairn-common (= ${PROJECT_VERSION})")
set(CPACK_DEBIAN_COMMON_PACKAGE_CONTROL_EXTRA "${units}/debian/common/postinst;${units}/debian/common/prerm;${units}/debian/postrm")
set(CPACK_DEBIAN_SERVER_PACKAGE_CONTROL_EXTRA "${units}/debian/postinst;${units}/debian/prerm;${units}/debian/postrm")
set(CPACK_DEBIAN_S3_PACKAGE_NAME cairn-s3)
set(CPACK_COMPONENT_S3_DESCRIPTION "Cairn distributed file system: S3 gateway")
set(CPACK_DEBIAN_S3_PACKAGE_DEPENDS "adduser, cairn-common (= ${PROJECT_VERSION})")
set(CPACK_DEBIAN_S3_PACKAGE_CONTROL_EXTRA "${units}/debian/s3/postinst;${units}/debian/s3/prerm;${units}/debian/postrm")
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CairnLibraryPackages)
foreach(component ${CPACK_COMPONENTS_ALL})
  string(TOUPPER ${component} upper)
  string(APPEND CPACK_COMPONENT_${upper}_DESCRIPTION "\nBuilt from commit ${CAIRN_COMMIT}.")
endforeach()
include(CPack)
