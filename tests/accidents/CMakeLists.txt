# Everyday accidents, with real processes: one program for each *_test.cc.
file(GLOB sources CONFIGURE_DEPENDS *_test.cc)
foreach(source ${sources})
  get_filename_component(name ${source} NAME_WE)
  cairn_test(accident_${name} SOURCES ${source} DEPS cairn_cluster_harness TIMEOUT 400 LABELS cluster)
  add_dependencies(accident_${name} cairn cairn-master cairn-chunkserver cairn-mount)
endforeach()
