#include "master/access/s3_keys.h"

#include <algorithm>
#include <map>

#include "common/input_text.h"
#include "common/security/hmac.h"
#include "master/access/access_state.h"
#include "master/access/grants.h"
#include "master/access/public_volumes.h"
#include "master/access/seal.h"
#include "master/state/records.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/mirrors.h"
#include "master/state/tenants/volumes.h"
#include "master/state/transactions/objects.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxS3Keys = 10'000;
constexpr size_t kMaxS3KeyNameBytes = 64;
constexpr size_t kS3SecretBytes = 20;
constexpr size_t kS3IdRandomBytes = 15;

uint64_t VolumeOfS3Key(const proto::S3KeyRecord& key) { return key.grant().volumes().begin()->first; }
proto::VolumeAccess AccessOfS3Key(const proto::S3KeyRecord& key) {
  return key.grant().volumes().begin()->second;
}

bool ServesS3(const security::Principal& peer, const Rights& rights) {
  return peer.role == security::Role::kGateway || rights.admin == proto::ADMIN_OWN;
}

}  // namespace

Status CheckServesS3(const security::Principal& peer, const Rights& rights) {
  if (ServesS3(peer, rights) || peer.anonymous()) return Status::Ok();
  return {StatusCode::kAccessDenied,
          security::DescribeIdentity(rights.name) +
              " may not serve S3: join with a token from `cairn token create --role gateway`"};
}

std::string S3KeyRecordKey(const std::string& id) { return "security/s3-key/" + id; }

std::vector<proto::S3KeyRecord> AllS3Keys(const MetaReader& meta) {
  std::vector<proto::S3KeyRecord> all;
  const std::string prefix = S3KeyRecordKey("");
  for (auto it = meta.Scan(Family::kMeta, prefix, KeyAfter(prefix)); it->Valid(); it->Next()) {
    const bool parsed = all.emplace_back().ParseFromString(std::string(it->value()));
    CAIRN_CHECK(parsed, "a stored S3 key cannot be parsed");
  }
  std::ranges::sort(all, {}, &proto::S3KeyRecord::name);
  return all;
}

Result<proto::S3KeyRecord> S3Keys::Make(const proto::SecurityRequest& request,
                                        int64_t now_unix_seconds) const {
  CAIRN_RETURN_IF_ERROR(CheckObjectsEnabled(meta_));
  const std::string& name = request.name();
  const auto plain = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '.' || c == '_' || c == '-' || c == '@';
  };
  if (name.empty() || name.size() > kMaxS3KeyNameBytes || name[0] == '-' || !std::ranges::all_of(name, plain))
    return Status(StatusCode::kInvalidArgument,
                  "a key's name has 1 to 64 letters, digits and . _ - @, unlike " + QuoteInput(name));
  if (Find(name).ok())
    return Status(StatusCode::kAlreadyExists,
                  "the key " + name + " exists: choose another name, or revoke it");
  if (AllS3Keys(meta_).size() >= kMaxS3Keys)
    return Status(StatusCode::kResourceExhausted,
                  "a cluster has at most " + std::to_string(kMaxS3Keys) + " S3 keys: revoke some");
  proto::AccessInfo access = request.access();
  access.set_role("user");
  proto::S3KeyRecord key;
  CAIRN_ASSIGN_OR_RETURN(*key.mutable_grant(), ResolveGrant(meta_, access));
  if (key.grant().volumes_size() != 1)
    return Status(StatusCode::kInvalidArgument, "a key belongs to exactly one volume");
  CAIRN_ASSIGN_OR_RETURN(std::string id, RandomSecret(kS3IdRandomBytes));
  for (char& c : id) c = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"[c & 31];
  key.set_id("CAIRN" + id);
  CAIRN_ASSIGN_OR_RETURN(*key.mutable_salt(), RandomSecret(kS3SecretBytes));
  key.set_name(name);
  key.set_open(access_.mode() == security::Mode::kOpen);
  key.set_created_unix_seconds(now_unix_seconds);
  key.set_created_by(request.operator_());
  return key;
}

Result<proto::S3KeyRecord> S3Keys::Find(const std::string& name_or_id) const {
  for (proto::S3KeyRecord& key : AllS3Keys(meta_)) {
    if (key.id() == name_or_id || key.name() == name_or_id) return std::move(key);
  }
  return Status(StatusCode::kNotFound,
                "there is no key " + QuoteInput(name_or_id) + ": see `cairn s3 key list`");
}

