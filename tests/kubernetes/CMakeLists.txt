# test_chart.py needs a node: `scripts/test long kubernetes`.
cairn_test(kubernetes_ids_test SOURCES ../fuzz/csi_fuzz.cc ../fuzz/replay_test.cc DEPS cairn_csi_ids)
target_compile_definitions(kubernetes_ids_test PRIVATE CAIRN_CORPUS="${CMAKE_SOURCE_DIR}/tests/fuzz/csi_corpus" CAIRN_MUTATIONS=20000)
foreach(name daemons driver)
  cairn_pytest(kubernetes_${name}_test test_${name}.py TIMEOUT 900 LABELS cluster fuse)
endforeach()
