# Several mounts of one cluster at once, with real processes.
add_executable(cairn-coherence-worker worker_main.cc)
target_link_libraries(cairn-coherence-worker PRIVATE cairn_flags)
set_target_properties(cairn-coherence-worker PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
add_library(cairn_coherence_worker STATIC worker.cc)
target_link_libraries(cairn_coherence_worker PUBLIC cairn_cluster_harness)
target_compile_definitions(cairn_coherence_worker PRIVATE
  CAIRN_COHERENCE_WORKER="${CMAKE_BINARY_DIR}/tests/cairn-coherence-worker")

cairn_test_family(coherence NAMES absence courtesy handover locks lock_failures meeting open_files programs sharing
  DEPS cairn_coherence_worker LABELS cluster)
add_dependencies(coherence_tests cairn-coherence-worker)

cairn_python_test(coherence_size_test size_test.py TIMEOUT 400 LABELS cluster fuse)
cairn_pytest(coherence_applications_test test_applications.py TIMEOUT 600 LABELS cluster fuse)
cairn_pytest(coherence_sqlite_kills_test test_sqlite_kills.py TIMEOUT 600 LABELS cluster fuse)
