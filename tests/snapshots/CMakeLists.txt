# Real clusters, each in namespaces of its own. They mostly wait, so they run side by side.
file(GLOB scripts CONFIGURE_DEPENDS *_test.py)
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  cairn_python_test(snapshots_${name} ${script} TIMEOUT 600 LABELS cluster)
endforeach()
foreach(name sharing limits mirror_progress data_sets)
  cairn_pytest(snapshots_${name}_test test_${name}.py TIMEOUT 900 LABELS cluster fuse)
endforeach()
