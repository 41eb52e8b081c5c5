#include "master/requests/compare_op.h"

#include "master/runtime/round_clock.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/records.h"
#include "proto/cairn/compare.pb.h"

namespace cairn::master {
namespace {

constexpr int64_t kCompareAnswerNanos = 5 * kNanosPerSecond;
constexpr int64_t kComparePollNanos = 20 * kNanosPerMilli;
constexpr int64_t kCompareRetryNanos = 500 * kNanosPerMilli;

}  // namespace

Status CompareOp::Begin() {
  proto::CompareRequest request;
  if (!request.ParseFromString(request_.compare()))
    return {StatusCode::kInvalidArgument, "the request to compare replicas cannot be decoded"};
  const InodeAccess access = Access();
  CAIRN_RETURN_IF_ERROR(access.Check(request.inode(), Need::kOpen));
  const ChunkId chunk(request.chunk());
  const auto record = LoadChunk(access.meta, chunk);
  if (!record || ChunkAtIndex(access.meta, InodeId(request.inode()), record->index()) != chunk)
    return {StatusCode::kNotFound, "chunk " + ToString(chunk) + " is not part of the file"};
  outcome_ = comparer_.Compare(chunk, request.offset());
  return Status::Ok();
}

Progress CompareOp::Try() {
  if (deadline_ns_ == 0) deadline_ns_ = time_.now() + kCompareAnswerNanos;
  if (outcome_ == nullptr) {
    if (const Status begun = Begin(); !begun.ok()) return Fail(begun);
  }
  const bool late = time_.now() >= deadline_ns_;
  if (!outcome_->has_value()) {
    if (late) return Fail({StatusCode::kBusy, "the comparison goes on; `cairn events` will show its result"});
    WakeAfter(kComparePollNanos);
    return Progress::kWaiting;
  }
  const auto& repairing = **outcome_;
  if (repairing.code() == StatusCode::kBusy && !late) {
    outcome_.reset();
    WakeAfter(kCompareRetryNanos);
    return Progress::kWaiting;
  }
  if (!repairing.ok()) return Fail(repairing.status());
  proto::CompareReply answer;
  for (const ServerId server : *repairing) answer.add_repairing(server.value());
  proto::Reply reply;
  reply.set_compare(answer.SerializeAsString());
  return Reply(std::move(reply));
}

}  // namespace cairn::master
