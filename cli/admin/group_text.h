// The masters and their etcd, for people.
//
// Thread-safety: pure functions.
#pragma once

#include <string>

#include "proto/cairn/admin.pb.h"

namespace cairn::cli {

// The tables and findings of `cairn master list`.
std::string MasterGroupText(const proto::MasterGroupStatus& group);
// The lines of `cairn status`; none for a single master.
std::string MasterGroupSummary(const proto::MasterGroupStatus& group);

}  // namespace cairn::cli
