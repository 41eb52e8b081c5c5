# Real clusters, each in namespaces of its own. They mostly wait, so they run side by side.
file(GLOB scripts CONFIGURE_DEPENDS *_test.py)
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  add_test(NAME security_${name} COMMAND ${script} $<TARGET_FILE_DIR:cairn>)
  set_tests_properties(security_${name} PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77 LABELS cluster)
endforeach()

cairn_test(capability_test SOURCES capability_test.cc DEPS cairn_chunkserver_access cairn_client_access)
cairn_test(seal_test SOURCES seal_test.cc DEPS cairn_master_core)
cairn_test(master_machines_test SOURCES master_machines_test.cc DEPS cairn_master_fakes cairn_master_core)
