// Finds broken links between etcd's members. One between two followers does no harm until etcd's leader
// fails, and shows only in the members' metrics.
//
// Thread-safety: stateless.
#pragma once

#include <set>
#include <string>

#include "master/etcd/etcd_options.h"

namespace cairn::master {

// The members that lack a link to another one. Empty unless all of them show their metrics. Blocks for a few
// seconds at most.
std::set<std::string> EtcdMembersWithBrokenLinks(const EtcdOptions& options);

}  // namespace cairn::master
