#include "master/snapshots/staging_ops.h"

#include <algorithm>

#include "common/escape.h"
#include "master/log/commit_pipeline.h"
#include "master/log/space_guard.h"
#include "master/recovery/restore_report.h"
#include "master/requests/read_only_rules.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/session_registry.h"
#include "master/snapshots/snapshot_taker.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/live_changes.h"
#include "master/state/streams/mirrors.h"
#include "master/state/streams/staging_checks.h"

namespace cairn::master {
namespace {

using proto::StagingRecord;

constexpr size_t kStagingTokenBytes = 16;
constexpr size_t kMaxCheckpointBytes = 4096;
constexpr int kMaxInodesPerStage = 256;
constexpr int kFormerGuidsTried = 16;
constexpr int kPagesCheckedAtBegin = 4;

Status BadStagingToken() { return {StatusCode::kInvalidArgument, "the request needs a token of 16 bytes"}; }

std::optional<proto::SnapshotRecord> ReadyWithGuid(const MetaReader& meta, uint64_t volume,
                                                   const std::string& guid) {
  for (const proto::SnapshotRecord& snapshot : SnapshotsOf(meta, volume)) {
    if (snapshot.guid() == guid && snapshot.state() == proto::SNAPSHOT_READY) return snapshot;
  }
  return std::nullopt;
}

Status CheckNoMirrorFeeds(const MetaReader& meta, uint64_t volume) {
  const proto::MirrorRecord mirrors = LoadMirrors(meta, volume);
  for (const proto::MirrorRecord::End& end : mirrors.ends()) {
    if (!end.link().incoming()) continue;
    return {StatusCode::kFailedPrecondition,
            "it mirrors " + EscapeLine(end.link().peer()) +
                "; to overwrite it, first run `cairn mirror promote` or `cairn mirror forget`"};
  }
  return Status::Ok();
}

Status CheckIntactSinceBackup(const SnapshotDeps& deps, uint64_t snapshot) {
  const RestoreReport report(&deps.pipeline, /*listed=*/nullptr);
  for (const InodeId page : PagesOf(deps.meta, snapshot)) {
    const auto files = report.List(InodeId(page.value() - 1)).files;
    if (files.empty() || PageOf(files.front().first) != page) continue;
    return {StatusCode::kFailedPrecondition,
            "the metadata restore left files of this snapshot changed or gone; see `cairn master changes`, "
            "and dismiss that list to restore it anyway"};
  }
  return Status::Ok();
}

// Refuses while another session is receiving into the volume.
Status CheckStagingIdle(const SnapshotDeps& deps, const StagingCaller& caller, const StagingRecord& present) {
  const Session* receiver = deps.sessions.Find(SessionId(present.session()));
  if (present.phase() != StagingRecord::RECEIVING || receiver == nullptr || receiver->id == caller.session ||
      receiver->channel == nullptr || receiver->courtesy)
    return Status::Ok();
  return {StatusCode::kBusy, "session " + ToString(receiver->id) + " (" + EscapeLine(receiver->client_name) +
                                 ") is receiving snapshot '" + EncodeName(present.received().name()) +
                                 "' into " + VolumePathOf(deps.meta, caller.volume) +
                                 ": wait for it, or stop it"};
}

Result<TakeProgress> AwaitStagingTurn(const SnapshotDeps& deps, StagingDriver& driver,
                                      const StagingCaller& caller, const StagingRecord& present) {
  CAIRN_RETURN_IF_ERROR(CheckStagingIdle(deps, caller, present));
  if (present.phase() == StagingRecord::RECEIVING)
    driver.End(present, {StatusCode::kFailedPrecondition, "the transfer was discarded by " + caller.actor});
  return TakeProgress{.text = "an earlier restore or receive is " + driver.Describe(present)};
}

StagingRecord OwnedBy(const MetaReader& meta, const StagingCaller& caller, const std::string& token,
                      StagingRecord staging) {
  staging.set_volume(caller.volume);
  staging.set_token(token);
  *staging.mutable_succeeded() = LoadStaging(meta, caller.volume).succeeded();
  staging.set_session(caller.session.value());
  staging.set_actor(caller.actor);
  return staging;
}

}  // namespace

Result<TakeProgress> RestoreSnapshot(const SnapshotDeps& deps, StagingDriver& driver,
                                     const StagingCaller& caller,
                                     const proto::RestoreSnapshotRequest& restore) {
  if (restore.token().size() != kStagingTokenBytes) return BadStagingToken();
  const StagingRecord present = LoadStaging(deps.meta, caller.volume);
  if (present.token() == restore.token()) {
    if (present.phase() != StagingRecord::DONE) return TakeProgress{.text = driver.Describe(present)};
    CAIRN_RETURN_IF_ERROR(OutcomeOf(present));
    return TakeProgress{.done = true};
  }
  if (std::ranges::contains(present.succeeded(), restore.token())) return TakeProgress{.done = true};
  CAIRN_RETURN_IF_ERROR(CheckInodeWritable(deps.meta, RootOfVolume(caller.volume).value()));
  const auto snapshot = SnapshotById(deps.meta, caller.volume, restore.id());
  if (!snapshot || snapshot->state() != proto::SNAPSHOT_READY)
    return Status(StatusCode::kNotFound, "the volume has no such snapshot; see `cairn snapshot list`");
  CAIRN_RETURN_IF_ERROR(CheckIntactSinceBackup(deps, snapshot->id()));
  CAIRN_RETURN_IF_ERROR(deps.space.MutationsAllowed());
  if (present.phase() != StagingRecord::DONE) return AwaitStagingTurn(deps, driver, caller, present);

  StagingRecord staging;
  staging.set_phase(StagingRecord::CLOSING);
  staging.set_base(snapshot->id());
  staging.set_base_name(snapshot->name());
  staging.set_force(true);
  driver.Store(OwnedBy(deps.meta, caller, restore.token(), std::move(staging)));
  return TakeProgress{.text = "starting"};
}

Progress StagingOp::AwaitTurn(const StagingRecord& present) {
  const auto turn = AwaitStagingTurn(deps_, driver_, caller(), present);
  return turn.ok() ? Unfinished(turn->text) : Fail(turn.status());
}

Progress StagingOp::AwaitOutcome(const StagingRecord& staging) {
  if (staging.phase() != StagingRecord::DONE) return Unfinished(driver_.Describe(staging));
  const Status outcome = OutcomeOf(staging);
  return outcome.ok() ? AnswerWhenDurable() : Fail(outcome);
}

void StagingOp::StoreAsOwn(StagingRecord staging, const std::string& token) {
  driver_.Store(OwnedBy(deps_.meta, caller(), token, std::move(staging)));
}

Progress RestoreSnapshotOp::Run() {
  const auto progress = RestoreSnapshot(deps_, driver_, caller(), call_.restore());
  if (!progress.ok()) return Fail(progress.status());
  return progress->done ? AnswerWhenDurable() : Unfinished(progress->text);
}

Progress ReceiveSnapshotOp::Run() {
  const proto::ReceiveRequest& receive = call_.receive();
  StagingRecord staging = LoadStaging(deps_.meta, volume());
  if (receive.abort()) return Abort(staging);
  if (receive.token().size() != kStagingTokenBytes) return Fail(BadStagingToken());
  if (receive.has_begin()) return Begin(std::move(staging));
  if (staging.token() != receive.token()) {
    if (receive.commit() && std::ranges::contains(staging.succeeded(), receive.token()))
      return AnswerWhenDurable();
    return Fail({StatusCode::kFailedPrecondition,
                 "another restore or receive has taken over the volume: receive the stream again"});
  }
  if (staging.phase() != StagingRecord::RECEIVING) {
    if (receive.commit() || !OutcomeOf(staging).ok()) return AwaitOutcome(staging);
    return Fail({StatusCode::kFailedPrecondition, "the stream is committed already"});
  }
  if (const Status room = deps_.space.MutationsAllowed(); !room.ok()) return Fail(room);
  if (receive.commit()) {
    EnterPhase(&staging, StagingRecord::CLOSING);
    StoreAsOwn(staging, receive.token());
    return AwaitOutcome(staging);
  }
  if (const Status fits = CheckReceivedSoFar(deps_.meta, InodeId(call_.root()), staging); !fits.ok())
    return Fail(fits);
  if (receive.has_stage()) return Stage(staging);
  if (!receive.has_checkpoint())
    return Fail({StatusCode::kNotSupported, "this master does not know that step of a receive"});
  if (receive.checkpoint().size() > kMaxCheckpointBytes)
    return Fail({StatusCode::kInvalidArgument, "a checkpoint has at most 4096 bytes"});
  staging.set_checkpoint(receive.checkpoint());
  StoreAsOwn(std::move(staging), receive.token());
  return AnswerWhenDurable();
}

Progress ReceiveSnapshotOp::Begin(StagingRecord present) {
  const proto::ReceiveBegin& begin = call_.receive().begin();
  if (begin.mirror() && LoadMirrors(deps_.meta, volume()).promoted())
    return Fail({StatusCode::kFailedPrecondition, VolumePathOf(deps_.meta, volume()) + " was promoted"});
  if (present.phase() > StagingRecord::RECEIVING) return AwaitTurn(present);
  if (ReadyWithGuid(deps_.meta, volume(), begin.guid())) {
    reply_.mutable_receive()->set_have_snapshot(true);
    return AnswerWhenDurable(reply_);
  }
  if (const Status idle = CheckStagingIdle(deps_, caller(), present); !idle.ok()) return Fail(idle);
  Result<StagingRecord> staging = NewStaging();
  if (!staging.ok()) return Fail(staging.status());
  const Result<bool> room = meter_.HasRoom(volume(), begin.guid(), asker());
  if (!room.ok()) return Fail(room.status());
  if (!*room) return Unfinished("counting the space of the snapshots");
  if (begin.check_only()) return Answer(reply_);
  if (present.phase() == StagingRecord::RECEIVING) {
    const bool same_stream = present.received().guid() == begin.guid() && present.base() == staging->base();
    const bool continues =
        (begin.resume() && present.resumable()) || present.token() == call_.receive().token();
    if (!same_stream || !continues) return AwaitTurn(present);
    present.set_force(begin.force());
    *staging = std::move(present);
  }
  reply_.mutable_receive()->set_checkpoint(staging->checkpoint());
  StoreAsOwn(*std::move(staging), call_.receive().token());
  return AnswerWhenDurable(reply_);
}

Result<StagingRecord> ReceiveSnapshotOp::NewStaging() const {
  const proto::ReceiveBegin& begin = call_.receive().begin();
  CAIRN_RETURN_IF_ERROR(deps_.space.MutationsAllowed());
  if (begin.force() && !begin.mirror()) CAIRN_RETURN_IF_ERROR(CheckNoMirrorFeeds(deps_.meta, volume()));
  if (begin.created().nanos() >= kNanosPerSecond || begin.created().seconds() < 0 ||
      begin.created().seconds() >= INT64_MAX / kNanosPerSecond)
    return Status(StatusCode::kInvalidArgument, "the stream's snapshot has an invalid time");
  StagingRecord staging;
  staging.set_volume(volume());
  staging.set_phase(StagingRecord::RECEIVING);
  staging.set_force(begin.force());
  staging.set_resumable(begin.resume());
  proto::SnapshotRecord* snapshot = staging.mutable_received();
  snapshot->set_volume(volume());
  snapshot->set_name(begin.name());
  snapshot->set_guid(begin.guid());
  *snapshot->mutable_created() = begin.created();
  snapshot->set_received(true);
  if (!begin.base_guid().empty()) {
    auto base = ReadyWithGuid(deps_.meta, volume(), begin.base_guid());
    for (int i = 0; !base && i < std::min(begin.former_base_guids_size(), kFormerGuidsTried); ++i)
      base = ReadyWithGuid(deps_.meta, volume(), begin.former_base_guids(i));
    if (!base) {
      const bool differs = SnapshotByName(deps_.meta, volume(), begin.base_name()).has_value();
      return Status(StatusCode::kFailedPrecondition,
                    "the stream builds on the sender's snapshot '" +
                        EncodeName(begin.base_name().substr(0, kMaxNameBytes)) + "', which " +
                        VolumePathOf(deps_.meta, volume()) + " does not have: " +
                        (differs ? "its snapshot of that name is another one, or a loss has altered it; send "
                                   "from an earlier snapshot, or in full"
                                 : "receive that one first"));
    }
    staging.set_base(base->id());
    staging.set_base_name(base->name());
  }
  CAIRN_RETURN_IF_ERROR(driver_.taker().Check(*snapshot));
  CAIRN_RETURN_IF_ERROR(CheckUnchanged(staging));
  return staging;
}

// Only saves a useless transfer. The commit looks at everything.
Status ReceiveSnapshotOp::CheckUnchanged(StagingRecord staging) const {
  for (int page = 0; page < kPagesCheckedAtBegin && !staging.force(); ++page) {
    CAIRN_ASSIGN_OR_RETURN(const LiveChanges changes, NextLiveChanges(deps_.meta, &staging));
    if (changes.end) break;
  }
  return Status::Ok();
}

Progress ReceiveSnapshotOp::Stage(const StagingRecord& staging) {
  const auto& inodes = call_.receive().stage().inodes();
  if (inodes.size() > kMaxInodesPerStage)
    return Fail({StatusCode::kInvalidArgument, "one request stages at most 256 inodes"});
  const int64_t end_ns = deps_.time.clock().NowNanos() + kStagingSliceNanos;
  const WantedTree tree(deps_.meta, staging);
  proto::ReceiveResult* result = reply_.mutable_receive();
  while (result->content_size() < inodes.size()) {
    const proto::ReceiveInode& next = inodes[result->content_size()];
    proto::StagingCmd step;
    step.set_volume(volume());
    *step.mutable_image() = next.image();
    step.set_with_content(next.with_content());
    if (const Status status = driver_.Apply(step, request_.credentials()); !status.ok()) return Fail(status);
    const proto::StagedInode staged = LoadStagedInode(deps_.meta, volume(), tree.Resolve(next.image().key()))
                                          .value_or(proto::StagedInode());
    if (staged.clone_cursor().empty()) result->add_content(staged.content());
    const int64_t now_ns = deps_.time.clock().NowNanos();
    if (now_ns < end_ns) continue;
    if (!staged.clone_cursor().empty()) return Unfinished("cloning a large file");
    deps_.scheduler.WakeAt(now_ns + kStagingPauseNanos, id);
    return Progress::kWaiting;
  }
  return AnswerWhenDurable(reply_);
}

Progress ReceiveSnapshotOp::Abort(const StagingRecord& staging) {
  const std::string& token = call_.receive().token();
  if ((!token.empty() && token != staging.token()) || staging.phase() == StagingRecord::DONE ||
      !staging.has_received())
    return AnswerWhenDurable();
  if (const Status idle = CheckStagingIdle(deps_, caller(), staging); token.empty() && !idle.ok())
    return Fail(idle);
  if (staging.phase() <= StagingRecord::CHECKING)
    driver_.End(staging, {StatusCode::kFailedPrecondition, "the transfer was aborted by " + Actor()});
  return Unfinished(driver_.Describe(staging));
}

}  // namespace cairn::master
