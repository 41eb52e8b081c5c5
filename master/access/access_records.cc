#include "master/access/access_records.h"

#include "common/security/principal.h"
#include "master/state/records.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::master {
namespace {

constexpr std::string_view kIdentityKeyPrefix = "security/identity/";
constexpr std::string_view kJoinTokenKeyPrefix = "security/token/";
constexpr std::string_view kMachineKeyPrefix = "security/machine/";

template <typename Record>
std::vector<Record> AccessRecordsUnder(const MetaReader& meta, std::string_view prefix) {
  std::vector<Record> records;
  const std::string end = KeyAfter(prefix);
  for (auto it = meta.Scan(Family::kMeta, prefix, end); it->Valid(); it->Next()) {
    const bool parsed = records.emplace_back().ParseFromString(std::string(it->value()));
    CAIRN_CHECK(parsed, "a stored metadata record cannot be parsed");
  }
  return records;
}

}  // namespace

std::string IdentityKey(uint64_t id) { return keys::Key(kIdentityKeyPrefix, id); }
std::string JoinTokenKey(const std::string& id) { return std::string(kJoinTokenKeyPrefix) + id; }
std::string MachineKey(const std::string& id) { return std::string(kMachineKeyPrefix) + id; }
std::string OwnerKeyOf(ServerId server) { return "security/server/" + keys::Key(uint64_t{server.value()}); }

proto::SecurityRecord LoadSecurityRecord(const MetaReader& meta) {
  return Load<proto::SecurityRecord>(meta, Family::kMeta, kSecurityRecordKey)
      .value_or(proto::SecurityRecord());
}

std::optional<proto::IdentityRecord> LoadIdentity(const MetaReader& meta, uint64_t id) {
  auto stored = Load<proto::IdentityRecord>(meta, Family::kMeta, IdentityKey(id));
  if (stored || id < security::kLocalIdentityBase) return stored;
  proto::IdentityRecord local;
  local.set_id(id);
  local.set_name(std::string(kLocalNamePrefix) + std::to_string(id - security::kLocalIdentityBase));
  local.mutable_grant()->set_role(proto::ROLE_USER);
  (*local.mutable_grant()->mutable_volumes())[0] = proto::ACCESS_WRITE;
  return local;
}

std::optional<proto::IdentityRecord> LoadServerOwner(const MetaReader& meta, ServerId server) {
  const std::string stored = meta.Get(Family::kMeta, OwnerKeyOf(server)).value_or("");
  if (stored.size() != sizeof(uint64_t)) return std::nullopt;
  auto owner = LoadIdentity(meta, keys::NumberAt(stored, 0));
  if (owner && IsRevoked(*owner)) owner.reset();
  return owner;
}

std::vector<proto::IdentityRecord> AllIdentities(const MetaReader& meta) {
  return AccessRecordsUnder<proto::IdentityRecord>(meta, kIdentityKeyPrefix);
}

std::vector<proto::TokenRecord> AllJoinTokens(const MetaReader& meta) {
  return AccessRecordsUnder<proto::TokenRecord>(meta, kJoinTokenKeyPrefix);
}

std::vector<proto::MachineRecord> AllMachines(const MetaReader& meta) {
  return AccessRecordsUnder<proto::MachineRecord>(meta, kMachineKeyPrefix);
}

}  // namespace cairn::master
