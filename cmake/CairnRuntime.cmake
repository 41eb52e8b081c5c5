# The programs need the compiler's libstdc++, which is newer than the distribution's. So they find a copy of it in
# lib/cairn, both here and where they are installed. It also serves the distribution's libraries that they load.
set(CAIRN_RUNTIME_DIR ${CMAKE_BINARY_DIR}/lib/cairn)
find_library(runtime libstdc++.so PATHS ${CMAKE_CXX_IMPLICIT_LINK_DIRECTORIES} NO_DEFAULT_PATH NO_CACHE REQUIRED)
if("${runtime}" IS_NEWER_THAN ${CAIRN_RUNTIME_DIR}/libstdc++.so.6)  # also if there is no copy yet
  file(MAKE_DIRECTORY ${CAIRN_RUNTIME_DIR})
  execute_process(COMMAND ${CMAKE_STRIP} -o ${CAIRN_RUNTIME_DIR}/libstdc++.so.6 ${runtime} COMMAND_ERROR_IS_FATAL ANY)
endif()
set(CMAKE_BUILD_RPATH ${CAIRN_RUNTIME_DIR})
set(CMAKE_INSTALL_RPATH $ORIGIN/../lib/cairn)
