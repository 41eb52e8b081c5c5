// FileCore: members that were left out of a chunk, answer again, and are taken back while the chunk is written.
//
//   left out -> one that was too slow: not before its time (laggards.h)
//            -> probed every kProbeNanos with a flush (a frozen server or disk answers when it goes on again)
//            -> answered: the master is asked (ChunkTroubleOp: its status is ok) and runs the configuration procedure with the same members
//            -> the new configuration comes as for a replacement (ApplyConfigurationLocked)
//
// While the master has not answered, the epoch may end at any moment. Nothing is sealed in it then: the master would refuse that seal, and
// the lease would end with what is buffered under it. For the same reason it is this side that begins, and only with a chunk that it has begun
// and does not seal.
#include <algorithm>
#include <utility>

#include "client/data/file_core.h"
#include "common/log.h"

namespace cairn::client {
namespace {

using replication::MemberProblem;
using wire::MessageType;

constexpr int64_t kProbeNanos = 200 * kNanosPerMilli;
constexpr int64_t kRateNanos = 500 * kNanosPerMilli;
constexpr int64_t kTakeBackRefusedNanos = 500 * kNanosPerMilli;
constexpr int64_t kAskAgainMs = 300;

// The master may be at it, or begin with it.
bool OutcomeUnknown(StatusCode code) {
  return code == StatusCode::kUnavailable || code == StatusCode::kTimeout || code == StatusCode::kInterrupted;
}

}  // namespace

bool FileCore::MayTakeBackLocked(const ChunkState& chunk) const {
  if (mode_ != Mode::kWrite || !lost_.ok() || closing_ || shut_down_ || chunk.index >= shrinking_from_) return false;
  const replication::ChunkWriter* writer = chunk.writer.get();
  return writer != nullptr && !writer->never_begun() && !writer->sealing() && !writer->below_quorum() &&
         !writer->fenced_by_quorum() && !chunk.reconfiguring && !chunk.taking_back;
}

void FileCore::MeasureRateLocked(int64_t now) {
  const int64_t passed = now - rate_since_ns_;
  if (passed < kRateNanos) return;
  bytes_per_second_ = static_cast<uint64_t>(static_cast<double>(logged_bytes_) * 1e9 / static_cast<double>(passed));
  logged_bytes_ = 0;
  rate_since_ns_ = now;
}

void FileCore::ProbeLeftOutLocked(ChunkState& chunk, int64_t now) {
  if (!MayTakeBackLocked(chunk)) return;
  const Laggards::Writer writes{bytes_per_second_, 2 * context_.options.window_bytes};
  for (const MemberProblem& problem : chunk.writer->dropped()) {
    if (!context_.servers->laggards().MayReturn(problem.server, writes, now)) continue;
    ChunkState::LeftOut& member = chunk.left_out[problem.server];
    if (member.probing || now < member.probe_at_ns || !member.pace.Due(now)) continue;
    member.probing = true;
    member.probe_at_ns = now + kProbeNanos;
    wire::FlushRequest request;
    request.chunks.push_back(chunk.place.chunk);
    CallLocked(problem.server, MessageType::kFlush, net::SharedBytes::Own(wire::Encode(request)), {},
               context_.options.laggard_timeout_ms,
               [self = shared_from_this(), attachment = attachment_, id = chunk.place.chunk, server = problem.server](
                   const Status& transport, std::span<const std::byte> meta, const net::SharedBytes&) {
                 self->OnProbed(attachment, id, server, transport, meta);
               });
  }
}

void FileCore::OnProbed(uint64_t attachment, ChunkId id, ServerId server, const Status& transport,
                        std::span<const std::byte> meta) {
  const Result<wire::BatchReply> reply = transport.ok() ? wire::DecodeBatchReply(meta) : transport;
  std::lock_guard lock(mu_);
  if (shut_down_ || attachment != attachment_) return;
  ChunkState* chunk = FindByIdLocked(id);
  if (chunk == nullptr) return;
  chunk->left_out[server].probing = false;
  if (!reply.ok() || !reply->status.ok() || reply->items.size() != 1) return;
  const StatusCode item = reply->items[0].status.code();
  // It need not have the chunk (an empty disk in the place of the old one).
  if (item != StatusCode::kOk && item != StatusCode::kUnknownChunk) return;
  if (!MayTakeBackLocked(*chunk) || chunk->writer->is_live(server)) return;
  std::vector<MemberFailure> left_out;
  for (const MemberProblem& problem : chunk->writer->dropped())
    left_out.push_back({problem.server, problem.server == server ? Status::Ok() : problem.status});
  chunk->taking_back = true;
  chunk->taking_back_since_ns = Now();
  AskBackLocked({attachment, id, chunk->writer->config().epoch, std::move(left_out), server});
}

void FileCore::AskBackLocked(TakeBackRequest request) {
  RunLocked([self = shared_from_this(), request = std::move(request)] {
    self->OnTakeBackAnswer(request, self->context_.master->ChunkTrouble(self->inode_, request.chunk, request.epoch,
                                                                        request.left_out, /*need_replacement=*/false));
  });
}

void FileCore::OnTakeBackAnswer(const TakeBackRequest& request, const Result<ChunkPlace>& place) {
  std::lock_guard lock(mu_);
  if (shut_down_ || request.attachment != attachment_) return;
  ChunkState* chunk = FindByIdLocked(request.chunk);
  if (chunk == nullptr || !chunk->taking_back) return;
  if (!place.ok() && OutcomeUnknown(place.code())) {
    context_.executor->RunAfter(kAskAgainMs, [weak = weak_from_this(), request] {
      const auto self = weak.lock();
      if (!self) return;
      std::lock_guard again(self->mu_);
      if (!self->shut_down_ && request.attachment == self->attachment_) self->AskBackLocked(request);
    });
    return;
  }
  chunk->taking_back = false;
  if (chunk->writer != nullptr) {
    ChunkState::LeftOut& member = chunk->left_out[request.server];
    if (place.code() == StatusCode::kBusy) {  // nothing was tried
      member.probe_at_ns = Now() + kTakeBackRefusedNanos;
    } else {
      member.pace.Attempted(Now());
    }
    if (place.ok()) {
      ApplyConfigurationLocked(*chunk, *place);  // unless the master's notice was quicker
    } else {
      CAIRN_LOG(Debug, "inode {}: {} is not back in chunk {}: {}", ToString(inode_), ToString(request.server),
                ToString(request.chunk), place.status().ToString());
    }
    // An attempt that was given up may have fenced everybody: then this asks for help.
    if (chunk->writer != nullptr) SettleLocked(*chunk);
  }
  context_.waiter->NotifyAll(changed_);
}

}  // namespace cairn::client
