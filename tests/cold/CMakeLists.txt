cairn_test(stripe_test SOURCES stripe_test.cc ../fuzz/stripe_fuzz.cc ../fuzz/replay_test.cc DEPS cairn_stripes)
target_compile_definitions(stripe_test PRIVATE CAIRN_CORPUS="${CMAKE_SOURCE_DIR}/tests/fuzz/stripe_corpus" CAIRN_MUTATIONS=3000
                                               CAIRN_SAMPLE="${CMAKE_CURRENT_SOURCE_DIR}/format1.fragments")
cairn_preload(wrong_encoder)
foreach(name files losses promises restores)
  cairn_pytest(cold_${name}_test test_cold_${name}.py TIMEOUT 1200 LABELS cluster fuse)
endforeach()
