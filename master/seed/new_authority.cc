#include "master/seed/new_authority.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/admin_token.h"
#include "common/clock.h"
#include "common/security/principal.h"
#include "master/access/access_records.h"
#include "master/access/cluster_key.h"
#include "master/access/s3_keys.h"
#include "master/access/seal.h"
#include "master/replication/log_position.h"
#include "master/state/state_machine.h"
#include "master/store/feature_level.h"
#include "master/store/meta_txn.h"
#include "master/store/rocksdb_store.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::master {
namespace {

// A machine's secret would fetch the new keys. Returns a line for the report.
std::string ForgetAllMachines(MetaTxn* txn) {
  const std::vector<proto::MachineRecord> machines = AllMachines(*txn);
  if (machines.empty()) return "";
  for (const proto::MachineRecord& machine : machines) txn->Delete(Family::kMeta, MachineKey(machine.id()));
  txn->Delete(Family::kMeta, kEtcdFoundingKey);
  return "The list of machines is empty now: run `cairn machine init --adopt` here, and on the others `cairn "
         "machine leave --force` and the line that it prints.\n";
}

}  // namespace

Result<std::string> ReplaceAuthority(const std::string& store_directory, const SecurityOptions& options,
                                     const std::string& admin_token_file) {
  if (struct stat owner{}; stat(store_directory.c_str(), &owner) == 0 && owner.st_uid != geteuid()) {
    return Status(StatusCode::kAccessDenied,
                  fmt::format("{} belongs to uid {}: run this as that user (runuser -u cairn -- ...)",
                              store_directory, owner.st_uid));
  }
  CAIRN_ASSIGN_OR_RETURN(const auto store,
                         OpenRocksdbStore({.directory = store_directory, .create_if_missing = false}));
  MetaTxn txn(store->Latest());
  const proto::SecurityRecord former = LoadSecurityRecord(txn);
  const bool was_open = former.mode() == proto::SECURITY_OPEN;
  if (was_open && (!options.secure || !IsInitialized(txn))) {
    return Status(StatusCode::kFailedPrecondition,
                  "this cluster is open and has no authority to replace: add --secure to enforce security at "
                  "once, or see `cairn security enable`");
  }
  if (FeatureLevel(txn) < kTenantFeatureLevel) {
    return Status(
        StatusCode::kFailedPrecondition,
        "security needs a higher feature level: start the master and run `cairn feature-level raise`");
  }
  if (IsReplicated(txn)) {
    return Status(
        StatusCode::kFailedPrecondition,
        "this store belongs to one of several masters: stop them all, and run --leave-etcd on it first");
  }
  CAIRN_ASSIGN_OR_RETURN(const std::string admin_token, RandomHex(kAdminTokenDigits / 2));
  CAIRN_RETURN_IF_ERROR(ReplaceAdminToken(admin_token_file, admin_token));
  CAIRN_ASSIGN_OR_RETURN(const std::string key, ReplaceClusterKey(options));
  CAIRN_ASSIGN_OR_RETURN(proto::SecurityRecord record,
                         SealNewAuthority(options, store->cluster().ToString(), key,
                                          SystemClock::Get()->WallNanos() / kNanosPerSecond));
  record.set_mode(was_open ? proto::SECURITY_ENFORCED : former.mode());
  record.set_version(former.version() + 1);
  txn.Put(Family::kMeta, kSecurityRecordKey, record.SerializeAsString());
  for (const proto::TokenRecord& token : AllJoinTokens(txn))
    txn.Delete(Family::kMeta, JoinTokenKey(token.id()));
  std::string report = fmt::format(
      "The cluster has a new authority, cluster key ({}) and admin token.\n"
      "Save a copy of the key, and take a new backup. Older backups need the former key, which is kept "
      "beside "
      "it as *.old-* if it was there.\n"
      "Copy the key to any other masters, and start this one. All other machines must join again.\n",
      options.key_file);
  for (const proto::IdentityRecord& identity : AllIdentities(txn)) {
    if (identity.id() >= security::kLocalIdentityBase) continue;
    txn.Delete(Family::kMeta, IdentityKey(identity.id()));
    if (IsRevoked(identity)) continue;
    report += fmt::format("  {} ({})\n", identity.name(),
                          security::RoleName(static_cast<security::Role>(identity.grant().role())));
  }
  for (const proto::S3KeyRecord& s3_key : AllS3Keys(txn)) {
    txn.Delete(Family::kMeta, S3KeyRecordKey(s3_key.id()));
    report += fmt::format("  {} (S3 key; create it again)\n", s3_key.name());
  }
  report += ForgetAllMachines(&txn);
  CAIRN_RETURN_IF_ERROR(store->Commit(&txn));
  CAIRN_RETURN_IF_ERROR(store->SyncLog());
  return report;
}

std::string SecurityAfterRestore(const std::string& store_directory, const SecurityOptions& options) {
  const auto store = OpenRocksdbStore({.directory = store_directory, .create_if_missing = false});
  if (!store.ok()) return store.status().message();
  const proto::SecurityRecord record = LoadSecurityRecord(*(*store)->Latest());
  const auto key = ReadClusterKey(options);
  if (record.mode() == proto::SECURITY_OPEN) {
    if (!options.secure && !key.ok()) return {};
    return "this metadata is that of an OPEN cluster, which serves everybody; if security was enabled since, "
           "see \"Security\" in docs/reference/recovery.md before you start the master";
  }
  std::string text = fmt::format(
      "security is {}, as it was then: identities revoked since are valid again, and those that joined since "
      "must join again; check `cairn identity list` and `cairn token list`",
      security::ModeName(static_cast<security::Mode>(record.mode())));
  if (!AllS3Keys(*(*store)->Latest()).empty()) text += ", and likewise `cairn s3 key list`";
  if (!AllMachines(*(*store)->Latest()).empty()) text += ", and `cairn machine list`";
  const Status unsealed = key.ok() ? UnsealAuthority(record, *key).status() : key.status();
  if (!unsealed.ok())
    text += ". The master cannot start yet, because " + ExplainMissingKey(options, unsealed);
  return text;
}

}  // namespace cairn::master
