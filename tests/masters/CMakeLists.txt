# Several masters with real etcd. Each test has namespaces of its own and mostly waits, so they run side by side.
file(GLOB scripts CONFIGURE_DEPENDS *_test.py)
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  add_test(NAME masters_${name} COMMAND ${script} $<TARGET_FILE_DIR:cairn>)
  set_tests_properties(masters_${name} PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77 LABELS cluster)
endforeach()
cairn_pytest(masters_starts_test test_starts.py TIMEOUT 600 LABELS cluster)
