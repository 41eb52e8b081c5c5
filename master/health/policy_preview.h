// What policies mean for given servers, as administrators see it: in the status, before a policy is set, and
// before a server leaves. The last two read a snapshot beside the core.
//
// Thread-safety: as the reader given.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "master/health/policy_census.h"
#include "master/servers/server_registry.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

proto::PolicyStatus PolicyStatusOf(const MetaReader& reader, const ServerRegistry& servers,
                                   const PolicyUse& use);

// Fails as setting the policy would. Nothing is committed.
Status PreviewPolicy(std::unique_ptr<MetaReader> snapshot, const ServerRegistry& servers,
                     const proto::PreviewPolicyRequest& request, proto::PreviewPolicyResponse* response);

// One sentence for each policy under which new data can be written now, but not after the action. A drain or
// a removal is judged only during another server's maintenance, so that an empty cluster can be dismantled.
std::vector<std::string> WritesStoppedBy(proto::ServerAction action, ServerId server,
                                         const MetaReader& reader, const ServerRegistry& servers);

}  // namespace cairn::master
