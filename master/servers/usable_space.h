// How much file data the servers can hold under a policy.
//
// A failure domain holds at most one copy of each byte, and a file system has its space once however many
// servers use it. Three copies on disks of 1, 1 and 10 TiB therefore give 1 TiB, not 4.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "master/servers/server_registry.h"

namespace cairn::master {

// Bytes of one copy. Failed and draining disks and draining servers do not count. With fewer failure domains
// than replicas each domain holds a copy; with fewer than the write quorum nothing is free.
ClusterSpace UsableSpace(const ServerRegistry& servers, const proto::Policy& policy);

// Raw bytes that servers other than `leaving` can take now. Includes what `leaving` would vacate on file
// systems that they share.
uint64_t RoomForCopies(const ServerRegistry& servers, const std::string& storage_class,
                       const std::set<ServerId>& leaving);

// Each group of two or more servers that keep chunks on one file system.
std::set<std::set<ServerId>> ServersSharingStorage(const ServerRegistry& servers);

}  // namespace cairn::master
