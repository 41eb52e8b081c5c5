// Sends commands on chunks to chunkservers and finds the one who waits for each answer.
//
// Commands to one server are collected and go out as one message per round of the core (Flush), except syncs,
// which would hold up the answers of others: small ones travel in batches of their own, the rest alone. Every command is
// answered exactly once: by the server's result, by its deadline (kTimeout), or when the server goes down
// (kUnavailable).
//
// Thread-safety: none; owned by the core thread, which also runs the answers.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/ids.h"
#include "common/replication/types.h"
#include "common/status.h"
#include "master/runtime/conversions.h"
#include "master/state/records.h"  // conversions of stamps
#include "proto/cairn/cluster.pb.h"

namespace cairn::master {

struct ServerInfo;

struct CommandOutcome {
  Status status;
  bool answered = false;  // the server itself answered; false: timeout or down
  bool has_info = false;
  replication::ReplicaInfo info;
  uint64_t bytes_transferred = 0;
  uint64_t bytes_differing = 0;
  bool refused_here = false;  // a sync: the target's own disk said no
  bool digest_matches = false;  // a list: `listed` has only what the digest left out
  std::vector<replication::ReplicaInfo> listed;
  std::vector<uint64_t> quarantine_until;  // for each of `listed`, of a quarantine
  std::vector<std::string> digests;
  std::optional<uint64_t> allocated_bytes;
  proto::Sharing sharing;
  std::string data;
};

// Copying a chunk of up to this size costs round trips and disk syncs rather than bandwidth.
inline constexpr uint64_t kSmallChunkBytes = 256u << 10;

class Commander {
 public:
  using Done = std::function<void(const CommandOutcome&)>;
  using SendMessage = std::function<void(ServerId, proto::MasterToChunkserver)>;
  struct Options {
    size_t max_batch = 512;         // chunk commands in one message
    size_t max_outstanding = 8192;  // chunk commands sent and not answered, per server; more wait here
    size_t max_sync_batch = 128;    // small syncs in one message
  };

  Commander(const Options& options, SendMessage send) : options_(options), send_(std::move(send)) {}

  // Precondition: the server is up (callers ask the registry first); otherwise it times out.
  // Returns the number of the call, for Abandon.
  uint64_t Send(ServerId server, proto::ChunkCommand command, int64_t deadline_ns, Done done);
  // Answers the call with `status` now, unless it was answered already. The server may still carry it out.
  void Abandon(uint64_t call, const Status& status) { Finish(call, CommandOutcome{.status = status}); }
  // A command that changes a replica timed out, and its answer has still not arrived.
  bool Overdue(ServerId server) const;
  // Names the storage class of a copy, ahead of this round's commands. Does nothing unless the server's disks differ.
  void TellClass(const ServerInfo* server, ChunkId stored, const std::string& storage_class);
  // Sends what was collected.
  void Flush();

  void OnResult(ServerId server, const proto::CommandResult& result);
  // The server's syncs of these chunks advance. They, and later syncs that may be queued behind them, get at
  // least until `deadline_ns`.
  void OnSyncsAdvanced(ServerId server, const std::set<uint64_t>& chunks, int64_t deadline_ns);
  // Changes whenever the server reports progress with a fork, or completes one.
  uint64_t ForkAdvances(ServerId server) const;
  // Fails everything that waits for the server.
  void OnServerDown(ServerId server, const Status& status);
  // Commands that were sent while it was down never arrived, so it owes no answer to them.
  void OnServerUp(ServerId server) { OnServerDown(server, Status(StatusCode::kUnavailable, ToString(server) + " was down")); }
  void Expire(int64_t now_ns);
  int64_t NextDeadline() const;
  size_t outstanding() const { return deadlines_.size(); }

 private:
  struct Call {
    ServerId server;
    uint64_t batch = 0;  // 0: not sent yet
    int64_t deadline_ns = 0;
    Done done;
    bool changes = false;  // a replica, so it needs the disk
    uint64_t synced_chunk = 0;  // 0: neither a sync nor a fork
    bool fork = false;
  };
  struct Waiting {
    uint64_t call;
    proto::ChunkCommand command;
  };
  struct PerServer {
    std::deque<Waiting> waiting;
    std::map<uint64_t, std::vector<uint64_t>> batches;  // number -> calls, in order
    std::set<uint64_t> overdue;                         // of these batches
    size_t outstanding = 0;
    uint64_t fork_advances = 0;
    std::map<std::string, proto::ChunkClasses> classes;
  };

  void SendBatch(ServerId server, PerServer& state, std::vector<Waiting>* commands);
  void Finish(uint64_t call, const CommandOutcome& outcome);

  const Options options_;
  const SendMessage send_;
  uint64_t next_call_ = 1;
  uint64_t next_batch_ = 1;
  std::unordered_map<uint64_t, Call> calls_;
  std::map<std::pair<int64_t, uint64_t>, uint64_t> deadlines_;
  std::map<ServerId, PerServer> servers_;
};

// Conversions between the wire and the pure cores.
replication::ReplicaInfo FromProto(const proto::ReplicaInfoProto& info);

}  // namespace cairn::master
