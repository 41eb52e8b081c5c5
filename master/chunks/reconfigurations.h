// The configuration procedures under way (reconfigure_op.h), at most one per chunk.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/replication/recovery.h"
#include "master/runtime/inode_queue.h"
#include "master/servers/commander.h"

namespace cairn::master {

class ChunkEvidence;
class ChunkHistory;
class CommitPipeline;
class Deletes;
class EventLog;
class ForgottenWrites;
class IdAllocator;
class LeaseBroker;
class LeaseTable;
class MemberChooser;
class MetaReader;
class RoundClock;
class Scheduler;
class ServerRegistry;
class SessionSender;
class Timers;
struct CoreOptions;

struct ReconfigureRequest {
  ChunkId chunk;
  replication::ReconfigurePurpose purpose = replication::ReconfigurePurpose::kVanishedWriter;
  std::vector<ServerId> members;  // empty: those of the present configuration
  std::vector<ServerId> outside;  // no members, but they have newer copies (replication::ReconfigureInput)
  uint32_t write_quorum = 0;      // 0: as now
  uint32_t min_carriers = 0;
  // For a live writer: after this time, or once no more replicas can answer, W replicas suffice instead of
  // min_carriers.
  int64_t wait_for_all_until_ns = 0;
  bool accept_loss = false;
  bool disks_full =
      false;           // members refused data for lack of space (replication::ReconfigureInput::lowest_base)
  std::string reason;  // for people: in the record, log and history
  int64_t give_up_ns = 0;  // 0: never; otherwise the time after which it fails with its wait reason
};

// ok: the chunk is activated (or was dropped as never begun) and that is on disk.
using ReconfigureDone = std::function<void(const Status&)>;

class ReconfigureOp;

class Reconfigurations {
 public:
  // Calls to the repair loop and the replica audit, which lie above this folder. Each stands for the method
  // of that name in RepairManager or ReplicaAudit.
  struct RepairHooks {
    std::function<bool()> settled;
    std::function<void(ChunkId)> look;
    std::function<void(ChunkId, ServerId, const CommandOutcome&)> count_transfer;
  };
  struct AuditHooks {
    std::function<void(ChunkId, Stamp, ServerId)> add_carrier;
    std::function<void(ChunkId, ServerId)> clear;
    std::function<void(ChunkId, ServerId)> query;
    std::function<void(ChunkId, ServerId)> look_for_bytes;
    std::function<void(ChunkId, ServerId)> look_for_surplus;
  };
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    EventLog& events;
    const ServerRegistry& servers;
    Commander& commander;
    LeaseTable& leases;
    SessionSender& to_sessions;
    LeaseBroker& broker;
    ChunkHistory& history;
    ChunkEvidence& evidence;
    MemberChooser& chooser;
    ForgottenWrites& forgotten;
    Deletes& deletes;
    RepairHooks repair;
    AuditHooks audit;
  };

  explicit Reconfigurations(Deps deps) : deps_(std::move(deps)) {}

  // Starts a procedure. Precondition: none runs for this chunk.
  OperationId Start(ReconfigureRequest request, ReconfigureDone done);
  // The procedure that decides about the chunk, nullptr when there is none: nothing else may be done with it
  // meanwhile.
  ReconfigureOp* Running(ChunkId chunk);
  // Also true while a procedure that has decided is still copying. New work may overtake those copies, so
  // only background work such as repair waits.
  bool AtWork(ChunkId chunk) const { return running_.contains(chunk); }
  // A server is up again (all of its commands had failed).
  void OnServerUp(ServerId server);
  // Whether a delete of the chunk may start now. A procedure that is stuck drops its attempt for that, and
  // begins anew if the delete fails.
  bool YieldsToDelete(ChunkId chunk);
  size_t size() const { return running_.size(); }
  // Files with a configuration that is activated but not durable yet, and its log index.
  const std::unordered_map<InodeId, uint64_t>& activations() const { return activations_; }
  // Adds the file to those, for another change that must be durable before a chunk of it is opened.
  void HoldWriters(InodeId inode, uint64_t log_index);

  // Called by a procedure, which is woken when its activation is durable.
  void OnActivated(InodeId inode, uint64_t log_index, OperationId procedure);
  void OnFinished(ChunkId chunk, OperationId procedure);

 private:
  const Deps deps_;
  std::unordered_map<ChunkId, OperationId> running_;
  std::unordered_map<InodeId, uint64_t> activations_;
};

}  // namespace cairn::master
