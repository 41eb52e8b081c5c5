# Several masters with real etcd. Each test has namespaces of its own and mostly waits, so they run side by side.
file(GLOB scripts CONFIGURE_DEPENDS *_test.py)
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  cairn_python_test(masters_${name} ${script} TIMEOUT 600 LABELS cluster)
endforeach()
cairn_pytest(masters_starts_test test_starts.py TIMEOUT 600 LABELS cluster)
