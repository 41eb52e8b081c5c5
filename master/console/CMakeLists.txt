# The web console. Its files are compiled in: the master serves it without any installed data.
file(GLOB_RECURSE console_files CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/static/*)
set(console_assets ${CMAKE_CURRENT_BINARY_DIR}/embedded_assets.cc)
add_custom_command(
  OUTPUT ${console_assets}
  COMMAND ${CMAKE_COMMAND} -D SOURCE=${CMAKE_CURRENT_SOURCE_DIR}/static -D OUTPUT=${console_assets}
          -P ${CMAKE_CURRENT_SOURCE_DIR}/embed_assets.cmake
  DEPENDS ${console_files} ${CMAKE_CURRENT_SOURCE_DIR}/embed_assets.cmake VERBATIM)

cairn_library(cairn_console
  SOURCES api.cc assets.cc console.cc history.cc http.cc logins.cc ${console_assets}
  DEPS cairn_admin_token cairn_daemon cairn_grpc cairn_http cairn_json_names cairn_proto_text cairn_metrics cairn_net PkgConfig::httplib nlohmann_json::nlohmann_json)
cairn_cold_code(cairn_console)
