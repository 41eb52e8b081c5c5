// Verified reads of a range of one chunk, from whichever replica delivers it: fails over, hedges, and reports
// bad replicas to the master. It works from a ReadSource alone, so replies never take the file lock.
//
// Thread-safety: guarded by the read lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_caller.h"
#include "client/io/server_directory.h"
#include "client/layout/master_port.h"
#include "client/layout/read_source.h"
#include "client/read/local_reader.h"
#include "client/read/read_deadline.h"
#include "client/read/replica_ranker.h"
#include "common/net/transfer_window.h"
#include "common/replication/reader.h"
#include "common/wire/messages.h"

namespace cairn::client {

// The largest fetch, and one range of the read cache.
inline constexpr uint64_t kFetchBytes = 1u << 20;
// Reads up to this size bypass the read window.
inline constexpr uint64_t kSmallFetchBytes = 64u << 10;

// Guarded by the read lock; `data` is constant once it has finished.
struct Fetch {
  ChunkId chunk;
  Epoch epoch;  // of the configuration, for reports
  Stamp want;
  bool exact = true;
  uint64_t offset = 0;
  uint32_t length = 0;
  std::optional<replication::ReplicaReader> reader;
  std::vector<ServerId> servers;  // best first
  ServerId first;                 // of these
  bool first_answered = false;    // with a failure
  int64_t began_ns = 0;
  int64_t hedge_after_ns = 0;
  struct Asked {
    ServerId server;
    int64_t at_ns = 0;
  };
  std::vector<Asked> unanswered;
  bool looked_up = false;
  bool moved = false;  // the master said so then
  bool finished = false;
  Status status;          // of the finished fetch
  net::SharedBytes data;  // starts at data_offset; what is beyond it is zeros
  uint64_t data_offset = 0;
};
using FetchRef = std::shared_ptr<Fetch>;

// A part of a Read that waits for a fetch.
struct ReadPart {
  uint64_t offset = 0;  // in the file
  std::span<std::byte> out;
  FetchRef fetch;
};

class Fetcher {
 public:
  Fetcher(InodeId inode, const FileDataOptions& options, DataCounters& counters,
          const ServerDirectory& servers, MasterPort& master, LocalReader* local, ReadMonitor& read_monitor,
          const ServerCaller& caller, ReplicaRanker& ranker);

  // The read window, which all files share (common/net/transfer_window.h). Admit returns null once `leave`
  // says so.
  using Turn = net::TransferWindow::Slot;
  bool HasRoom() const { return servers_.read_window().HasRoom(); }
  int64_t delivered_ns() const { return servers_.read_window().delivered_ns(); }
  Turn TryAdmit(uint64_t bytes) const { return servers_.read_window().TryAdmit(bytes, read_monitor_.Now()); }
  Turn Admit(uint64_t bytes, const std::function<bool()>& leave) const CAIRN_EXCLUDES(ReadRole::kLock)
      CAIRN_EXCLUDES(FileRole::kLock);

  // `offset` is within the chunk. Does not wait.
  FetchRef Start(const ReadSource& source, uint64_t offset, uint32_t length) CAIRN_REQUIRES(ReadRole::kLock);
  // Returns the status of the fetch, or kTimeout, kInterrupted or kCancelled. A read's first attempt ends
  // with kUnavailable as soon as the chunk at `index` of the file is known to have moved.
  Status Wait(const FetchRef& fetch, uint64_t index, ReadDeadline& deadline) CAIRN_REQUIRES(ReadRole::kLock)
      CAIRN_EXCLUDES(FileRole::kLock);
  // Reads from the files of a chunkserver on this machine, if `local` is set. May wait for the disk.
  LocalReader::Outcome ReadLocally(const ServerEntry& server, const wire::ReadRequest& request,
                                   int64_t timeout_ms, LocalReader::Data* data)
      CAIRN_EXCLUDES(ReadRole::kLock) CAIRN_EXCLUDES(FileRole::kLock);

 private:
  net::TransferWindow::Progress Progress() const;
  int64_t SilentNanos(const Fetch::Asked& asked, int64_t now_ns) const;
  // Each of its servers has refused, or is down, distrusted or silent.
  bool SeemsMoved(const Fetch& fetch, int64_t now_ns) const CAIRN_REQUIRES(ReadRole::kLock);
  void LookUp(const FetchRef& fetch, uint64_t index) CAIRN_REQUIRES(ReadRole::kLock);
  bool MayHedge(const Fetch& fetch, int64_t now_ns) const CAIRN_REQUIRES(ReadRole::kLock);
  void Poll(const FetchRef& fetch) CAIRN_REQUIRES(ReadRole::kLock);
  void Ask(const FetchRef& fetch, ServerId server) CAIRN_REQUIRES(ReadRole::kLock);
  void FetchLocally(const FetchRef& fetch, const ServerEntry& server) CAIRN_EXCLUDES(ReadRole::kLock);
  void AskRemotely(const FetchRef& fetch, ServerId server) CAIRN_REQUIRES(ReadRole::kLock);
  void OnFetchReply(const FetchRef& fetch, ServerId server, const Status& transport,
                    std::span<const std::byte> meta, net::SharedBytes data) CAIRN_EXCLUDES(ReadRole::kLock);
  void FinishAsk(const FetchRef& fetch, ServerId server, const Status& transport, const Status& status,
                 net::SharedBytes data, uint64_t data_offset) CAIRN_REQUIRES(ReadRole::kLock);
  void Settle(const FetchRef& fetch) CAIRN_REQUIRES(ReadRole::kLock);

  const InodeId inode_;
  const FileDataOptions& options_;
  DataCounters& counters_;
  const ServerDirectory& servers_;
  MasterPort& master_;
  LocalReader* const local_;
  ReadMonitor& read_monitor_;
  const ServerCaller& caller_;
  ReplicaRanker& ranker_;

  // A read that is retried meets the same bad replicas again.
  std::string last_warning_ CAIRN_GUARDED_BY(ReadRole::kLock);
  bool looking_up_ CAIRN_GUARDED_BY(ReadRole::kLock) = false;
};

}  // namespace cairn::client
