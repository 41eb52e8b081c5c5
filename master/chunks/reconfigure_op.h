// Runs the one configuration procedure (common/replication/recovery.h) for one chunk: sends what the pure
// core says, records intent and activation in the log, and waits until the activation is on disk before
// anybody may act under the new epoch.
//
// Whoever needs the outcome passes a callback; there is at most one procedure per chunk (reconfigurations.h). A
// procedure that cannot be decided waits and goes on by itself when servers come back.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/replication/recovery.h"
#include "master/chunks/reconfigurations.h"
#include "master/runtime/operation.h"
#include "master/servers/commander.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class ReconfigureOp final : public Operation {
 public:
  ReconfigureOp(Reconfigurations& owner, const Reconfigurations::Deps& deps, ReconfigureRequest request, ReconfigureDone done);
  Progress Step() override;
  std::string WaitReason() const override;
  const ReconfigureRequest& request() const { return request_; }
  // members: the new set; empty: as it was. outside: as in the request.
  void DeclareLossAccepted(std::vector<ServerId> members, std::vector<ServerId> outside);
  // It came to light that this one, too, has what came after the backup that was restored.
  void AskToo(ServerId server);
  // Everybody who can has answered the fence, and that allows no base.
  bool Undecided() const;
  // While it is undecided and has no time limit: the best copies that are left.
  replication::Copies Survivors() const;
  // Set if it has a base but no room for W copies of it: the chunk's length in its file at that base.
  std::optional<uint64_t> length_without_room() const { return activated_ ? std::nullopt : length_without_room_; }
  // Its last copy failed because some block is bad in every source.
  bool source_is_corrupt() const { return !activated_ && sync_error_ == StatusCode::kCorrupt; }
  // Its activation is on disk; it may still have copies made.
  bool decided() const { return decided_; }
  // As in Reconfigurations.
  void OnServerUp(ServerId server);
  bool YieldsToDelete();
  // Also called when it ended.
  void AddListener(ReconfigureDone done) { done_.push_back(std::move(done)); }

 private:
  bool Begin();
  // After a restore others than the members on record may have the chunk: whether these have to say so first. Then it tries again later.
  bool MustWaitForOthers(const proto::ChunkRecord& record, bool also_down);
  void Perform(replication::ReconfigureAction action);
  void Command(ServerId server, proto::ChunkCommand command, int64_t timeout_ms,
               std::function<void(replication::Reconfiguration&, const CommandOutcome&)> answer);
  void OnFenced(ServerId server, const CommandOutcome& outcome);
  void HearReadOnlyMembers();
  void OnActivate(const replication::Activate& activate);
  void TellWriter();
  Progress Finish(const Status& status);
  void ArmRetry();
  bool WaitedForAll() const;
  bool Outdated() const;
  bool ReplaceUnusable(const proto::ChunkRecord& record, std::vector<ServerId> members, const std::vector<ServerId>& failed);
  bool ReplaceFailed();
  bool MustWaitForServers(const proto::ChunkRecord& record);
  void AddEvidence(const proto::ChunkRecord& record, replication::ReconfigureInput* input);
  bool RestartsForRoom(const proto::ChunkRecord& record);
  bool OnlyHungOnesAreLeft() const;

  Reconfigurations& owner_;
  const Reconfigurations::Deps& deps_;
  ReconfigureRequest request_;
  std::vector<ReconfigureDone> done_;
  std::unique_ptr<replication::Reconfiguration> procedure_;
  std::set<ServerId> concerned_;  // by any attempt
  std::set<ServerId> corrupt_;    // began with bad blocks
  std::set<ServerId> forgetful_;  // as ActivateConfigurationCmd.forgetful; of all attempts, since one may have given them a copy
  std::map<ServerId, replication::ReplicaInfo> read_only_;  // answers that this attempt has not needed yet
  std::pair<Stamp, uint64_t> allocated_;  // the bytes without holes of a member that began there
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
