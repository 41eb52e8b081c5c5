#include "cli/mirror/mirror_pass.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <functional>

#include "cli/copy/progress.h"
#include "cli/copy/throttle.h"
#include "cli/snapshots/snapshot_volume.h"
#include "client/snapshots/receiver.h"
#include "common/periodic_threads.h"

namespace cairn::cli {
namespace {

using proto::MirrorRequest;

constexpr int64_t kMirrorReportNanos = 2 * kNanosPerSecond;
constexpr std::chrono::seconds kMirrorReportPatience{3};
constexpr int64_t kLeastKeptByDefault = 2;

// Passes records on, and counts them.
class ReportingSink final : public client::StreamSink {
 public:
  ReportingSink(client::StreamSink& next, Progress& progress) : next_(next), progress_(progress) {}

  Status Inode(const proto::InodeImage& image, bool with_content) override {
    progress_.AddFile();
    return next_.Inode(image, with_content);
  }
  Status Data(uint64_t offset, std::string_view bytes) override {
    progress_.AddBytes(bytes.size());
    return next_.Data(offset, bytes);
  }
  Status Hole(uint64_t offset, uint64_t length) override { return next_.Hole(offset, length); }
  Status Reached(const std::string& position) override { return next_.Reached(position); }

 private:
  client::StreamSink& next_;
  Progress& progress_;
};

}  // namespace

Result<MirrorOutcome> MirrorPass::Run() {
  CAIRN_ASSIGN_OR_RETURN(const proto::MirrorResult target, Claim());
  CAIRN_RETURN_IF_ERROR(Survey());
  CAIRN_RETURN_IF_ERROR(CheckTargetIsNotAhead());
  keep_ = CountToKeep();
  CAIRN_RETURN_IF_ERROR(FinishEarlierPass(target.receiving_guid()));
  // Only a snapshot shows what clients still buffer, so one is taken even if nothing seems to have changed.
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotRecord snapshot, TakeSnapshot());
  CAIRN_ASSIGN_OR_RETURN(const bool needed, NeedsSending(snapshot));
  if (needed) {
    CAIRN_RETURN_IF_ERROR(Send(snapshot));
  } else {
    CAIRN_RETURN_IF_ERROR(ReportSynced(snapshot.created()));
  }
  CAIRN_RETURN_IF_ERROR(Survey());
  CAIRN_RETURN_IF_ERROR(Prune());
  return outcome_;
}

// All checks come first: a refused target stays writable, and neither end records a mirror.
Result<proto::MirrorResult> MirrorPass::Claim() {
  CAIRN_ASSIGN_OR_RETURN(const proto::MirrorResult before,
                         target_.Ask(MirrorRequest::CHECK_TARGET, LinkAt(target_)));
  if (std::ranges::none_of(before.volume().mirrors(), &proto::MirrorLink::incoming)) {
    // A source that this target feeds refuses to open. That must come before any advice to use --force.
    CAIRN_ASSIGN_OR_RETURN(const proto::MirrorResult source, source_.Ask(MirrorRequest::GET));
    for (const proto::MirrorLink& link : source.volume().mirrors()) {
      if (link.incoming() && link.id() == pair_.id())
        CAIRN_RETURN_IF_ERROR(source_.Ask(MirrorRequest::OPEN_SOURCE, LinkAt(source_)).status());
    }
    CAIRN_RETURN_IF_ERROR(Survey());
    client::SnapshotReceiver receiver(target_.session, {.force = options_.force});
    const Status fits = receiver.Check(client::HeaderOf(PlanFor(NewSnapshot()))).status();
    if (!fits.ok()) return fits.WithContext(target_.name);
    NoteVolumesLeftOut(context_, source_.location, source_.session.root);
  }
  CAIRN_RETURN_IF_ERROR(source_.Ask(MirrorRequest::OPEN_SOURCE, LinkAt(source_)).status());
  return target_.Ask(MirrorRequest::OPEN_TARGET, LinkAt(target_));
}

Status MirrorPass::Survey() {
  CAIRN_ASSIGN_OR_RETURN(at_source_, source_.List());
  CAIRN_ASSIGN_OR_RETURN(at_target_, target_.List());
  CAIRN_RETURN_IF_ERROR(ChooseBase());
  if (base_) outcome_.snapshot = base_->at_source.record().name();
  return Status::Ok();
}

