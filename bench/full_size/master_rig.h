// The real leader over RocksDB, in virtual time, with chunkservers that have no data: they answer from the
// master's own records. Only the leader's rounds are measured.
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "master/leader/components.h"
#include "master/leader/leader.h"
#include "master/log/local_log.h"
#include "master/state/context.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::master::full_size {

struct Cost {
  double cpu_s = 0;
  double longest_round_ms = 0;
  uint64_t keys = 0;
  uint64_t most_round_keys = 0;
  int64_t longest_wait_ns = 0;  // of a message in the inbox
};

double ThreadCpuSeconds();

// Skips the master's waits. Within a round it follows the CPU time, multiplied by `slowdown`. At 0 it moves
// only afterwards, by the keys that were touched, so that runs repeat exactly.
class RigClock final : public Clock {
 public:
  int64_t NowNanos() const override { return base_.NowNanos() + InRound(); }
  int64_t WallNanos() const override { return base_.WallNanos() + InRound(); }
  void Advance(int64_t nanos) { base_.Advance(nanos); }
  void BeginRound() { began_s_ = ThreadCpuSeconds(); }
  // Returns the round's CPU seconds.
  double EndRound(uint64_t keys);

  double slowdown = 0;

 private:
  int64_t InRound() const;

  ManualClock base_;
  double began_s_ = 0;  // 0: between rounds
};

class MasterRig {
 public:
  static constexpr uint32_t kServers = 20;

  explicit MasterRig(MetaStore* store);
  ~MasterRig();

  // Writes a new directory straight into the metadata. Its files are named by their number, from 0.
  // The numbers of a chunk's three servers are `spacing` apart.
  InodeId AddFiles(const std::string& directory, uint64_t count, uint64_t chunks_each, uint64_t spacing = 7);
  InodeId Find(InodeId directory, const std::string& name);

  // A new term; the servers and the client come back.
  void FailOver();
  void StopServer(uint32_t server);
  void RunUntil(const std::function<bool()>& done);
  // Until nothing is scanned, deleted or erased any more.
  void Settle();

  void Send(proto::Request request);
  // Both abort the program if the master refuses.
  proto::Reply Call(proto::Request request);
  proto::SnapshotReply Call(proto::SnapshotRequest request);
  proto::StatusResponse AskStatus();

  Cost TakeCost() { return std::exchange(cost_, {}); }
  int64_t now_ns() const { return clock_.NowNanos(); }
  RigClock& clock() { return clock_; }
  // That the servers were told to make. They never answer those.
  uint64_t copies() const;
  Components& parts() { return leader_->parts(); }
  MetaStore& store() { return *store_; }

 private:
  class Server;
  class Client;

  void Round();
  void AddChunk(Context& c, InodeId inode, uint64_t index, uint64_t spacing);

  MetaStore* const store_;
  CoreOptions options_;
  RigClock clock_;
  LocalLog log_;
  std::unique_ptr<Leader> leader_;
  std::vector<std::shared_ptr<Server>> servers_;
  std::shared_ptr<Client> client_;
  uint64_t requests_ = 0;
  int64_t next_heartbeat_ns_ = 0;
  Cost cost_;
};

}  // namespace cairn::master::full_size
