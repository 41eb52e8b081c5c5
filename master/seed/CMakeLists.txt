# Whole stores: seeding, digests, restores, and migration to and from a replicated log. No gRPC.
cairn_library(cairn_master_seed
  SOURCES ../restore.cc cluster_marks.cc digesting_store.cc migration.cc new_authority.cc seed_page.cc seed_receiver.cc seed_sender.cc
          ../copies/stored_copies.cc
  DEPS cairn_copy_files nlohmann_json::nlohmann_json cairn_master_tails cairn_master_core cairn_master_replication cairn_meta_store OpenSSL::Crypto)
cairn_cold_code(cairn_master_seed)
