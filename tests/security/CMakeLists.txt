# Real clusters, each in namespaces of its own. They mostly wait, so they run side by side.
file(GLOB scripts CONFIGURE_DEPENDS *_test.py)
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  cairn_python_test(security_${name} ${script} TIMEOUT 600 LABELS cluster)
endforeach()

cairn_test(capability_test SOURCES capability_test.cc DEPS cairn_chunkserver_access cairn_client_access)
cairn_test(seal_test SOURCES seal_test.cc DEPS cairn_master_core)
cairn_test(master_machines_test SOURCES master_machines_test.cc DEPS cairn_master_fakes cairn_master_core)
