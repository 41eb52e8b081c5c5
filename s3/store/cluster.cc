#include "s3/store/cluster.h"

#include "client/objects/objects.h"
#include "common/object_names.h"
#include "s3/wire/errors.h"

namespace cairn::s3 {
namespace {

constexpr int64_t kKeyCacheNanos = 2 * kNanosPerSecond;
constexpr int64_t kIdleSessionNanos = 600 * kNanosPerSecond;
constexpr size_t kMaxKeyIdBytes = 128;

}  // namespace

Result<std::unique_ptr<Cluster>> Cluster::Connect(const client::ClientOptions& options,
                                                  const std::string& endpoint) {
  client::ClientOptions control = options;
  control.name = std::string(kGatewaySessionPrefix) + endpoint;
  CAIRN_ASSIGN_OR_RETURN(auto session, client::Client::Connect(control));
  std::unique_ptr<Cluster> cluster(new Cluster(options, std::move(session)));
  CAIRN_RETURN_IF_ERROR(cluster->AllVolumes().status());
  return cluster;
}

Result<proto::AccessKey> Cluster::Key(const std::string& id) {
  const int64_t now_ns = SystemClock::Get()->NowNanos();
  {
    const MutexLock lock(mu_);
    if (const auto found = keys_.find(id);
        found != keys_.end() && now_ns - found->second.asked_ns < kKeyCacheNanos)
      return found->second.key;
  }
  proto::ObjectRequest request;
  request.set_access_key(id.substr(0, kMaxKeyIdBytes));
  proto::ObjectReply reply;
  const Status asked = control_->objects()->Query({}, request, &reply);
  if (asked.code() == StatusCode::kNotFound)
    return Refuse(kInvalidAccessKeyId,
                  "the access key is unknown or revoked, or this gateway was not granted its volume");
  // The caller is not authenticated yet, and learns nothing about the cluster.
  if (!asked.ok() || reply.access_key().secret().empty())
    return Refuse(kServiceUnavailable, "no master serves this gateway: see its log");
  const MutexLock lock(mu_);
  keys_[id] = {reply.access_key(), now_ns};
  return reply.access_key();
}

Result<Volume> Cluster::VolumeOf(const proto::AccessKey& key, uint32_t umask) {
  std::shared_ptr<Session> session;
  {
    const MutexLock lock(mu_);
    auto& slot = sessions_[key.root()];
    if (slot == nullptr) slot = std::make_shared<Session>();
    slot->used_ns = SystemClock::Get()->NowNanos();
    session = slot;
  }
  const MutexLock lock(session->connecting);
  if (session->client == nullptr) {
    client::ClientOptions options = options_;
    options.name += ":" + (key.volume_path().empty() ? "/" : key.volume_path());
    if (auto known = control_->Stats().known_masters; !known.empty())
      options.masters.insert(options.masters.end(), known.begin(), known.end());
    CAIRN_ASSIGN_OR_RETURN(session->client, client::Client::Connect(options));
  }
  const proto::Credentials& user = key.user();
  return Volume(session->client, InodeId(key.root()), key.volume_path(),
                {.uid = user.uid(),
                 .gid = user.gid(),
                 .groups = {user.groups().begin(), user.groups().end()},
                 .umask = umask},
                key.feature_level());
}

Result<std::shared_ptr<const std::vector<ServedVolume>>> Cluster::AllVolumes() {
  const int64_t now_ns = SystemClock::Get()->NowNanos();
  if (const MutexLock lock(mu_); volumes_ != nullptr && now_ns - volumes_asked_ns_ < kKeyCacheNanos)
    return volumes_;
  proto::ObjectRequest request;
  request.set_volumes(true);
  proto::ObjectReply reply;
  CAIRN_RETURN_IF_ERROR(control_->objects()->Query({}, request, &reply));
  std::vector<ServedVolume> volumes;
  for (const Entry& top : reply.entries()) {
    const Volume volume(control_, InodeId(top.attr().inode()), top.name(), {.gid = top.attr().gid()},
                        reply.feature_level());
    volumes.push_back({volume.AsOwnerOf(top), top});
  }
  const MutexLock lock(mu_);
  volumes_ = std::make_shared<const std::vector<ServedVolume>>(std::move(volumes));
  volumes_asked_ns_ = now_ns;
  return volumes_;
}

void Cluster::CloseIdleSessions() {
  const int64_t now_ns = SystemClock::Get()->NowNanos();
  std::map<uint64_t, std::shared_ptr<Session>> before;  // ends them outside the lock
  const MutexLock lock(mu_);
  before = sessions_;
  std::erase_if(sessions_,
                [&](const auto& entry) { return now_ns - entry.second->used_ns > kIdleSessionNanos; });
  std::erase_if(keys_, [&](const auto& entry) { return now_ns - entry.second.asked_ns > kKeyCacheNanos; });
}

}  // namespace cairn::s3
