# What is mounted where; used by the mount and by the CLI, and free of libfuse.
cairn_library(cairn_mountpoint
  SOURCES control/ask_mount.cc mountpoint.cc
  DEPS cairn_common)

# The kernel's requests over a Client.
cairn_library(cairn_fuse
  SOURCES attributes.cc client_metrics.cc convert.cc deferred_answers.cc device_turns.cc directories.cc
          error_log.cc file_system.cc files.cc helper_threads.cc id_map.cc interruption.cc kernel_cache.cc
          kernel_protocol.cc locks.cc lookup_counts.cc mount_session.cc mount_status.cc names.cc
          operation_metrics.cc options.cc privileges.cc retried_paths.cc shared_mappings.cc stale_pages.cc
          xattrs.cc
          caches/directory_users.cc caches/page_dropper.cc caches/path_cache.cc
          callers/caller_watch.cc callers/calling_process.cc callers/hidden_callers.cc callers/reply_watch.cc
          callers/thread_calls.cc callers/thread_state.cc
          control/call_recorder.cc control/exit_watchers.cc control/profile_service.cc
          inodes/bound_files.cc inodes/file_handles.cc
          permissions/caller_rights.cc permissions/checked_client.cc permissions/copy_ups.cc
          restart/remount.cc restart/request_gate.cc restart/restarter.cc restart/succession.cc
          sizes/kernel_sizes.cc sizes/size_probe.cc
          waiting/first_contact.cc waiting/request_scope.cc
          writes/append_calls.cc writes/loss_marks.cc writes/loss_reports.cc writes/served_write.cc
          writes/write_order.cc
  DEPS cairn_client_base cairn_client_convert cairn_daemon cairn_json_names cairn_metrics cairn_mountpoint cairn_net cairn_proto nlohmann_json::nlohmann_json PkgConfig::fuse3 Threads::Threads)

cairn_daemon(cairn-mount SOURCES main.cc DEPS cairn_fuse cairn_client cairn_command_pages cairn_metrics_endpoint)
target_link_libraries(cairn-mount PRIVATE cairn_version)
cairn_cold_code(cairn-mount)
