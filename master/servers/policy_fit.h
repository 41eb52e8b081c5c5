// Whether the servers can meet a policy: at all, and at this moment.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>

#include "master/servers/server_registry.h"

namespace cairn::master {

struct PolicyFit {
  uint32_t domains = 0;           // with a server in service that has a disk of the class; it may be down
  uint32_t writable_domains = 0;  // of these, the ones that take a new chunk now
  bool satisfiable = false;       // domains >= N
  bool writable = false;          // writable_domains >= W
  std::string problem;            // why a new chunk gets fewer than N copies; empty: it gets all
};

// `policy` is complete (EffectivePolicy). The server `absent` is counted as down.
PolicyFit FitOf(const proto::Policy& policy, const ServerRegistry& servers, ServerId absent = ServerId());

FailureDomain FailureDomainOf(const proto::Policy& policy);
std::string DomainKeyOf(const ServerInfo& server, FailureDomain domain);
// The disk carries the tag, has not failed and is not being drained.
bool HoldsClass(const proto::DiskInfo& disk, const std::string& storage_class);

}  // namespace cairn::master
