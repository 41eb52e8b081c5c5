// What is wrong with the masters and their etcd, in the sentences of `cairn status`.
//
// Thread-safety: pure functions.
#pragma once

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

// Derives `reasons` and `warnings` from the other fields.
void JudgeMasterGroup(proto::MasterGroupStatus* group);

// Adds a judged group to an otherwise complete status: its findings, its effect on the health, and the
// scheduled backups of standbys.
void AddMasterGroup(const proto::MasterGroupStatus& group, proto::StatusResponse* status);

}  // namespace cairn::master
