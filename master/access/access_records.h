// The stored records of security, all in Family::kMeta (proto/cairn/security.proto).
//
// Thread-safety: as the reader.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/ids.h"
#include "master/store/meta_store.h"
#include "proto/cairn/security.pb.h"

namespace cairn::proto {
class MachineRecord;
}  // namespace cairn::proto

namespace cairn::master {

inline constexpr std::string_view kSecurityRecordKey = "security/state";
inline constexpr std::string_view kEtcdFoundingKey = "security/etcd-founding";
inline constexpr std::string_view kLocalNamePrefix = "local:";
inline constexpr size_t kMaxIdentities = 20'000;  // revoked ones included
inline constexpr size_t kMaxJoinTokens = 1'000;

std::string IdentityKey(uint64_t id);
std::string JoinTokenKey(const std::string& id);
std::string MachineKey(const std::string& id);
// Holds the id of the joined identity with which the server last registered.
std::string OwnerKeyOf(ServerId server);

// Empty, and so with mode open, if there is none.
proto::SecurityRecord LoadSecurityRecord(const MetaReader& meta);
// A local user who has no record gets the default one.
std::optional<proto::IdentityRecord> LoadIdentity(const MetaReader& meta, uint64_t id);
// None if it is revoked.
std::optional<proto::IdentityRecord> LoadServerOwner(const MetaReader& meta, ServerId server);
std::vector<proto::IdentityRecord> AllIdentities(const MetaReader& meta);
std::vector<proto::TokenRecord> AllJoinTokens(const MetaReader& meta);
std::vector<proto::MachineRecord> AllMachines(const MetaReader& meta);

inline bool IsRevoked(const proto::IdentityRecord& identity) { return identity.revoked_unix_seconds() != 0; }

}  // namespace cairn::master