Status MirrorPass::ChooseBase() {
  base_ = NewestCommon(at_source_, at_target_);
  resend_.clear();
  const auto altered = NewestOnceCommon(at_source_, at_target_);
  if (!altered || altered->identical()) return Status::Ok();
  if (!options_.force && !HasOrHadGuid(altered->at_target, altered->at_source.record().guid())) {
    if (!IsOwn(altered->at_target.record()) || !altered->at_target.record().received()) return Status::Ok();
    return {
        StatusCode::kFailedPrecondition,
        "the source no longer has " + altered->at_source.record().name() +
            " as it was sent: a loss or a metadata restore has altered it (see `cairn events`). Copy back "
            "what only the target has; then --force overwrites the altered files there"};
  }
  if (!HasOrHadGuid(altered->at_source, altered->at_target.record().guid())) {
    CAIRN_ASSIGN_OR_RETURN(auto ranges, target_.AlteredRanges(altered->at_target.record().id()));
    // An older master at the source would ignore the ranges.
    CAIRN_ASSIGN_OR_RETURN(const auto at_source, source_.AlteredRanges(altered->at_source.record().id()));
    if (!ranges || !at_source) return Status::Ok();
    resend_ = *std::move(ranges);
  }
  base_ = altered;
  return Status::Ok();
}

// The target would refuse too, but blame its own files and advise --force.
Status MirrorPass::CheckTargetIsNotAhead() const {
  const uint64_t base = base_ ? base_->at_target.record().id() : 0;
  const auto lost = std::find_if(at_target_.rbegin(), at_target_.rend(), [&](const auto& snapshot) {
    return IsOwn(snapshot.record()) && snapshot.record().received() && snapshot.record().id() > base;
  });
  if (options_.force || lost == at_target_.rend()) return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          "the source no longer has " + lost->record().name() +
              ", which it sent last. After a metadata restore the target may have the only newer data: "
              "consider failing back. If the snapshot was just removed, --force overwrites the target"};
}

Status MirrorPass::FinishEarlierPass(const std::string& receiving_guid) {
  const auto begun = std::ranges::find_if(at_source_, [&](const proto::SnapshotInfo& snapshot) {
    return snapshot.record().guid() == receiving_guid && IsOwn(snapshot.record());
  });
  if (begun != at_source_.end()) {
    // The next transfer discards what has arrived of this one.
    if (Status sent = Send(begun->record()); !sent.ok() && !IsDeadEnd(begun->record())) return sent;
    CAIRN_RETURN_IF_ERROR(Survey());
  }
  return Prune();  // or passes that keep failing would pile up snapshots
}

bool MirrorPass::IsDeadEnd(const proto::SnapshotRecord& snapshot) const {
  if (Interrupted()) return false;
  if (unreadable_key_.empty()) return unsendable_;
  // Its servers may come back, so what was sent is kept for as long as the volume has that file.
  proto::SnapshotRequest request;
  request.mutable_changes()->set_from(snapshot.id());
  request.mutable_changes()->set_paths(true);
  for (;;) {
    const auto reply = source_.Complete(request);
    if (!reply.ok()) return false;
    for (const proto::InodeChange& change : reply->changes().changes()) {
      if (change.image().key() == unreadable_key_)
        return change.image().removed() || change.content_changed();
    }
    if (reply->changes().end()) return false;
    request.mutable_changes()->set_cursor(reply->changes().cursor());
  }
}

Result<proto::SnapshotRecord> MirrorPass::TakeSnapshot() const {
  const proto::SnapshotRecord wanted = NewSnapshot();
  proto::SnapshotRequest request;
  request.mutable_create()->set_name(wanted.name());
  request.mutable_create()->set_guid(wanted.guid());
  CAIRN_RETURN_IF_ERROR(source_.Complete(request).status());
  CAIRN_ASSIGN_OR_RETURN(const SnapshotInfos snapshots, source_.List());
  for (const proto::SnapshotInfo& snapshot : snapshots) {
    if (snapshot.record().guid() == wanted.guid()) return snapshot.record();
  }
  return Status(StatusCode::kStaleHandle, "snapshot " + wanted.name() + " was removed before it was sent");
}

