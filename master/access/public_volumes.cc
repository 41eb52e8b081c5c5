#include "master/access/public_volumes.h"

#include <algorithm>

#include "common/features.h"
#include "common/input_text.h"
#include "common/object_names.h"
#include "master/access/grants.h"
#include "master/state/keys.h"
#include "master/state/tenants/volumes.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr char kPublicVolumePrefix[] = "security/s3-public/";
constexpr int kMaxPublicHosts = 16;

bool IsHostName(const std::string& host) {
  return !host.empty() && host.size() <= 253 && host.front() != '.' && host.back() != '.' &&
         host.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-._") == std::string::npos;
}

}  // namespace

std::string PublicVolumeKey(uint64_t volume) { return keys::Key(kPublicVolumePrefix, volume); }

std::vector<proto::PublicVolume> PublicVolumes(const MetaReader& meta) {
  std::vector<proto::PublicVolume> all;
  for (auto it = meta.Scan(Family::kMeta, kPublicVolumePrefix, keys::After(kPublicVolumePrefix)); it->Valid();
       it->Next()) {
    const bool parsed = all.emplace_back().ParseFromString(std::string(it->value()));
    CAIRN_CHECK(parsed, "a stored public volume cannot be parsed");
    if (all.back().id() != 0 && !VolumeById(meta, all.back().id())) all.pop_back();
  }
  return all;
}

Result<proto::PublicVolume> MakePublicVolume(const MetaReader& meta, const proto::SecurityRequest& request) {
  if (FeatureLevel(meta) < kScaleFeatureLevel)
    return Status(StatusCode::kFailedPrecondition,
                  "public reading needs feature level 10: run `cairn feature-level raise`");
  if (request.addresses_size() > kMaxPublicHosts)
    return Status(StatusCode::kInvalidArgument, "a volume has at most 16 host names");
  CAIRN_ASSIGN_OR_RETURN(const uint64_t id, GrantedVolumeId(meta, request.volume()));
  proto::PublicVolume made;
  made.set_id(id);
  const auto record = VolumeById(meta, id);
  made.set_volume(record ? record->name() : "/");
  for (const std::string& given : request.addresses()) {
    if (given != kAnyHost && !IsHostName(AsciiLower(given)))
      return Status(
          StatusCode::kInvalidArgument,
          "--host is a name such as files.example.com, without a scheme or port, not " + QuoteInput(given));
    made.add_hosts(AsciiLower(given));
  }
  if (made.hosts().empty()) made.add_hosts(kAnyHost);
  for (const proto::PublicVolume& other : PublicVolumes(meta)) {
    const auto shared = std::ranges::find_first_of(other.hosts(), made.hosts());
    if (other.id() == id || shared == other.hosts().end()) continue;
    return Status(StatusCode::kAlreadyExists, "volume " + other.volume() + " is served at " +
                                                  (*shared == kAnyHost ? "every host name" : *shared) +
                                                  ": give this one a name of its own with --host");
  }
  return made;
}

}  // namespace cairn::master