std::string S3Keys::SecretOf(const proto::S3KeyRecord& key) const {
  security::HmacSha256 mac("cairn s3 key " + (key.open() ? "" : access_.capability_secret()));
  return HexDigitsOf(mac.Of(key.id() + key.salt()).substr(0, kS3SecretBytes));
}

std::string S3Keys::ProblemOf(const proto::S3KeyRecord& key) const {
  if (VolumeOfS3Key(key) != 0 && !VolumeById(meta_, VolumeOfS3Key(key))) return "its volume was removed";
  return key.open() && access_.enforced() ? "made while the cluster was open" : "";
}

proto::S3KeyInfo S3Keys::Describe(const proto::S3KeyRecord& key) const {
  proto::S3KeyInfo info;
  info.set_access_key_id(key.id());
  info.set_name(key.name());
  *info.mutable_access() = DescribeGrant(meta_, key.grant());
  info.set_created_unix_seconds(key.created_unix_seconds());
  info.set_created_by(key.created_by());
  info.set_problem(ProblemOf(key));
  return info;
}

// A read-only gateway could use a writer's secret at another gateway.
bool S3Keys::MayReveal(const proto::S3KeyRecord& key, const security::Principal& peer,
                       const Rights& rights) const {
  return (key.open() || ServesS3(peer, rights)) && rights.To(VolumeOfS3Key(key)) >= AccessOfS3Key(key) &&
         ProblemOf(key).empty();
}

std::string S3Keys::PathOfVolume(uint64_t volume) const {
  const auto record = VolumeById(meta_, volume);
  return record ? "/" + record->name() : "";
}

Result<proto::ObjectReply> S3Keys::Reveal(const std::string& id, const security::Principal& peer,
                                          const Rights& rights) const {
  const auto key = Load<proto::S3KeyRecord>(meta_, Family::kMeta, S3KeyRecordKey(id));
  if (!key || !MayReveal(*key, peer, rights))
    return Status(StatusCode::kNotFound, "there is no such key for this gateway");
  proto::ObjectReply reply;
  proto::AccessKey* revealed = reply.mutable_access_key();
  revealed->set_secret(SecretOf(*key));
  revealed->set_root(RootOfVolume(VolumeOfS3Key(*key)).value());
  revealed->set_volume_path(PathOfVolume(VolumeOfS3Key(*key)));
  *revealed->mutable_user() = key->grant().user();
  revealed->set_public_volume(meta_.Get(Family::kMeta, PublicVolumeKey(VolumeOfS3Key(*key))).has_value());
  revealed->set_feature_level(FeatureLevel(meta_));
  revealed->set_read_only(AccessOfS3Key(*key) != proto::ACCESS_WRITE);
  return reply;
}

Result<proto::ObjectReply> S3Keys::VolumesFor(const security::Principal& peer, const Rights& rights) const {
  CAIRN_RETURN_IF_ERROR(CheckServesS3(peer, rights));
  std::map<uint64_t, proto::PublicVolume> volumes;
  for (const proto::PublicVolume& volume : PublicVolumes(meta_)) {
    if (rights.To(volume.id()) != proto::ACCESS_NONE) volumes[volume.id()] = volume;
  }
  for (const proto::S3KeyRecord& key : AllS3Keys(meta_)) {
    if (!volumes.contains(VolumeOfS3Key(key)) && MayReveal(key, peer, rights))
      volumes.try_emplace(VolumeOfS3Key(key));
  }
  proto::ObjectReply reply;
  reply.set_feature_level(FeatureLevel(meta_));
  for (const auto& [volume, published] : volumes) {
    CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord root, LoadInode(meta_, RootOfVolume(volume)));
    proto::ObjectEntry* entry = reply.add_entries();
    entry->set_name(PathOfVolume(volume));
    *entry->mutable_public_hosts() = published.hosts();
    entry->set_writable(rights.To(volume) == proto::ACCESS_WRITE && !IsReadOnlyVolume(meta_, volume));
    *entry->mutable_attr() = ToAttr(RootOfVolume(volume), root);
  }
  return reply;
}

}  // namespace cairn::master
