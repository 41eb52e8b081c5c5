#include "master/snapshots/mirror_op.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "common/escape.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/session_registry.h"
#include "master/sessions/volume_gate.h"
#include "master/snapshots/snapshot_status.h"
#include "master/state/streams/mirrors.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {
namespace {

constexpr int kMaxMirrorTargets = 4;
constexpr size_t kMirrorIdDigits = 8;
constexpr size_t kMaxMirrorTextBytes = 320;
constexpr size_t kMaxMirrorSnapshotBytes = 64;

Status CheckMirrorLink(const proto::MirrorLink& link) {
  if (link.id().size() != kMirrorIdDigits ||
      link.id().find_first_not_of("0123456789abcdef") != std::string::npos)
    return {StatusCode::kInvalidArgument, "a mirror's id has 8 hex digits; see `cairn mirror status`"};
  if (std::max(link.peer().size(), link.error().size()) > kMaxMirrorTextBytes ||
      link.snapshot().size() > kMaxMirrorSnapshotBytes || link.synced_unix_seconds() < 0)
    return {StatusCode::kInvalidArgument, "the mirror's report has too long a text or a negative time"};
  return Status::Ok();
}

// Changes the flag while nobody holds a lease: buffered writes have arrived, and no client remembers the old
// value. It outlives single polls, and gives up when the asking session goes.
class SwitchReadOnlyOp final : public Operation {
 public:
  struct Wish {
    uint64_t volume;
    bool read_only;
    SessionId asker;
    std::string actor;
  };

  SwitchReadOnlyOp(const SnapshotDeps& deps, Wish wish) : deps_(deps), wish_(std::move(wish)) {}

  Progress Step() override {
    if (HasStaging(deps_.meta, wish_.volume)) return Progress::kFinished;  // its driver has the gate now
    if (IsWanted()) {
      if (!deps_.gate.Close(wish_.volume, id)) return Progress::kWaiting;
      deps_.pipeline.Write([&](MetaTxn* txn) { SetReadOnlyVolume(txn, wish_.volume, wish_.read_only); });
      deps_.events.Add(Severity::kInfo, wish_.read_only ? "mirror.demoted" : "mirror.promoted",
                       VolumePathOf(deps_.meta, wish_.volume) +
                           (wish_.read_only ? " is read-only now" : " is writable now"),
                       {.by = wish_.actor});
      // No client replays this, so none may write before it is durable. A failure ends the term.
      if (!deps_.pipeline.CommitAndSync()) return Progress::kFinished;
    }
    deps_.gate.Open(wish_.volume);
    return Progress::kFinished;
  }

 private:
  bool IsWanted() const {
    const Session* asker = deps_.sessions.Find(wish_.asker);
    return asker != nullptr && asker->channel != nullptr &&
           (wish_.volume == 0 || VolumeById(deps_.meta, wish_.volume)) &&
           IsReadOnlyVolume(deps_.meta, wish_.volume) != wish_.read_only;
  }

  const SnapshotDeps& deps_;
  const Wish wish_;
};

}  // namespace

Progress MirrorOp::Run() {
  using Request = proto::MirrorRequest;
  record_ = LoadMirrors(deps_.meta, volume());
  const Request::Action action = call_.mirror().action();
  if (action == Request::GET) return Conclude(Status::Ok());
  if (action == Request::PROMOTE) return Promote();
  if (action == Request::DEMOTE) return Demote();
  if (const Status valid = CheckMirrorLink(link()); !valid.ok()) return Fail(valid);
  switch (action) {
    case Request::CHECK_TARGET:
      return Conclude(CheckTarget());
    case Request::OPEN_TARGET:
      return OpenTarget();
    case Request::OPEN_SOURCE:
      return Conclude(OpenEnd(/*incoming=*/false));
    case Request::REPORT:
      Report();
      return Conclude(Status::Ok());
    case Request::HOLD:
      return Conclude(Hold());
    case Request::FORGET:
      return Conclude(Forget());
    default:
      return Fail({StatusCode::kNotSupported, "this master does not know that request about mirrors"});
  }
}

