# Sets CAIRN_VERSION and CAIRN_COMMIT, and has CMake run again when HEAD moves.
execute_process(COMMAND sh ${CMAKE_SOURCE_DIR}/scripts/version OUTPUT_VARIABLE described COMMAND_ERROR_IS_FATAL ANY)
separate_arguments(described UNIX_COMMAND "${described}")
list(POP_FRONT described CAIRN_VERSION CAIRN_COMMIT)

set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS scripts/version)
if(EXISTS ${CMAKE_SOURCE_DIR}/.git)
  execute_process(COMMAND git -C ${CMAKE_SOURCE_DIR} rev-parse --absolute-git-dir
                  OUTPUT_VARIABLE git_dir OUTPUT_STRIP_TRAILING_WHITESPACE)
  file(GLOB git_state ${git_dir}/HEAD ${git_dir}/logs/HEAD)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${git_state})
endif()
