# The log that several masters share, over any KvService: no gRPC, no RocksDB, no threads.
cairn_library(cairn_master_replication
  SOURCES admission.cc batch_codec.cc election.cc follower.cc giving_way.cc log_client.cc log_keys.cc log_position.cc
          log_trimmer.cc member_reporter.cc member_table.cc replicated_log.cc replicator.cc role_machine.cc
          succession.cc tail_format.cc tail_sender.cc trim_policy.cc witness.cc witness_list.cc
  DEPS cairn_common cairn_daemon cairn_master_state cairn_meta_txn cairn_proto cairn_settings)
