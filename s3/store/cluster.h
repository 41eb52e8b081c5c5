// The gateway's sessions: one for keys, and one for each volume in use, so that the master shares its time
// among tenants and one tenant's limits hold up no other.
//
// Thread-safety: any thread.
#pragma once

#include <map>

#include "common/mutex.h"
#include "s3/store/volume.h"

namespace cairn::s3 {

struct ServedVolume {
  Volume volume;  // as its owner sees it, through the session for keys
  Entry top;
};

class Cluster {
 public:
  // Fails if the cluster has no S3, or this identity may not serve it.
  static Result<std::unique_ptr<Cluster>> Connect(const client::ClientOptions& options,
                                                  const std::string& endpoint);

  // Cached for a few seconds, which is how long a revocation takes.
  Result<proto::AccessKey> Key(const std::string& id);
  Result<Volume> VolumeOf(const proto::AccessKey& key, uint32_t umask);
  // Those that have keys or are public. Cached like keys.
  Result<std::shared_ptr<const std::vector<ServedVolume>>> AllVolumes();
  void CloseIdleSessions();
  bool connected() const { return control_->Stats().state == "connected"; }

 private:
  struct CachedKey {
    proto::AccessKey key;
    int64_t asked_ns = 0;
  };
  struct Session {
    Mutex connecting;
    std::shared_ptr<client::Client> client CAIRN_GUARDED_BY(connecting);
    std::atomic<int64_t> used_ns{0};
  };

  Cluster(client::ClientOptions options, std::shared_ptr<client::Client> control)
      : options_(std::move(options)), control_(std::move(control)) {}

  const client::ClientOptions options_;
  const std::shared_ptr<client::Client> control_;
  Mutex mu_;
  std::shared_ptr<const std::vector<ServedVolume>> volumes_ CAIRN_GUARDED_BY(mu_);
  int64_t volumes_asked_ns_ CAIRN_GUARDED_BY(mu_) = 0;
  std::map<std::string, CachedKey> keys_ CAIRN_GUARDED_BY(mu_);  // only those that exist
  std::map<uint64_t, std::shared_ptr<Session>> sessions_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::s3
