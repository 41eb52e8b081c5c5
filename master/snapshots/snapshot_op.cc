#include "master/snapshots/snapshot_op.h"

#include <utility>

#include "common/escape.h"
#include "master/log/commit_pipeline.h"
#include "master/runtime/scheduler.h"
#include "master/state/records.h"
#include "master/state/tenants/volumes.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr int64_t kSnapshotPollNanos = 4 * kNanosPerMilli;
constexpr int64_t kUnfinishedAfterNanos = 500 * kNanosPerMilli;

}  // namespace

SnapshotOp::SnapshotOp(SnapshotCall call)
    : RequestOp(call.base, call.session, std::move(call.envelope)),
      deps_(call.deps),
      call_(std::move(call.request)),
      began_ns_(call.deps.time.now()) {}

Progress SnapshotOp::Try() {
  if (held_until_index_ != 0)
    return deps_.pipeline.durable_index() < held_until_index_ ? Progress::kWaiting : Answer(held_reply_);
  if (FeatureLevel(deps_.meta) < kSnapshotFeatureLevel) {
    return Fail({StatusCode::kNotSupported, "snapshots, clones and mirrors need feature level " +
                                                std::to_string(kSnapshotFeatureLevel) +
                                                ": run `cairn feature-level raise`"});
  }
  if (const Status found = FindVolume(); !found.ok()) return Fail(found);
  return Run();
}

Status SnapshotOp::FindVolume() {
  if (call_.has_clone() || call_.root() == kRootInode.value()) return Status::Ok();
  if (!VolumeById(deps_.meta, call_.root()))
    return {StatusCode::kInvalidArgument, "not the root of a volume; see `cairn volume list`"};
  volume_ = call_.root();
  return Status::Ok();
}

Progress SnapshotOp::Answer(const proto::SnapshotReply& reply) {
  proto::Reply envelope;
  envelope.set_snapshot(reply.SerializeAsString());
  return Reply(std::move(envelope));
}

Progress SnapshotOp::AnswerWhenDurable(proto::SnapshotReply reply) {
  if (!deps_.pipeline.has_uncommitted() && deps_.pipeline.durable_index() >= deps_.pipeline.committed_index())
    return Answer(reply);
  held_reply_ = std::move(reply);
  held_until_index_ =
      deps_.pipeline.has_uncommitted() ? deps_.pipeline.NextIndex() : deps_.pipeline.committed_index();
  deps_.pipeline.WhenDurable(held_until_index_, deps_.scheduler.Waker(id));
  return Progress::kWaiting;
}

Progress SnapshotOp::Unfinished(const std::string& progress) {
  const int64_t now_ns = deps_.time.now();
  if (now_ns - began_ns_ < kUnfinishedAfterNanos) {
    if (wake_ns_ <= now_ns) {
      wake_ns_ = now_ns + kSnapshotPollNanos;
      deps_.scheduler.WakeAt(wake_ns_, id);
    }
    return Progress::kWaiting;
  }
  proto::SnapshotReply reply;
  reply.set_unfinished(true);
  reply.set_progress(progress);
  return Answer(reply);
}

std::string SnapshotOp::Actor() const {
  const std::string uid = "uid " + std::to_string(request_.credentials().uid());
  const Session& asking = *deps_.sessions.Find(session);
  return asking.principal.anonymous() ? uid : asking.rights.name + " (" + uid + ")";
}

SpaceMeter::Asker SnapshotOp::asker() const {
  return deps_.sessions.Find(session)->rights.admin >= proto::ADMIN_OPERATE
             ? SpaceMeter::Asker::kAdministrator
             : SpaceMeter::Asker::kTenant;
}

std::string VolumePathOf(const MetaReader& meta, uint64_t volume) {
  const auto record = VolumeById(meta, volume);
  return record ? "/" + EscapeLine(record->name()) : "/";
}

}  // namespace cairn::master
