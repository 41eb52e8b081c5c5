// Tells the log and the master how far a starting server has read its disks, so that the master does not
// replace its replicas meanwhile. A start that takes less than a second is not reported.
//
// Thread-safety: it has a thread of its own from construction to destruction.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "chunkserver/disks/loading.h"
#include "chunkserver/store/chunk_store.h"
#include "common/discovery/leader_finder.h"
#include "common/identity/keyring.h"
#include "common/periodic_threads.h"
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

 private:
  void Run();
  // Leaves finder_ empty if the server has never joined.
  void Identify();
  void TellMaster();
  Status Send(const std::string& master);

  const Options options_;
  const LoadProgress& progress_;
  // Only the thread uses these.
  proto::ChunkserverMessage message_;
  std::shared_ptr<identity::Keyring> keyring_;
  std::optional<discovery::LeaderFinder> finder_;
  PeriodicThreads thread_;
};

}  // namespace cairn::chunkserver
