# What two or more processes need, under names that say what it is.
cairn_library(cairn_common
  SOURCES check.cc checksum.cc chunk_set.cc clock.cc config_file.cc disk_rules.cc durable_files.cc escape.cc ids.cc input_text.cc mark_file.cc peer_errors.cc quantity.cc rate_limiter.cc use_table.cc replace_file.cc status.cc terminal.cc worker_pool.cc
  DEPS PkgConfig::isal Threads::Threads)

# Logging and process life of the daemons. spdlog is seen only by log.cc.
cairn_library(cairn_daemon
  SOURCES daemon.cc log.cc mount_guard.cc mount_identity.cc mount_watch.cc readiness.cc wrong_owner.cc
  DEPS cairn_common fmt::fmt)
target_link_libraries(cairn_daemon PRIVATE spdlog::spdlog)

# For the master's store and the chunk index.
cairn_library(cairn_rocksdb_env SOURCES rocksdb_env.cc DEPS cairn_daemon)
target_link_libraries(cairn_rocksdb_env PRIVATE cairn_rocksdb)

# Copies of the metadata on a disk, for the chunkserver that keeps them and the master that restores one.
cairn_library(cairn_copy_files SOURCES copies/copy_files.cc DEPS cairn_daemon cairn_net)

# Names in JSON and in protobuf messages.
cairn_library(cairn_json_names SOURCES json_names.cc DEPS cairn_common nlohmann_json::nlohmann_json OpenSSL::Crypto)
cairn_library(cairn_proto_text SOURCES proto_text.cc DEPS cairn_common protobuf::libprotobuf)

# The administrator's token, for the master and the CLI.
cairn_library(cairn_admin_token SOURCES admin_token.cc DEPS cairn_common OpenSSL::Crypto)

# The daemons' flags, and manual pages and completions out of command line definitions; only the programs' main files link it.
cairn_library(cairn_command_pages SOURCES command_pages.cc daemon_flags.cc flag_values.cc DEPS cairn_common)
cairn_cold_code(cairn_command_pages)

# The pure protocol core: links nothing but cairn_common, so that the simulator tests the very objects of production.
# (common/replication/CMakeLists.txt)
add_subdirectory(replication)
add_subdirectory(locks)
add_subdirectory(requests)
add_subdirectory(security)
add_subdirectory(settings)
add_subdirectory(wire)
add_subdirectory(net)
add_subdirectory(stripes)
add_subdirectory(discovery)
add_subdirectory(identity)
add_subdirectory(config)
add_subdirectory(http)
add_subdirectory(metrics)
add_subdirectory(version)
