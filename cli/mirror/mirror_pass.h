// Brings a mirror's target up to date once. All state is at the two masters, so a pass may die at any step:
//
//   claim the target -> finish a half-received snapshot -> take a snapshot -> send it -> remove old ones
//
// Thread-safety: one thread, whose InterruptScope ends the work.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "cli/mirror/mirror_pair.h"
#include "client/snapshots/sender.h"

namespace cairn::cli {

struct MirrorOptions {
  uint32_t every_seconds = 0;     // 0: once
  uint64_t bytes_per_second = 0;  // 0: no limit
  uint32_t keep = 0;              // 0: as many as the target has
  bool force = false;
  bool quiet = false;
};

struct MirrorOutcome {
  std::string snapshot;  // the newest at the target
  bool changed = false;
  bool resumed = false;
  client::StreamTotals totals;
};

class MirrorPass {
 public:
  MirrorPass(const Context& context, const MirrorPair& pair, const MirrorOptions& options)
      : context_(context), pair_(pair), source_(pair.source()), target_(pair.target()), options_(options) {}

  // The pair is connected.
  Result<MirrorOutcome> Run();
  // Tells whichever masters answer soon that the pass has ended. The pair need not be connected.
  void ReportEnd(const Status& failure) const;

 private:
  Result<proto::MirrorResult> Claim();
  Status Survey();
  Status ChooseBase();
  Status CheckTargetIsNotAhead() const;
  Status FinishEarlierPass(const std::string& receiving_guid);
  // After Send has failed: whether a new snapshot may get further.
  bool IsDeadEnd(const proto::SnapshotRecord& snapshot) const;
  Result<proto::SnapshotRecord> TakeSnapshot() const;
  Result<bool> NeedsSending(const proto::SnapshotRecord& snapshot) const;
  Status Send(const proto::SnapshotRecord& snapshot);
  Status ExplainFailedSend(const Status& failure) const;
  int64_t CountToKeep() const;
  Status Prune() const;
  Status Report(proto::MirrorLink link) const;
  Status ReportSynced(const proto::Time& time) const;

  proto::MirrorLink LinkAt(const MirrorEnd& end) const;
  proto::SnapshotRecord NewSnapshot() const;
  client::SendPlan PlanFor(const proto::SnapshotRecord& snapshot) const;
  bool IsOwn(const proto::SnapshotRecord& snapshot) const;

  const Context& context_;
  const MirrorPair& pair_;
  const MirrorEnd& source_;
  const MirrorEnd& target_;
  const MirrorOptions options_;
  int64_t keep_ = 0;

  // As of the last Survey.
  SnapshotInfos at_source_;
  SnapshotInfos at_target_;
  std::optional<CommonSnapshot> base_;
  std::vector<proto::FileRange> resend_;  // where the target's copy of the base was altered

  MirrorOutcome outcome_;
  // Why the last transfer failed, if it was for what the snapshot contains.
  bool unsendable_ = false;
  std::string unreadable_key_;
};

}  // namespace cairn::cli
