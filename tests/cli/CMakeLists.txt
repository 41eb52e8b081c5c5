cairn_test(cli_core_test SOURCES core_test.cc local_test.cc DEPS cairn_cli_local)
# Whole commands, over a Client in memory.
cairn_test(cli_commands_test SOURCES commands_test.cc copy_commands_test.cc file_commands_test.cc last_removal_test.cc policy_plan_test.cc DEPS cairn_cli cairn_fake_client TIMEOUT 600)
cairn_test(cli_process_test SOURCES process_test.cc transaction_script_test.cc DEPS cairn_cli)
add_test(NAME input_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/input_test.py $<TARGET_FILE:cairn>)
set_tests_properties(input_test PROPERTIES TIMEOUT 400 LABELS cluster)
add_test(NAME cli_names_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/names_test.py $<TARGET_FILE:cairn>)
set_tests_properties(cli_names_test PROPERTIES TIMEOUT 900 SKIP_RETURN_CODE 77 LABELS "cluster;fuse")
cairn_pytest(cli_ordinary_user_test test_ordinary_user.py LABELS cluster fuse)
