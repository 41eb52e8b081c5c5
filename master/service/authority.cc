#include "master/service/authority.h"

#include <utility>

#include "common/log.h"
#include "common/net/tls_context.h"
#include "common/security/hmac.h"
#include "master/access/access_records.h"
#include "master/access/cluster_key.h"
#include "master/access/seal.h"
#include "master/state/state_machine.h"

namespace cairn::master {
namespace {

Status AuthorityLacksMetadata() {
  return {StatusCode::kUnavailable,
          "this master does not have the cluster's metadata yet; if that lasts, see its log"};
}

}  // namespace

Authority::Authority(SecurityOptions options, const Lent<DigestingStore>& store, const Clock& clock)
    : options_(std::move(options)), store_(store), clock_(clock) {}

void Authority::Follow(DigestingStore& store) {
  Read(*store.Latest());
  store.OnCommit(
      [this](const MetaTxn& txn) {
        return blank_ || txn.changes(Family::kMeta).contains(kSecurityRecordKey);
      },
      [this, &store] { Read(*store.Latest()); });
}

void Authority::Read(const MetaReader& meta) {
  const bool blank = !IsInitialized(meta);
  proto::SecurityRecord record = LoadSecurityRecord(meta);
  if (!meta.status().ok()) record.set_mode(proto::SECURITY_ENFORCED);  // unreadable must not mean open
  auto key = ReadClusterKey(options_);
  MutexLock lock(mu_);
  key_ = std::move(key);
  blank_ = blank && meta.status().ok();
  stored_ = std::move(record);
  Update();
}

void Authority::Learn(const std::optional<proto::SecurityRecord>& record, bool same_log) {
  MutexLock lock(mu_);
  const bool newer = record && (blank_ || !same_log || record->version() > stored_.version());
  if (newer ? learned_ && learned_->SerializeAsString() == record->SerializeAsString() : !learned_) return;
  learned_ = newer ? record : std::nullopt;
  Update();
}

void Authority::Unlock() {
  auto key = ReadClusterKey(options_);
  MutexLock lock(mu_);
  key_ = std::move(key);
  Update();
}

void Authority::Update() {
  const proto::SecurityRecord& record = learned_ ? *learned_ : stored_;
  const bool awaits_metadata = blank_ && !learned_ && options_.secure;
  if (sealed_ != record.sealed()) {
    unsealed_.reset();
    context_.reset();
  }
  const Status opened = record.mode() == proto::SECURITY_OPEN ? Status::Ok() : Unseal(record);
  key_status_ = opened.ok() ? opened : Status(StatusCode::kUnavailable, ExplainMissingKey(options_, opened));
  mode_ = awaits_metadata ? security::Mode::kEnforced : static_cast<security::Mode>(record.mode());
}

Status Authority::Unseal(const proto::SecurityRecord& record) {
  CAIRN_RETURN_IF_ERROR(key_.status());
  if (unsealed_ && unsealed_->cluster_key == *key_) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const proto::AuthoritySecrets secrets, UnsealAuthority(record, *key_));
  Uuid cluster;
  if (!Uuid::Parse(record.cluster(), &cluster))
    return {StatusCode::kCorrupt, "the authority names no cluster"};
  unsealed_ = Unsealed{cluster, {record.ca_certificate(), secrets.ca_key()}, *key_};
  sealed_ = record.sealed();
  Status renewed = RenewContext();
  if (!renewed.ok()) unsealed_.reset();
  return renewed;
}

Status Authority::WhySealed() const {
  if (mode_ == security::Mode::kOpen)
    return {StatusCode::kFailedPrecondition, "this cluster is open and has no certificate authority"};
  return key_status_.ok() ? AuthorityLacksMetadata() : key_status_;
}

Result<std::string> Authority::Sign(security::CertificateOrder order) const {
  if (!unsealed_) return WhySealed();
  if (!order.principal.anonymous()) order.principal.cluster = unsealed_->cluster;
  order.now_unix_seconds = clock_.WallNanos() / kNanosPerSecond;
  order.lifetime_seconds = options_.certificate_lifetime_seconds;
  return security::IssueCertificate(unsealed_->ca, order);
}

