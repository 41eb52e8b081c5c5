# What is mounted where; used by the mount and by the CLI, and free of libfuse.
cairn_library(cairn_mountpoint
  SOURCES ask_mount.cc mountpoint.cc
  DEPS cairn_common)

# The kernel's requests over a Client.
cairn_library(cairn_fuse
  SOURCES attributes.cc client_metrics.cc convert.cc deferred_answers.cc device_turns.cc directories.cc error_log.cc file_system.cc files.cc helper_threads.cc id_map.cc interruption.cc kernel_cache.cc
          bound_files.cc call_recorder.cc directory_users.cc profile_service.cc
          kernel_protocol.cc locks.cc lookup_counts.cc mount_session.cc mount_status.cc names.cc operation_metrics.cc
          options.cc path_cache.cc privileges.cc retried_paths.cc shared_mappings.cc stale_pages.cc thread_state.cc xattrs.cc
          caller_rights.cc caller_watch.cc checked_client.cc first_contact.cc request_scope.cc kernel_sizes.cc page_dropper.cc reply_watch.cc size_probe.cc copy_ups.cc exit_watchers.cc file_handles.cc write_order.cc
          request_gate.cc restarter.cc succession.cc append_calls.cc served_write.cc thread_calls.cc hidden_callers.cc remount.cc
          calling_process.cc loss_marks.cc loss_reports.cc
  DEPS cairn_client_base cairn_client_convert cairn_daemon cairn_json_names cairn_metrics cairn_mountpoint cairn_net cairn_proto nlohmann_json::nlohmann_json PkgConfig::fuse3 Threads::Threads)

cairn_daemon(cairn-mount SOURCES main.cc DEPS cairn_fuse cairn_client cairn_command_pages cairn_metrics_endpoint)
target_link_libraries(cairn-mount PRIVATE cairn_version)
cairn_cold_code(cairn-mount)
