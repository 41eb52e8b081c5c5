# libcairn.so: the C interface over client/. cmake/CairnLibraryPackages.cmake installs it.
add_library(cairn_shared SHARED
  call.cc connection.cc file.cc file_calls.cc fork.cc handle_table.cc name_calls.cc process.cc record_calls.cc
  transaction_calls.cc watch_calls.cc)
target_link_libraries(cairn_shared PRIVATE cairn_flags cairn_client cairn_config)
target_include_directories(cairn_shared PUBLIC $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include>)
target_link_libraries(cairn_shared PRIVATE cairn_version)
cairn_code_kind(cairn_shared hot)
set_target_properties(cairn_shared PROPERTIES
  OUTPUT_NAME cairn EXPORT_NAME cairn VERSION ${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR}.0 SOVERSION 0
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib SKIP_BUILD_RPATH ON INSTALL_RPATH ""
  LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/libcairn.map)

# nodelete: after dlclose, its threads and libprotobuf still point into it.
target_link_options(cairn_shared PRIVATE
  -Wl,--version-script=${CMAKE_CURRENT_SOURCE_DIR}/libcairn.map -Wl,-z,nodelete -Wl,--as-needed -Wl,--gc-sections)
if(NOT CAIRN_SANITIZE)
  # The program that loads it may have loaded a libstdc++ that is older than the compiler's.
  target_link_options(cairn_shared PRIVATE -static-libstdc++ -Wl,-z,defs)
endif()

# See fork.cc and process.cc.
foreach(symbol socket epoll_create1 eventfd pipe2 recvmsg close getaddrinfo SSL_do_handshake __cxa_atexit __cxa_thread_atexit
               _ZNSt6thread15_M_start_threadESt10unique_ptrINS_6_StateESt14default_deleteIS1_EEPFvvE)
  target_link_options(cairn_shared PRIVATE -Wl,--wrap=${symbol})
endforeach()