Status MirrorOp::CheckTarget() const {
  if (record_.promoted() || (!record_.ends().empty() && !IsReadOnlyVolume(deps_.meta, volume()))) {
    return {StatusCode::kFailedPrecondition,
            std::string(record_.promoted() ? "it was promoted" : "it is the source of a mirror") +
                "; to overwrite it, first run `cairn mirror demote " + Path() + "` there"};
  }
  for (const End& end : record_.ends()) {
    if (!end.link().incoming()) continue;
    if (end.link().id() != link().id()) {
      const std::string earlier = end.link().peer() == link().peer() ? "an earlier volume named " : "";
      return {StatusCode::kFailedPrecondition, "it mirrors " + earlier + EscapeLine(end.link().peer()) +
                                                   "; choose another volume, or run `cairn mirror forget " +
                                                   Path() + " " + end.link().id() + "` there"};
    }
    if (IsConnectedOther(end.session())) {
      return {StatusCode::kBusy, "another `cairn mirror run` feeds it (" +
                                     EscapeLine(deps_.sessions.Find(SessionId(end.session()))->client_name) +
                                     "); stop that first"};
    }
  }
  return Status::Ok();
}

Progress MirrorOp::OpenTarget() {
  if (const Status allowed = CheckTarget(); !allowed.ok()) return Fail(allowed);
  // The caller chooses its base next, which an earlier commit may still change.
  const proto::StagingRecord staging = LoadStaging(deps_.meta, volume());
  if (staging.phase() > proto::StagingRecord::RECEIVING) return AwaitTurn(staging);
  if (const auto waiting = AwaitReadOnly(true)) return *waiting;
  return Conclude(OpenEnd(/*incoming=*/true));
}

Status MirrorOp::OpenEnd(bool incoming) {
  const auto is_other_target = [this](const End& end) {
    return !end.link().incoming() && end.link().id() != link().id();
  };
  if (!incoming && std::ranges::count_if(record_.ends(), is_other_target) >= kMaxMirrorTargets) {
    return {StatusCode::kFailedPrecondition, "a volume has at most " + std::to_string(kMaxMirrorTargets) +
                                                 " mirrors; drop one with `cairn mirror forget`"};
  }
  End* end = FindEnd();
  if (!incoming && end != nullptr && end->link().incoming()) {
    return {StatusCode::kFailedPrecondition,
            "it is itself a mirror of that target, which may be newer; to reverse the direction, first run "
            "`cairn mirror promote " +
                Path() + "`"};
  }
  if (end == nullptr || end->link().incoming() != incoming) {
    if (end == nullptr) end = record_.add_ends();
    end->Clear();
    end->set_began_unix_seconds(deps_.time.TimeNow().seconds());
    end->mutable_link()->set_id(link().id());
    end->mutable_link()->set_incoming(incoming);
    deps_.events.Add(
        Severity::kInfo, "mirror.added",
        Path() + (incoming ? " is mirrored from " : " is mirrored to ") + EscapeLine(link().peer()),
        {.by = Actor()});
  }
  end->mutable_link()->set_peer(link().peer());
  // One run by hand must not silence the alarm about a dead service.
  if (link().every_seconds() != 0) end->mutable_link()->set_every_seconds(link().every_seconds());
  if (incoming) end->set_session(session.value());
  Store();
  return Status::Ok();
}

void MirrorOp::Report() {
  End* end = FindEnd();
  if (end == nullptr || end->link().incoming() != link().incoming()) return;
  proto::MirrorLink& stored = *end->mutable_link();
  if (!link().snapshot().empty()) {
    stored.set_snapshot(link().snapshot());
    stored.set_synced_unix_seconds(link().synced_unix_seconds());
  }
  stored.set_sent_bytes(link().sent_bytes());
  stored.set_sending(link().sending());
  stored.set_error(link().error());
  end->set_reported_unix_seconds(deps_.time.TimeNow().seconds());
  Store();
}

Status MirrorOp::Hold() {
  End* end = FindEnd();
  if (end == nullptr || end->link().incoming()) return Status::Ok();  // nothing is sent from here
  if (IsConnectedOther(end->session()))
    return {StatusCode::kBusy, "another `cairn mirror verify` of this mirror is running; wait for it"};
  end->set_session(session.value());
  end->set_held_snapshot(link().snapshot());
  Store();
  return Status::Ok();
}

