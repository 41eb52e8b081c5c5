# Guards against metadata that is older than the data, and the ways back from it.
target_sources(cairn_master_core PRIVATE
  admin_losses.cc admin_metadata.cc admin_quarantine.cc history_gate.cc lineage.cc restore_report.cc unknown_replicas.cc)
target_sources(cairn_master PRIVATE backup_folder.cc backup_schedule.cc)
