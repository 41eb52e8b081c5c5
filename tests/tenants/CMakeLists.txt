# Real clusters, each in namespaces of its own. They mostly wait, so they run side by side.
file(GLOB scripts CONFIGURE_DEPENDS *_test.py)
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  add_test(NAME tenants_${name} COMMAND ${script} $<TARGET_FILE_DIR:cairn>)
  set_tests_properties(tenants_${name} PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77 LABELS cluster)
endforeach()