Result<bool> MirrorPass::NeedsSending(const proto::SnapshotRecord& snapshot) const {
  // A snapshot that this mirror did not take may be removed at any time, so it is not a safe base.
  if (!base_ || !IsOwn(base_->at_source.record()) || !base_->identical()) return true;
  CAIRN_ASSIGN_OR_RETURN(const bool changed, source_.Changed(base_->at_source.record().id(), snapshot.id()));
  if (changed) return true;
  return target_.Changed(base_->at_target.record().id(), 0);
}

Status MirrorPass::Send(const proto::SnapshotRecord& snapshot) {
  Throttle throttle(options_.bytes_per_second);
  client::ReceiveOptions receiving{.force = options_.force, .resume = true, .mirror = true};
  if (options_.bytes_per_second != 0)
    receiving.batch_bytes = std::min(receiving.batch_bytes, options_.bytes_per_second);
  receiving.pace = [&throttle](uint64_t bytes) { throttle.Wait(bytes); };
  client::SnapshotReceiver receiver(target_.session, receiving);
  const client::SendPlan plan = PlanFor(snapshot);
  const Result<proto::ReceiveResult> begun = receiver.Begin(client::HeaderOf(plan));
  if (!begun.ok()) return begun.status().WithContext(target_.name);
  if (begun->have_snapshot()) return Status::Ok();

  Progress progress(context_, options_.quiet, "sent");
  progress.ExpectedIsUnknown();
  ReportingSink sink(receiver, progress);
  PeriodicThreads reporter;  // one write over a slow link may block this thread for minutes
  reporter.Start([&] {
    const client::InterruptScope scope([&] { return reporter.stopping(); });
    while (reporter.Sleep(kMirrorReportNanos)) {
      proto::MirrorLink link;
      link.set_sending(true);
      link.set_sent_bytes(progress.bytes());
      (void)Report(link);  // the transfer notices an outage itself
    }
  });
  Status status = client::SendSnapshot(source_.session, plan, begun->checkpoint(), sink, &unreadable_key_);
  if (status.ok()) status = receiver.Flush();
  progress.Finish();
  reporter.Stop();
  if (status.ok()) status = receiver.Commit();
  // Resuming would insist on this snapshot, although a later one may fit. A failed abort is repeated next
  // time.
  if (status.code() == StatusCode::kQuotaExceeded || status.code() == StatusCode::kNoSpace)
    (void)receiver.Abort();
  unsendable_ = !status.ok() && ExitCodeOf(status) == kExitFailure && status.code() != StatusCode::kIoError &&
                status.code() != StatusCode::kLeaseLost;
  if (!status.ok()) return ExplainFailedSend(status);

  outcome_.snapshot = snapshot.name();
  outcome_.changed = true;
  outcome_.resumed = outcome_.resumed || !begun->checkpoint().empty();
  outcome_.totals.inodes += progress.files();
  outcome_.totals.data_bytes += progress.bytes();
  return ReportSynced(snapshot.created());
}

// A promotion shows up as any error about the files that it discarded.
Status MirrorPass::ExplainFailedSend(const Status& failure) const {
  if (ExitCodeOf(failure) == kExitFailure) {
    Status refusal = target_.Ask(MirrorRequest::CHECK_TARGET, LinkAt(target_)).status();
    if (refusal.code() == StatusCode::kFailedPrecondition) return refusal;
  }
  return failure.WithContext("sending to " + target_.name);
}

// A run by hand must not delete the history that the service keeps.
int64_t MirrorPass::CountToKeep() const {
  if (options_.keep != 0) return options_.keep;
  const int64_t present = std::ranges::count_if(at_target_, [this](const auto& snapshot) {
    return IsOwn(snapshot.record()) && snapshot.record().received() && !snapshot.held();
  });
  return std::max(present, kLeastKeptByDefault);
}

