#include "master/access/access_state.h"

#include "common/log.h"
#include "master/access/access_records.h"
#include "master/access/cluster_key.h"
#include "master/access/seal.h"
#include "master/log/commit_pipeline.h"
#include "master/runtime/term.h"
#include "master/state/tenants/usage_ledger.h"
#include "master/store/feature_level.h"

namespace cairn::master {

Status AccessState::Start(bool new_cluster) {
  const SecurityOptions& options = deps_.options.security;
  if (new_cluster && options.secure) {
    // An older release may have created the empty store.
    deps_.pipeline.Write([](MetaTxn* txn) { SetFeatureLevel(txn, kMaxFeatureLevel); });
    deps_.pipeline.Write(UsageLedger::Start);
    return StoreMode(security::Mode::kEnforced);
  }
  const MetaReader& meta = deps_.pipeline.reader();
  const proto::SecurityRecord record = LoadSecurityRecord(meta);
  if (record.mode() == proto::SECURITY_OPEN) {
    if (options.secure)
      CAIRN_LOG(Info,
                "this cluster is open, and --secure affects only new ones: see `cairn security enable`");
    return meta.status();
  }
  if (const Status opened = Open(record); !opened.ok())
    return {StatusCode::kFailedPrecondition, ExplainMissingKey(options, opened)};
  if (!options.ca_certificate.empty() && options.ca_certificate != record.ca_certificate())
    CAIRN_LOG(Warning,
              "--ca-cert is ignored, because the cluster has another authority: see --new-authority");
  mode_ = static_cast<security::Mode>(record.mode());
  for (const proto::IdentityRecord& identity : AllIdentities(meta)) {
    if (IsRevoked(identity)) revoked_.insert(identity.id());
  }
  return meta.status();
}

Status AccessState::Open(const proto::SecurityRecord& record) {
  CAIRN_ASSIGN_OR_RETURN(const std::string key, ReadClusterKey(deps_.options.security));
  CAIRN_ASSIGN_OR_RETURN(const proto::AuthoritySecrets secrets, UnsealAuthority(record, key));
  capability_secret_ = secrets.capability_secret();
  cluster_key_ = key;
  return Status::Ok();
}

Status AccessState::StoreMode(security::Mode mode) {
  proto::SecurityRecord record = LoadSecurityRecord(deps_.pipeline.reader());
  if (mode_ == security::Mode::kOpen) {
    const SecurityOptions& options = deps_.options.security;
    CAIRN_ASSIGN_OR_RETURN(const std::string key, LoadOrMakeClusterKey(options));
    CAIRN_ASSIGN_OR_RETURN(record, SealNewAuthority(options, deps_.identity.cluster_id, key,
                                                    deps_.time.wall() / kNanosPerSecond));
    CAIRN_RETURN_IF_ERROR(Open(record));
    CAIRN_LOG(Info, "created the certificate authority; keep a copy of {}, which backups do not contain",
              ClusterKeyPath(options));
  }
  record.set_mode(static_cast<proto::SecurityMode>(mode));
  record.set_version(record.version() + 1);
  deps_.pipeline.Put(Family::kMeta, kSecurityRecordKey, record.SerializeAsString());
  mode_ = mode;
  return Status::Ok();
}

Status AccessState::SetMode(security::Mode mode) {
  CAIRN_RETURN_IF_ERROR(StoreMode(mode));
  deps_.pipeline.SyncRound();  // no peer may hear of a change that a loss of power could undo
  Notify({.kind = AccessChange::Kind::kMode});
  return Status::Ok();
}

void AccessState::Save(const proto::IdentityRecord& identity) {
  const bool known = LoadIdentity(deps_.pipeline.reader(), identity.id()).has_value();
  deps_.pipeline.Put(Family::kMeta, IdentityKey(identity.id()), identity.SerializeAsString());
  if (IsRevoked(identity)) {
    revoked_.insert(identity.id());
  } else {
    revoked_.erase(identity.id());
  }
  deps_.pipeline.SyncRound();
  if (!known) return;
  Notify({IsRevoked(identity) ? AccessChange::Kind::kRevoked : AccessChange::Kind::kGrants, identity.id()});
}

void AccessState::Forget(uint64_t identity) {
  deps_.pipeline.Delete(Family::kMeta, IdentityKey(identity));
  revoked_.erase(identity);
}

void AccessState::Notify(const AccessChange& change) {
  for (const auto& changed : subscribers_) changed(change);
}

}  // namespace cairn::master