Result<security::KeyPair> Authority::SignNewKey(security::CertificateOrder order) const {
  security::KeyPair pair;
  CAIRN_ASSIGN_OR_RETURN(pair.key, security::NewPrivateKey());
  CAIRN_ASSIGN_OR_RETURN(order.public_key, security::PublicKeyOf(pair.key));
  CAIRN_ASSIGN_OR_RETURN(pair.certificate, Sign(std::move(order)));
  return pair;
}

Status Authority::RenewContext() const {
  if (!unsealed_) return WhySealed();
  CAIRN_ASSIGN_OR_RETURN(const auto own, SignNewKey({.principal = {.role = security::Role::kMaster}}));
  CAIRN_ASSIGN_OR_RETURN(context_, net::TlsContext::Create(unsealed_->ca.certificate, own));
  context_issued_seconds_ = clock_.WallNanos() / kNanosPerSecond;
  return Status::Ok();
}

std::shared_ptr<const net::TlsContext> Authority::context() const {
  MutexLock lock(mu_);
  const int64_t age_seconds = clock_.WallNanos() / kNanosPerSecond - context_issued_seconds_;
  if (unsealed_ && (age_seconds < 0 || age_seconds > options_.certificate_lifetime_seconds / 2)) {
    if (const Status renewed = RenewContext(); !renewed.ok())
      CAIRN_LOG(Warning, "the master's certificate was not renewed: {}", renewed.ToString());
  }
  return context_;
}

Result<std::shared_ptr<const net::TlsContext>> Authority::ForMaster(const std::string&, int64_t,
                                                                    const std::function<bool()>&) {
  (void)context();  // renews it
  MutexLock lock(mu_);
  if (context_ == nullptr && mode_ != security::Mode::kOpen) return WhySealed();
  return context_;
}

Status Authority::status() const {
  MutexLock lock(mu_);
  return unsealed_ || mode_ == security::Mode::kOpen ? Status::Ok() : WhySealed();
}

Status Authority::key_status() const {
  MutexLock lock(mu_);
  return key_status_;
}

Result<Rights> Authority::RightsOf(const security::Principal& principal) const {
  if (mode_ == security::Mode::kEnforced) CAIRN_RETURN_IF_ERROR(status());
  if (auto inherent = InherentRights(mode_, principal)) return *std::move(inherent);
  const auto store = store_.Borrow();
  if (MutexLock lock(mu_); store == nullptr || blank_ || learned_) return AuthorityLacksMetadata();
  return master::RightsOf(*store->Snapshot(), principal);
}

std::string Authority::ca_certificate() const {
  MutexLock lock(mu_);
  return unsealed_ ? unsealed_->ca.certificate : "";
}

Result<std::string> Authority::Issue(security::Principal principal, const std::string& public_key) const {
  MutexLock lock(mu_);
  return Sign({.principal = std::move(principal), .public_key = public_key});
}

Result<security::KeyPair> Authority::IssueForHosts(std::vector<std::string> hosts) const {
  MutexLock lock(mu_);
  return SignNewKey({.hosts = std::move(hosts)});
}

Result<std::string> Authority::cluster_key() const {
  MutexLock lock(mu_);
  if (!unsealed_) return WhySealed();
  return unsealed_->cluster_key;
}

Result<std::string> Authority::EtcdSeed() const {
  MutexLock lock(mu_);
  if (!unsealed_) return WhySealed();
  // Several clusters may have been given the same authority.
  return security::HmacSha256(unsealed_->ca.key).Of("cairn etcd seed " + unsealed_->cluster.ToString());
}

std::string Authority::key_id() const {
  MutexLock lock(mu_);
  return key_.ok() ? ClusterKeyId(*key_) : "";
}

proto::MemberSecurity Authority::Report() const {
  proto::MemberSecurity report;
  MutexLock lock(mu_);
  report.set_blank(blank_);
  *report.mutable_record() = stored_;
  return report;
}

}  // namespace cairn::master
