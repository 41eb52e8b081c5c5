cairn_test(machines_test SCOPED SOURCES config_edits_test.cc etcd_certificates_test.cc etcd_version_test.cc master_plan_test.cc recovery_plan_test.cc system_test.cc
  DEPS cairn_cli_machine)
target_compile_definitions(machines_test PRIVATE CAIRN_UNITS="${CMAKE_SOURCE_DIR}/scripts/systemd")

# `scripts/test long machines` runs these under the real systemd too, and the other files.
foreach(name kills life moving recovery recovery_anew recovery_rivals refusals restart sites)
  cairn_pytest(machines_${name}_test test_${name}.py TIMEOUT 900 LABELS cluster fuse)
endforeach()
set_tests_properties(machines_life_test PROPERTIES ENVIRONMENT CAIRN_KILL_SET_UP=1)
