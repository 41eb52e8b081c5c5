// Runs the one configuration procedure (common/replication/recovery.h) for one chunk: sends what the pure
// core says, records intent and activation in the log, and waits until the activation is on disk before
// anybody may act under the new epoch.
//
// Whoever needs the outcome passes a callback; there is at most one procedure per chunk (Running says so). A
// procedure that cannot be decided waits and goes on by itself when servers come back.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/replication/recovery.h"
#include "master/cluster/commander.h"
#include "master/core/operation.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

struct ReconfigureRequest {
  ChunkId chunk;
  replication::ReconfigurePurpose purpose = replication::ReconfigurePurpose::kVanishedWriter;
  std::vector<ServerId> members;  // empty: those of the present configuration
  std::vector<ServerId> outside;  // no members, but they have newer copies (replication::ReconfigureInput)
  uint32_t write_quorum = 0;      // 0: as now
  uint32_t min_carriers = 0;
  // With min_carriers under a live writer: from then on, or when nothing more can come, W members are enough.
  int64_t wait_for_all_until_ns = 0;
  bool accept_loss = false;
  bool disks_full = false;  // members refused data for lack of space (replication::ReconfigureInput::lowest_base)
  std::string reason;      // for people: in the record, log and history
  int64_t give_up_ns = 0;  // 0: never; otherwise the time after which it fails with its wait reason
};

// ok: the chunk is activated (or was dropped as never begun) and that is on disk.
using ReconfigureDone = std::function<void(const Status&)>;

class ReconfigureOp final : public Operation {
 public:
  // Starts it. Precondition: none runs for this chunk.
  static OperationId Start(Core& core, ReconfigureRequest request, ReconfigureDone done);
  // The procedure that decides about the chunk, nullptr when there is none: nothing else may be done with it meanwhile.
  static ReconfigureOp* Running(Core& core, ChunkId chunk);
  // Also while the last one, decided, still has copies made. Whatever begins now overtakes these, so only repairs and the like stay away.
  static bool AtWork(const Core& core, ChunkId chunk);
  // A server is up again (all of its commands had failed).
  static void OnServerUp(Core& core, ServerId server);

  ReconfigureOp(Core& core, ReconfigureRequest request, ReconfigureDone done);
  Progress Step(Core& core) override;
  std::string WaitReason() const override;
  const ReconfigureRequest& request() const { return request_; }
  // members: the new set; empty: as it was. outside: as in the request.
  void DeclareLossAccepted(Core& core, std::vector<ServerId> members, std::vector<ServerId> outside);
  // It came to light that this one, too, has what came after the backup that was restored.
  void AskToo(Core& core, ServerId server);
  // Everybody who can has answered the fence, and that allows no base.
  bool Undecided() const;
  // While it is undecided and has no time limit: the best copies that are left.
  replication::Copies Survivors() const;
  // Set if it has a base but no room for W copies of it: the chunk's length in its file at that base.
  std::optional<uint64_t> length_without_room() const { return activated_ ? std::nullopt : length_without_room_; }
  // Its last copy failed because some block is bad in every source.
  bool source_is_corrupt() const { return !activated_ && sync_error_ == StatusCode::kCorrupt; }
  // Whether a delete of the chunk may start now. A procedure that is stuck drops its attempt for that, and begins anew if the delete fails.
  static bool YieldsToDelete(Core& core, ChunkId chunk);
  // Also called when it ended.
  void AddListener(ReconfigureDone done) { done_.push_back(std::move(done)); }

 private:
  bool Begin(Core& core);
  // After a restore others than the members on record may have the chunk: whether these have to say so first. Then it tries again later.
  bool MustWaitForOthers(Core& core, const proto::ChunkRecord& record, bool also_down);
  void Perform(Core& core, replication::ReconfigureAction action);
  void Command(Core& core, ServerId server, proto::ChunkCommand command, int64_t timeout_ms,
               std::function<void(replication::Reconfiguration&, const CommandOutcome&)> answer);
  void OnActivate(Core& core, const replication::Activate& activate);
  void TellWriter(Core& core);
  Progress Finish(Core& core, const Status& status);
  void ArmRetry(Core& core);
  bool WaitedForAll(Core& core) const;
  bool Outdated(Core& core) const;
  bool ReplaceUnusable(Core& core, const proto::ChunkRecord& record, std::vector<ServerId> members, const std::vector<ServerId>& failed);
  bool ReplaceFailed(Core& core);
  bool MustWaitForServers(Core& core, const proto::ChunkRecord& record);
  void AddEvidence(Core& core, const proto::ChunkRecord& record, replication::ReconfigureInput* input);
  bool RestartsForRoom(Core& core, const proto::ChunkRecord& record);
  bool OnlyHungOnesAreLeft(Core& core) const;

  ReconfigureRequest request_;
  std::vector<ReconfigureDone> done_;
  std::unique_ptr<replication::Reconfiguration> procedure_;
  std::set<ServerId> concerned_;  // by any attempt
  std::set<ServerId> corrupt_;    // began with bad blocks
  std::optional<std::vector<ServerId>> given_up_;  // down when the loss was accepted
  std::optional<uint64_t> length_without_room_;
  StatusCode sync_error_ = StatusCode::kOk;  // of the last sync that failed in this attempt
  Stamp last_seal_;                          // an earlier attempt knew this seal to be the last
  int64_t started_ns_ = 0;
  bool activated_ = false;  // logged; waits for the disk
  bool decided_ = false;    // and is on it
  bool dropped_ = false;
  bool all_asked_ = false;  // every fence of this attempt was answered or failed at least once
  bool retry_armed_ = false;
  bool reported_damaged_ = false;
  std::string others_;  // why it waits for them
  uint32_t attempts_ = 0;
  uint64_t final_index_ = 0;  // log index of the outcome
};

}  // namespace cairn::master