Status MirrorPass::Prune() const {
  CAIRN_ASSIGN_OR_RETURN(const proto::MirrorResult state, source_.Ask(MirrorRequest::GET));
  const auto may_go = [&](const proto::SnapshotRecord& snapshot) {
    return IsOwn(snapshot) && !snapshot.held() &&
           (!base_ || (snapshot.guid() != base_->at_source.record().guid() &&
                       snapshot.guid() != base_->at_target.record().guid())) &&
           std::ranges::count(state.held_snapshots(), snapshot.name()) == 0;
  };
  // A promoted volume keeps what it received: after a disaster, that is the only history left.
  for (const proto::SnapshotInfo& snapshot : at_source_) {
    if (may_go(snapshot.record()) && !snapshot.record().received())
      CAIRN_RETURN_IF_ERROR(source_.Remove(snapshot.record()));
  }
  auto own =
      std::ranges::count_if(at_target_, [this](const auto& snapshot) { return IsOwn(snapshot.record()); });
  for (const proto::SnapshotInfo& snapshot : at_target_) {
    if (!IsOwn(snapshot.record())) continue;
    if (own-- <= keep_) break;
    if (may_go(snapshot.record())) CAIRN_RETURN_IF_ERROR(target_.Remove(snapshot.record()));
  }
  return Status::Ok();
}

Status MirrorPass::Report(proto::MirrorLink link) const {
  link.set_id(pair_.id());
  CAIRN_RETURN_IF_ERROR(source_.Ask(MirrorRequest::REPORT, link).status());
  link.set_incoming(true);
  return target_.Ask(MirrorRequest::REPORT, link).status();
}

Status MirrorPass::ReportSynced(const proto::Time& time) const {
  proto::MirrorLink link;
  link.set_snapshot(MirrorReportText(outcome_.snapshot));
  link.set_synced_unix_seconds(time.seconds());
  link.set_sent_bytes(outcome_.totals.data_bytes);
  return Report(link);
}

void MirrorPass::ReportEnd(const Status& failure) const {
  for (const MirrorEnd* end : {&source_, &target_}) {
    if (!end->connected()) continue;
    const auto deadline = std::chrono::steady_clock::now() + kMirrorReportPatience;
    const client::InterruptScope scope([deadline] { return std::chrono::steady_clock::now() >= deadline; });
    const Result<proto::MirrorResult> state = end->Ask(MirrorRequest::GET);
    if (!state.ok()) continue;
    for (proto::MirrorLink link : state->volume().mirrors()) {
      // Without the target there is no id, but the source knows its address.
      const bool ours = pair_.id().empty() ? link.peer() == target_.name : link.id() == pair_.id();
      if (!ours || link.incoming() != (end == &target_)) continue;
      link.set_sending(false);
      if (!Interrupted()) link.set_error(MirrorReportText(Describe(failure)));
      (void)end->Ask(MirrorRequest::REPORT, link);  // if this fails, the growing lag shows the problem
    }
  }
}

proto::MirrorLink MirrorPass::LinkAt(const MirrorEnd& end) const {
  proto::MirrorLink link;
  link.set_id(pair_.id());
  link.set_peer(&end == &target_ ? source_.name : target_.name);
  link.set_every_seconds(options_.every_seconds);
  return link;
}

proto::SnapshotRecord MirrorPass::NewSnapshot() const {
  const Uuid guid = Uuid::Random();
  proto::SnapshotRecord snapshot;
  snapshot.set_guid(&guid, sizeof guid);
  snapshot.set_name(fmt::format("{}{:%Y%m%dT%H%M%SZ}-{:04x}", MirrorSnapshotPrefix(pair_.id()),
                                fmt::gmtime(std::time(nullptr)), static_cast<uint16_t>(guid.low)));
  return snapshot;
}

client::SendPlan MirrorPass::PlanFor(const proto::SnapshotRecord& snapshot) const {
  if (!base_) return {.snapshot = snapshot};
  client::SendPlan plan{.snapshot = snapshot, .base = base_->at_source.record(), .resend = resend_};
  if (!base_->identical()) {
    plan.base.set_guid(base_->at_target.record().guid());  // an older master there looks for no other
    plan.other_base_guids = {base_->at_source.record().guid(), plan.base.guid()};
  }
  return plan;
}

bool MirrorPass::IsOwn(const proto::SnapshotRecord& snapshot) const {
  return snapshot.name().starts_with(MirrorSnapshotPrefix(pair_.id()));
}

}  // namespace cairn::cli
