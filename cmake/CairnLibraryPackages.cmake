# The packages for programs: libcairn0, libcairn-dev and python3-cairn. Part of CairnPackages.cmake.
include(CMakePackageConfigHelpers)

set(made ${CMAKE_BINARY_DIR}/library)
set(libdir ${CMAKE_INSTALL_LIBDIR})
if(libdir STREQUAL lib AND CMAKE_LIBRARY_ARCHITECTURE)
  set(libdir lib/${CMAKE_LIBRARY_ARCHITECTURE})
endif()

install(TARGETS cairn_shared EXPORT cairn
        LIBRARY DESTINATION ${libdir} COMPONENT library NAMELINK_COMPONENT dev
        INCLUDES DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(DIRECTORY library/include/ DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT dev)

install(EXPORT cairn NAMESPACE Cairn:: FILE cairn-config.cmake DESTINATION ${libdir}/cmake/cairn COMPONENT dev)
write_basic_package_version_file(${made}/cairn-config-version.cmake COMPATIBILITY SameMajorVersion)
install(FILES ${made}/cairn-config-version.cmake DESTINATION ${libdir}/cmake/cairn COMPONENT dev)

# Relative, because cpack installs below another prefix than the configured one.
file(RELATIVE_PATH libdir_to_includedir /${libdir} /${CMAKE_INSTALL_INCLUDEDIR})
configure_file(library/cairn.pc.in ${made}/cairn.pc @ONLY)
install(FILES ${made}/cairn.pc DESTINATION ${libdir}/pkgconfig COMPONENT dev)

# fsspec finds cairn:// through the entry point. pyproject.toml declares the same for pip.
set(dist_info ${made}/cairn-${PROJECT_VERSION}.dist-info)
file(CONFIGURE OUTPUT ${dist_info}/METADATA CONTENT
     "Metadata-Version: 2.1\nName: cairn\nVersion: ${PROJECT_VERSION}\n\nBuilt from commit ${CAIRN_COMMIT}.\n")
file(CONFIGURE OUTPUT ${dist_info}/INSTALLER CONTENT "debian\n")
file(CONFIGURE OUTPUT ${dist_info}/entry_points.txt CONTENT "[fsspec.specs]\ncairn = cairn.fs:CairnFileSystem\n")
install(DIRECTORY python/cairn ${dist_info} DESTINATION lib/python3/dist-packages COMPONENT python
        PATTERN __pycache__ EXCLUDE)
install(DIRECTORY examples DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/python3-cairn COMPONENT python
        USE_SOURCE_PERMISSIONS PATTERN __pycache__ EXCLUDE)

set(CPACK_DEBIAN_LIBRARY_PACKAGE_NAME libcairn0)
set(CPACK_COMPONENT_LIBRARY_DESCRIPTION "Cairn distributed file system: client library")
set(CPACK_DEBIAN_LIBRARY_PACKAGE_SECTION libs)
set(CPACK_DEBIAN_LIBRARY_PACKAGE_SUGGESTS cairn-common)
set(CPACK_DEBIAN_LIBRARY_PACKAGE_CONTROL_EXTRA ${CMAKE_SOURCE_DIR}/library/debian/triggers)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS ON)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS_POLICY ">=")

set(CPACK_DEBIAN_DEV_PACKAGE_NAME libcairn-dev)
set(CPACK_COMPONENT_DEV_DESCRIPTION "Cairn distributed file system: C header, pkg-config and CMake files")
set(CPACK_DEBIAN_DEV_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_DEV_PACKAGE_DEPENDS "libcairn0 (= ${PROJECT_VERSION}), libc6-dev | libc-dev")

set(CPACK_DEBIAN_PYTHON_PACKAGE_NAME python3-cairn)
set(CPACK_COMPONENT_PYTHON_DESCRIPTION "Cairn distributed file system: Python package and fsspec file system")
set(CPACK_DEBIAN_PYTHON_PACKAGE_SECTION python)
set(CPACK_DEBIAN_PYTHON_PACKAGE_ARCHITECTURE all)
set(CPACK_DEBIAN_PYTHON_PACKAGE_DEPENDS "python3, libcairn0 (>= ${PROJECT_VERSION})")
set(CPACK_DEBIAN_PYTHON_PACKAGE_RECOMMENDS python3-fsspec)
set(CPACK_DEBIAN_PYTHON_PACKAGE_CONTROL_EXTRA
    ${CMAKE_SOURCE_DIR}/library/debian/python/postinst ${CMAKE_SOURCE_DIR}/library/debian/python/prerm)

foreach(component library dev python)
  string(TOUPPER ${component} upper)
  install(FILES LICENSE DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/${CPACK_DEBIAN_${upper}_PACKAGE_NAME}
          COMPONENT ${component} RENAME copyright)
endforeach()
