#include "client/write/take_back.h"

#include <utility>

#include "common/log.h"
#include "common/wire/messages.h"

namespace cairn::client {
namespace {

using replication::MemberProblem;
using wire::MessageType;

constexpr int64_t kProbeNanos = 200 * kNanosPerMilli;
constexpr int64_t kTakeBackRefusedNanos = 500 * kNanosPerMilli;
constexpr int64_t kAskAgainMs = 300;

// After these errors the master may still carry out the request.
bool OutcomeUnknown(StatusCode code) {
  return code == StatusCode::kUnavailable || code == StatusCode::kTimeout || code == StatusCode::kInterrupted;
}

}  // namespace

TakeBack::TakeBack(InodeId inode, const FileDataOptions& options, const ServerDirectory& servers,
                   MasterPort& master, FileMonitor& monitor, const FileShape& shape, WriteEvents& events,
                   const ServerCaller& caller, const LeaseState& lease, ChunkTable& chunks,
                   WriteBuffer& buffer, Membership& membership)
    : inode_(inode),
      options_(options),
      servers_(servers),
      master_(master),
      monitor_(monitor),
      shape_(shape),
      events_(events),
      caller_(caller),
      lease_(lease),
      chunks_(chunks),
      buffer_(buffer),
      membership_(membership) {}

void TakeBack::ProbeLeftOut(ChunkState& chunk, int64_t now) {
  if (!MayTakeBack(chunk)) return;
  const Laggards::Writer writes{buffer_.bytes_per_second(), 2 * options_.window_bytes};
  for (const MemberProblem& problem : chunk.writer->dropped()) {
    if (!servers_.laggards().MayReturn(problem.server, writes, now)) continue;
    ChunkState::LeftOut& member = chunk.left_out[problem.server];
    if (member.probing || now < member.probe_at_ns || !member.pace.Due(now)) continue;
    member.probing = true;
    member.probe_at_ns = now + kProbeNanos;
    wire::FlushRequest request;
    request.chunks.push_back(chunk.place.chunk);
    caller_.Call(problem.server, MessageType::kFlush, net::SharedBytes::Own(wire::Encode(request)), {},
                 options_.laggard_timeout_ms,
                 [self = monitor_.Pin(this), attachment = lease_.attachment(), id = chunk.place.chunk,
                  server = problem.server](const Status& transport, std::span<const std::byte> meta,
                                           const net::SharedBytes&) {
                   self->OnProbed(attachment, id, server, transport, meta);
                 });
  }
}

bool TakeBack::MayTakeBack(const ChunkState& chunk) const {
  if (!lease_.writing() || !lease_.lost().ok() || lease_.closing() || monitor_.shut_down() ||
      chunk.index >= shape_.shrinking_from())
    return false;
  const replication::ChunkWriter* writer = chunk.writer.get();
  return writer != nullptr && !writer->never_begun() && !writer->sealing() && !writer->below_quorum() &&
         !writer->fenced_by_quorum() && !chunk.reconfiguring && !chunk.taking_back;
}

void TakeBack::OnProbed(uint64_t attachment, ChunkId id, ServerId server, const Status& transport,
                        std::span<const std::byte> meta) {
  const Result<wire::BatchReply> reply = transport.ok() ? wire::DecodeBatchReply(meta) : transport;
  const FileLock lock(monitor_);
  if (monitor_.shut_down() || attachment != lease_.attachment()) return;
  ChunkState* chunk = chunks_.FindById(id);
  if (chunk == nullptr) return;
  chunk->left_out[server].probing = false;
  if (!reply.ok() || !reply->status.ok() || reply->items.size() != 1) return;
  const StatusCode item = reply->items[0].status.code();
  // It need not have the chunk (an empty disk in the place of the old one).
  if (item != StatusCode::kOk && item != StatusCode::kUnknownChunk) return;
  if (!MayTakeBack(*chunk) || chunk->writer->is_live(server)) return;
  std::vector<MemberFailure> left_out;
  for (const MemberProblem& problem : chunk->writer->dropped())
    left_out.push_back({problem.server, problem.server == server ? Status::Ok() : problem.status});
  chunk->taking_back = true;
  chunk->taking_back_since_ns = monitor_.Now();
  AskBack({attachment, id, chunk->writer->config().epoch, std::move(left_out), server});
}

void TakeBack::AskBack(TakeBackRequest request) {
  monitor_.Run([this, request = std::move(request)] {
    OnTakeBackAnswer(request, master_.ChunkTrouble(inode_, request.chunk, request.epoch, request.left_out,
                                                   /*need_replacement=*/false));
  });
}

void TakeBack::AskAgain(const TakeBackRequest& request) {
  const FileLock lock(monitor_);
  if (!monitor_.shut_down() && request.attachment == lease_.attachment()) AskBack(request);
}

void TakeBack::OnTakeBackAnswer(const TakeBackRequest& request, const Result<ChunkPlace>& place) {
  const FileLock lock(monitor_);
  if (monitor_.shut_down() || request.attachment != lease_.attachment()) return;
  ChunkState* chunk = chunks_.FindById(request.chunk);
  if (chunk == nullptr || !chunk->taking_back) return;
  if (!place.ok() && OutcomeUnknown(place.code())) {
    monitor_.RunAfter(kAskAgainMs, this, [request](TakeBack& self) { self.AskAgain(request); });
    return;
  }
  chunk->taking_back = false;
  if (chunk->writer != nullptr) {
    ChunkState::LeftOut& member = chunk->left_out[request.server];
    if (place.code() == StatusCode::kBusy) {  // nothing was tried
      member.probe_at_ns = monitor_.Now() + kTakeBackRefusedNanos;
    } else {
      member.pace.Attempted(monitor_.Now());
    }
    if (place.ok()) {
      membership_.ApplyConfiguration(*chunk, *place);  // unless the master's notice was quicker
    } else {
      CAIRN_LOG(Debug, "inode {}: {} could not rejoin chunk {}: {}", ToString(inode_),
                ToString(request.server), ToString(request.chunk), place.status().ToString());
    }
    // An abandoned attempt may have fenced all replicas. Settle then asks the master for a new epoch.
    if (chunk->writer != nullptr) events_.Settle(*chunk);
  }
  monitor_.NotifyAll();
}

}  // namespace cairn::client
