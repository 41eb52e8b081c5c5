// The access keys of S3 gateways (docs/design/s3.md).
//
//   secret = the first 40 hex digits of HMAC-SHA256("cairn s3 key " root secret, id salt)
//
// The root secret is sealed, so neither etcd nor a backup reveals a key. An open cluster has none, and tells
// its keys to anybody; those keys stop working when security is enforced.
//
// Thread-safety: core thread only.
#pragma once

#include <string>
#include <vector>

#include "master/access/rights.h"
#include "proto/cairn/objects.pb.h"
#include "proto/cairn/security.pb.h"

namespace cairn::master {

class AccessState;

Status CheckServesS3(const security::Principal& peer, const Rights& rights);
std::string S3KeyRecordKey(const std::string& id);                  // in Family::kMeta
std::vector<proto::S3KeyRecord> AllS3Keys(const MetaReader& meta);  // by name

class S3Keys {
 public:
  S3Keys(const MetaReader& meta, const AccessState& access) : meta_(meta), access_(access) {}

  // The caller stores it.
  Result<proto::S3KeyRecord> Make(const proto::SecurityRequest& request, int64_t now_unix_seconds) const;
  Result<proto::S3KeyRecord> Find(const std::string& name_or_id) const;
  std::string SecretOf(const proto::S3KeyRecord& key) const;
  proto::S3KeyInfo Describe(const proto::S3KeyRecord& key) const;

  // ObjectRequest.access_key and ObjectRequest.volumes.
  Result<proto::ObjectReply> Reveal(const std::string& id, const security::Principal& peer,
                                    const Rights& rights) const;
  Result<proto::ObjectReply> VolumesFor(const security::Principal& peer, const Rights& rights) const;

 private:
  std::string ProblemOf(const proto::S3KeyRecord& key) const;
  bool MayReveal(const proto::S3KeyRecord& key, const security::Principal& peer, const Rights& rights) const;
  std::string PathOfVolume(uint64_t volume) const;

  const MetaReader& meta_;
  const AccessState& access_;
};

}  // namespace cairn::master
