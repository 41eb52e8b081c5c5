# What is the same for every Client, also for test doubles: path resolution and interruption of waits.
cairn_library(cairn_client_base
  SOURCES interrupt.cc path.cc
  DEPS cairn_common)

add_subdirectory(data)

# The session with the master (session/), what is cached under leases (cache/), and the Client on top of both (impl/).
cairn_library(cairn_client_convert
  SOURCES session/convert.cc
  DEPS cairn_proto cairn_common)
cairn_library(cairn_client_session
  SOURCES
    session/session.cc
    session/session_stream.cc
  DEPS cairn_client_convert cairn_client_data cairn_client_base cairn_proto cairn_daemon cairn_common)
cairn_library(cairn_client_frames
  SOURCES session/frame_stream.cc
  DEPS cairn_client_session cairn_net)
cairn_library(cairn_client_cache
  SOURCES cache/apply_reply.cc cache/lease_cache.cc
  DEPS cairn_client_convert)
cairn_library(cairn_client_core
  SOURCES
    impl/access_times.cc
    impl/attributes.cc
    impl/copy_range.cc
    impl/file_locks.cc
    impl/file_io.cc
    impl/sync.cc
    impl/handles.cc
    impl/held_attributes.cc
    impl/last_write_back.cc impl/lease_use.cc
    impl/lifecycle.cc
    impl/namespace.cc
    impl/recall.cc
    impl/sync_everything.cc
    impl/trash.cc
    impl/write_back.cc
    locks/lock_client.cc
    locks/lock_losses.cc
    permission.cc
  DEPS cairn_client_cache cairn_client_session cairn_locks)
# What the mount and the CLI link.
cairn_library(cairn_client
  SOURCES connect/connect.cc
  DEPS cairn_client_core cairn_client_frames cairn_client_data cairn_net)