Status MirrorOp::Forget() {
  auto& ends = *record_.mutable_ends();
  const auto end = std::find_if(ends.begin(), ends.end(),
                                [this](const End& one) { return one.link().id() == link().id(); });
  if (end == ends.end()) return Status::Ok();
  if (end->link().incoming() && IsConnectedOther(end->session()))
    return {StatusCode::kBusy, "`cairn mirror run` still feeds it; stop that first"};
  deps_.events.Add(
      Severity::kInfo, "mirror.forgotten",
      "the mirror between " + Path() + " and " + EscapeLine(end->link().peer()) + " was forgotten",
      {.by = Actor()});
  ends.erase(end);
  Store();
  return Status::Ok();
}

Progress MirrorOp::Promote() {
  if (!record_.promoted()) {
    if (!IsReadOnlyVolume(deps_.meta, volume()))
      return Fail({StatusCode::kFailedPrecondition,
                   "it is writable already; promote the target of a mirror, in its own cluster"});
    // The source is fenced first, so that it cannot begin again while its transfer is discarded.
    record_.set_promoted(true);
    auto& ends = *record_.mutable_ends();
    ends.erase(std::remove_if(ends.begin(), ends.end(), [](const End& end) { return end.link().incoming(); }),
               ends.end());
    Store();
    const proto::StagingRecord staging = LoadStaging(deps_.meta, volume());
    if (staging.phase() == proto::StagingRecord::RECEIVING)
      driver_.End(staging, {StatusCode::kFailedPrecondition, Path() + " was promoted"});
  }
  if (const auto waiting = AwaitReadOnly(false)) return *waiting;
  return Conclude(Status::Ok());
}

Progress MirrorOp::Demote() {
  if (const auto waiting = AwaitReadOnly(true)) return *waiting;
  record_.set_promoted(false);
  Store();
  return Conclude(Status::Ok());
}

std::optional<Progress> MirrorOp::AwaitReadOnly(bool wanted) {
  if (IsReadOnlyVolume(deps_.meta, volume()) == wanted) return std::nullopt;
  if (HasStaging(deps_.meta, volume())) return AwaitTurn(LoadStaging(deps_.meta, volume()));
  if (!deps_.gate.IsClosing(volume())) {
    deps_.scheduler.StartOperation(std::make_unique<SwitchReadOnlyOp>(
        deps_, SwitchReadOnlyOp::Wish{volume(), wanted, session, Actor()}));
  }
  return Unfinished("waiting: " + deps_.gate.Obstacle(volume()));
}

Progress MirrorOp::Conclude(const Status& outcome) {
  if (!outcome.ok()) return Fail(outcome);
  proto::SnapshotReply reply;
  proto::MirrorResult& result = *reply.mutable_mirror();
  *result.mutable_volume() = DescribeMirrors(deps_.meta, volume(), deps_.time.TimeNow().seconds());
  const proto::StagingRecord staging = LoadStaging(deps_.meta, volume());
  if (staging.phase() == proto::StagingRecord::RECEIVING)
    result.set_receiving_guid(staging.received().guid());
  for (const End& end : record_.ends()) {
    // A holder that is reconnecting still counts.
    const Session* holder = end.link().incoming() ? nullptr : deps_.sessions.Find(SessionId(end.session()));
    if (holder != nullptr && !holder->courtesy) result.add_held_snapshots(end.held_snapshot());
  }
  return AnswerWhenDurable(std::move(reply));
}

void MirrorOp::Store() {
  deps_.pipeline.Write([this](MetaTxn* txn) { SaveMirrors(txn, volume(), record_); });
  deps_.pipeline.NextIndex();
}

MirrorOp::End* MirrorOp::FindEnd() {
  for (End& end : *record_.mutable_ends()) {
    if (end.link().id() == link().id()) return &end;
  }
  return nullptr;
}

bool MirrorOp::IsConnectedOther(uint64_t other) const {
  const Session* found = deps_.sessions.Find(SessionId(other));
  return found != nullptr && found->id != session && found->channel != nullptr && !found->courtesy;
}

}  // namespace cairn::master
