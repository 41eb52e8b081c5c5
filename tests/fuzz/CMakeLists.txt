# Parsers, and a store on disk, over mutations of valid inputs. Short here; docs/development/testing.md says how to run them long.
cairn_test(parser_fuzz_test SCOPED SOURCES parser_fuzz_test.cc
  DEPS cairn_wire cairn_net cairn_chunk_store cairn_cli cairn_etcd cairn_fuse cairn_master_seed)
cairn_test(security_fuzz_test SOURCES security_fuzz_test.cc DEPS cairn_identity cairn_master_core)
cairn_test(stream_format_test SOURCES stream_format_test.cc DEPS cairn_stream_format)
cairn_test(store_fuzz_test SOURCES store_fuzz_test.cc DEPS cairn_store_testing)

# Coverage-guided, with clang's libFuzzer: preset `fuzz`, which builds what these need and nothing else. scripts/fuzz does all of it.
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND CAIRN_SANITIZE MATCHES "fuzzer-no-link")
  add_executable(cairn-fuzz
    coverage_fuzz.cc ${CMAKE_SOURCE_DIR}/master/replication/tail_format.cc ${CMAKE_SOURCE_DIR}/master/state/keys.cc
    ${CMAKE_SOURCE_DIR}/cli/core/moment.cc ${CMAKE_SOURCE_DIR}/cli/rsync/mode_rules.cc ${CMAKE_SOURCE_DIR}/cli/rsync/path_filter.cc
    ${CMAKE_SOURCE_DIR}/cli/rsync/path_list.cc ${CMAKE_SOURCE_DIR}/cli/transactions/script.cc ${CMAKE_SOURCE_DIR}/client/transactions/file_version.cc
    ${CMAKE_SOURCE_DIR}/master/seed/seed_page.cc ${CMAKE_SOURCE_DIR}/client/records/record_format.cc ${CMAKE_SOURCE_DIR}/client/records/time_marks.cc
    ${CMAKE_SOURCE_DIR}/chunkserver/store/chunk_entry.cc ${CMAKE_SOURCE_DIR}/chunkserver/store/record.cc
    ${CMAKE_SOURCE_DIR}/cli/machine/config_edits.cc ${CMAKE_SOURCE_DIR}/cli/core/format.cc ${CMAKE_SOURCE_DIR}/cli/core/parse.cc ${CMAKE_SOURCE_DIR}/cli/core/policy_text.cc
    ${CMAKE_SOURCE_DIR}/common/config/config_text.cc ${CMAKE_SOURCE_DIR}/cli/core/json_file.cc ${CMAKE_SOURCE_DIR}/cli/files/location_text.cc ${CMAKE_SOURCE_DIR}/cli/core/find_expression.cc
    ${CMAKE_SOURCE_DIR}/client/interrupt.cc ${CMAKE_SOURCE_DIR}/client/thread_credentials.cc ${CMAKE_SOURCE_DIR}/master/etcd/etcd_options.cc ${CMAKE_SOURCE_DIR}/master/replication/batch_codec.cc
    ${CMAKE_SOURCE_DIR}/fuse/id_map.cc ${CMAKE_SOURCE_DIR}/fuse/options.cc ${CMAKE_SOURCE_DIR}/fuse/callers/thread_state.cc ${CMAKE_SOURCE_DIR}/fuse/callers/thread_calls.cc
    ${CMAKE_SOURCE_DIR}/fuse/callers/calling_process.cc)
  set_target_properties(cairn-fuzz PROPERTIES UNITY_BUILD OFF)  # sources of several targets
  target_link_libraries(cairn-fuzz PRIVATE cairn_flags cairn_net cairn_wire cairn_replication cairn_meta_txn cairn_stream_format cairn_proto cairn_common fmt::fmt OpenSSL::Crypto)
  target_link_options(cairn-fuzz PRIVATE -fsanitize=fuzzer)
  cairn_binary(cairn-fuzz-master SOURCES master_fuzz.cc DEPS cairn_master_fakes cairn_master_core GTest::gtest)
  target_link_options(cairn-fuzz-master PRIVATE -fsanitize=fuzzer)
  cairn_binary(cairn-fuzz-s3 SOURCES s3_fuzz.cc DEPS cairn_s3_wire)
  target_link_options(cairn-fuzz-s3 PRIVATE -fsanitize=fuzzer)
  cairn_binary(cairn-fuzz-csi SOURCES csi_fuzz.cc DEPS cairn_csi_ids)
  target_link_options(cairn-fuzz-csi PRIVATE -fsanitize=fuzzer)
  cairn_binary(cairn-fuzz-stripes SOURCES stripe_fuzz.cc DEPS cairn_stripes)
  target_link_options(cairn-fuzz-stripes PRIVATE -fsanitize=fuzzer)
  cairn_binary(cairn-fuzz-security SOURCES security_fuzz.cc DEPS cairn_identity cairn_master_core)
  target_link_options(cairn-fuzz-security PRIVATE -fsanitize=fuzzer)
endif()

# The same entry points in the ordinary build, with so many mutations of each kept input.
function(replay_corpus test source corpus mutations)
  target_sources(${test} PRIVATE ${source} replay_test.cc)
  target_compile_definitions(${test} PRIVATE CAIRN_CORPUS="${CMAKE_CURRENT_SOURCE_DIR}/${corpus}" CAIRN_MUTATIONS=${mutations})
endfunction()
replay_corpus(parser_fuzz_test coverage_fuzz.cc corpus 200)
