// Connects the administration service to the components of a leader.
//
// Thread-safety: any thread; only references are copied.
#pragma once

#include "master/leader/components.h"
#include "master/service/metadata_checks.h"
#include "master/service/services.h"

namespace cairn::master {

inline AdminRoutes AdminRoutesOf(Components& parts, MetaStore& store) {
  return {.inbox = parts.inbox,
          .pipeline = parts.pipeline,
          .meta = parts.meta,
          .servers = parts.servers,
          .gate = parts.gate,
          .replica_checker = parts.replica_checker,
          .audit = parts.audit,
          .rebalancer = parts.rebalancer,
          .policy_checker = parts.policy_checker,
          .refusals = parts.refusals,
          .metadata_admin = parts.metadata_admin,
          .status_admin = parts.status_admin,
          .session_admin = parts.session_admin,
          .lock_admin = parts.lock_admin,
          .server_admin = parts.server_admin,
          .topology_admin = parts.topology_admin,
          .chunk_admin = parts.chunk_admin,
          .loss_admin = parts.loss_admin,
          .rollback_admin = parts.rollback_admin,
          .quarantine_admin = parts.quarantine_admin,
          .security_admin = parts.security_admin,
          .volume_admin = parts.volume_admin,
          .quota_admin = parts.quota_admin,
          .snapshots = parts.snapshots,
          .trash_admin = parts.trash_admin,
          .activity_admin = parts.activity_admin,
          .settings_admin = parts.settings_admin,
          .events = parts.events,
          .store = store};
}

inline MetadataChecks::Deps MetadataCheckDepsOf(Components& parts, MetaStore& store) {
  return {.time = parts.time,
          .inbox = parts.inbox,
          .timers = parts.timers,
          .metadata_repairer = parts.metadata_repairer,
          .store = store};
}

}  // namespace cairn::master
