# Benchmarks: bench/run measures a mount beside the local file system, bench/scale how costs grow with files; the *_bench binaries measure parts.
cairn_binary(mount_bench SOURCES mount_bench.cc DEPS nlohmann_json::nlohmann_json)
cairn_binary(shared_bench SOURCES shared_bench.cc DEPS nlohmann_json::nlohmann_json)
cairn_binary(scale_bench SOURCES scale_bench.cc DEPS nlohmann_json::nlohmann_json)
cairn_binary(crowd_bench SOURCES crowd_bench.cc DEPS cairn_client nlohmann_json::nlohmann_json)
cairn_binary(mock_peers SOURCES mock/main.cc mock/peer.cc mock/session.cc DEPS cairn_client)
cairn_binary(library_bench SOURCES library_bench.cc DEPS cairn_shared)
cairn_binary(data_path_bench SOURCES data_path_bench.cc DEPS cairn_client_data cairn_chunkserver cairn_chunk_store)
cairn_binary(store_bench SOURCES store_bench.cc DEPS cairn_chunk_store benchmark::benchmark)
cairn_binary(state_bench SOURCES state_bench.cc DEPS cairn_master_state cairn_meta_store benchmark::benchmark)
cairn_binary(parts_bench SOURCES parts_bench.cc DEPS cairn_master_cores cairn_wire cairn_common benchmark::benchmark)
cairn_binary(skeleton SOURCES skeleton/main.cc skeleton/servers.cc DEPS PkgConfig::fuse3)  # a limit for bench/compare and bench/profile
add_library(call_counter MODULE call_counter.cc)  # for bench/costs
add_library(slow_disk MODULE slow_disk.cc)  # for bench/disks

# bench/full-size
cairn_daemon(full_size_master SOURCES full_size/master_main.cc full_size/master_rig.cc DEPS cairn_master_core cairn_meta_store)
cairn_test_code(full_size_master)
include(full_size/store.cmake)
include(full_size/jobs.cmake)

# A moment of each, so that they keep working; their figures mean nothing there.
foreach(bench parts_bench state_bench store_bench)
  add_test(NAME ${bench}_runs COMMAND ${bench} --benchmark_min_time=0.001)
  set_tests_properties(${bench}_runs PROPERTIES TIMEOUT 300 LABELS long)
endforeach()
