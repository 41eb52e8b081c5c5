// Tells the log and the master how far a starting server has read its disks, so that the master does not
// replace its replicas meanwhile. A start of under a second says nothing.
//
// Thread-safety: it has a thread of its own from construction to destruction.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "chunkserver/disks/loading.h"
#include "chunkserver/store/chunk_store.h"
#include "common/discovery/leader_finder.h"
#include "common/identity/keyring.h"
#include "common/rate_limiter.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::chunkserver {

class LoadingReporter {
 public:
  struct Options {
    std::vector<std::string> directories;
    std::function<Result<DiskIdentity>(const std::string& directory)> read_identity;
    std::vector<std::string> masters;
    std::string identity;  // see identity::KeyringOptions::directory
  };

  // `progress` outlives the reporter.
  LoadingReporter(Options options, const LoadProgress* progress);
  ~LoadingReporter();

 private:
  void Run();
  // Leaves finder_ empty if the server has never joined.
  void Identify();
  void TellMaster();
  Status Send(const std::string& master);

  const Options options_;
  const LoadProgress& progress_;
  RateLimiter sleeper_{0, SystemClock::Get()};
  // Of the thread.
  proto::ChunkserverMessage message_;
  std::shared_ptr<identity::Keyring> keyring_;
  std::optional<discovery::LeaderFinder> finder_;
  std::thread thread_;
};

}  // namespace cairn::chunkserver
