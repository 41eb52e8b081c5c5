#include "client/write/mutation_sender.h"

#include <algorithm>
#include <deque>
#include <utility>
#include <vector>

#include "client/relay/relay_sender.h"
#include "common/checksum.h"
#include "common/log.h"
#include "common/wire/messages.h"
#include "common/wire/read_reply.h"

namespace cairn::client {
namespace {

using replication::ChunkWriter;
using wire::MessageType;

constexpr int64_t kFetchAgainNanos = 300 * kNanosPerMilli;
// A broken connection is tried again after this long.
constexpr int64_t kReconnectNanos = 100 * kNanosPerMilli;

bool IsBrokenConnection(StatusCode code) {
  return code == StatusCode::kUnavailable || code == StatusCode::kResourceExhausted;
}

// Bytes that a relay damaged are not the member's fault.
bool NeedsBytes(MessageType type, StatusCode code) {
  return (type != MessageType::kMutate && code == StatusCode::kNotFound) ||
         (type == MessageType::kMutateRelayed && code == StatusCode::kCorrupt);
}

// The server answered that it does not have the requested version.
bool SaysGone(StatusCode code) {
  return code == StatusCode::kStaleReplica || code == StatusCode::kUnknownChunk ||
         code == StatusCode::kDeleted;
}

}  // namespace

MutationSender::MutationSender(InodeId inode, const FileDataOptions& options, DataCounters& counters,
                               FileMonitor& monitor, WriteEvents& events, const ServerCaller& caller,
                               LeaseState& lease, ChunkTable& chunks, WriteFailures& failures,
                               Membership& membership, RelaySender* relay)
    : inode_(inode),
      options_(options),
      counters_(counters),
      monitor_(monitor),
      events_(events),
      caller_(caller),
      lease_(lease),
      chunks_(chunks),
      failures_(failures),
      membership_(membership),
      relay_(relay) {}

void MutationSender::SendReady(ChunkState& chunk) {
  // Without slack the member that confirms last would get each mutation later, and so a copy of its own.
  const bool in_step = relaying_ && relay_->KeepUp(chunk.writer->config().members);
  std::vector<ChunkWriter::Send> sends = chunk.writer->TakeSends(in_step ? relay_->max_behind_bytes() : 0);
  if (!std::ranges::is_sorted(sends, {}, &ChunkWriter::Send::seq))
    std::ranges::stable_sort(sends, {}, &ChunkWriter::Send::seq);
  for (auto first = sends.begin(); first != sends.end();) {
    const auto end = std::ranges::upper_bound(sends, first->seq, {}, &ChunkWriter::Send::seq);
    SendTogether(chunk, {first, end});
    first = end;
  }
}

void MutationSender::SendTogether(ChunkState& chunk, std::span<const ChunkWriter::Send> sends) {
  const LoggedMutation& logged = chunk.log.Submitted(sends.front().seq);
  RelaySender::Route route;
  const bool bulk = relay_ != nullptr && logged.data.size() >= RelaySender::kMinBytes;
  if (bulk) {
    std::vector<ServerId> members;
    for (const ChunkWriter::Send& send : sends) {
      if (!chunk.held_sends.contains(send.server)) members.push_back(send.server);
    }
    route = relay_->Send(members, logged.data);
    relaying_ = relaying_ || !route.members.empty();
  }
  for (const ChunkWriter::Send& send : sends) {
    Uuid token = std::ranges::count(route.members, send.server) != 0 ? route.token : Uuid{};
    // A server without room drops a pushed payload, but makes a mutation that carries it wait.
    if (bulk && !token && !chunk.held_sends.contains(send.server) &&
        !chunk.sends_taken_back.Find(send.server))
      token = relay_->SendByLane(send.server, logged.data);
    if (token) {
      SendMutation(chunk, send, logged, token);
    } else {
      Send(chunk, send);
    }
  }
}

void MutationSender::SendHeld(ChunkState& chunk, ServerId server) {
  const auto found = chunk.held_sends.find(server);
  if (found == chunk.held_sends.end()) return;
  std::deque<ChunkWriter::Send>& held = found->second;
  while (!held.empty()) {
    const ChunkWriter::Send send = held.front();
    if (send.epoch != chunk.writer->config().epoch || !chunk.writer->is_live(server)) {
      held.clear();
      break;
    }
    if (!chunk.log.Keeps(send.seq)) {  // it has it already
      held.pop_front();
      continue;
    }
    const LoggedMutation& logged = chunk.log.Submitted(send.seq);
    if (logged.staged == nullptr) {
      held.pop_front();
      SendMutation(chunk, send, logged, logged.data);
      continue;
    }
    const std::shared_ptr<StagedPiece> piece = logged.staged;
    const auto member = piece->members.find(server);
    if (member != piece->members.end() && member->second.state == StagedPiece::Member::kAsked) return;
    if (member != piece->members.end() && member->second.state == StagedPiece::Member::kStaged) {
      held.pop_front();
      SendMutation(chunk, send, logged, member->second.token);
    } else if (!piece->bytes.empty()) {
      held.pop_front();
      counters_.bytes_copied_here += piece->length;
      SendMutation(chunk, send, logged, piece->bytes);
    } else {
      return FetchStaged(piece);
    }
  }
  chunk.held_sends.erase(server);
}

void MutationSender::SendAllHeld(ChunkState& chunk) {
  std::vector<ServerId> servers;
  servers.reserve(chunk.held_sends.size());
  for (const auto& [server, held] : chunk.held_sends) servers.push_back(server);
  for (ServerId server : servers) SendHeld(chunk, server);
}

void MutationSender::Send(ChunkState& chunk, const replication::ChunkWriter::Send& send) {
  const LoggedMutation& logged = chunk.log.Submitted(send.seq);
  const auto held = chunk.held_sends.find(send.server);
  if (logged.staged == nullptr && (held == chunk.held_sends.end() || held->second.empty()))
    return SendMutation(chunk, send, logged, logged.data);
  chunk.held_sends[send.server].push_back(send);
  SendHeld(chunk, send.server);
}

void MutationSender::SendMutation(ChunkState& chunk, const replication::ChunkWriter::Send& send,
                                  const LoggedMutation& logged, Payload payload) {
  wire::MutateRequest request;
  request.mutation = {.chunk = chunk.place.chunk,
                      .epoch = send.epoch,
                      .seq = send.seq,
                      .begin = send.begin,
                      .kind = logged.kind,
                      .offset = logged.offset,
                      .length = logged.length};
  request.checksums = logged.checksums;
  membership_.NoteSent(chunk, send.server, monitor_.Now());
  // chunk, epoch and seq name the mutation everywhere: the members log them too
  // (chunkserver/service/data_session.cc).
  CAIRN_LOG(Debug, "inode={} chunk={} epoch={} seq={} mutate offset={} length={} to={}", ToString(inode_),
            request.mutation.chunk.value(), send.epoch.value(), send.seq, logged.offset, logged.length,
            ToString(send.server));
  MessageType type = MessageType::kMutate;
  wire::Bytes meta;
  net::SharedBytes data;
  if (const auto* staged = std::get_if<uint64_t>(&payload)) {
    type = MessageType::kMutateStaged;
    meta = wire::Encode(wire::MutateStagedRequest{*staged, std::move(request)});
  } else if (const auto* relayed = std::get_if<Uuid>(&payload)) {
    type = MessageType::kMutateRelayed;
    meta = wire::Encode(wire::MutateRelayedRequest{*relayed, std::move(request)});
  } else {
    meta = wire::Encode(request);
    data = std::get<net::SharedBytes>(std::move(payload));
  }
  caller_.Call(send.server, type, net::SharedBytes::Own(std::move(meta)), std::move(data),
               options_.laggard_timeout_ms,
               [self = monitor_.Pin(this), id = chunk.place.chunk, send, type,
                taken_back = chunk.sends_taken_back.Find(send.server).value_or(0)](
                   const Status& transport, std::span<const std::byte> reply, const net::SharedBytes&) {
                 self->OnMutateDone(id, send, taken_back, type, transport, reply);
               });
}

void MutationSender::OnMutateDone(ChunkId id, const replication::ChunkWriter::Send& send, uint64_t taken_back,
                                  MessageType type, const Status& transport,
                                  std::span<const std::byte> meta) {
  const auto& [server, epoch, seq, begin] = send;
  Result<wire::MutateReply> reply = transport.ok() ? wire::DecodeMutateReply(meta) : transport;
  // Wakes waiters after the lock is released, since they need it. The caller keeps this file alive.
  struct Wake {
    FileMonitor& monitor;
    bool wanted = false;
    ~Wake() {
      if (wanted) monitor.NotifyAll();
    }
  } wake{monitor_};
  EndedFlushes ended;
  const FileLock lock(monitor_);
  if (monitor_.shut_down()) return;
  ChunkState* chunk = chunks_.FindById(id);
  if (chunk == nullptr || chunk->writer == nullptr || chunk->writer->config().epoch != epoch) return;
  // Ignore the refusal of a send that is being repeated: an earlier mutation may have been lost.
  const bool applied = reply.ok() && reply->status.ok();
  if (!applied && chunk->sends_taken_back.Find(server).value_or(0) != taken_back) return;
  const int64_t now = monitor_.Now();
  if (reply.ok() && NeedsBytes(type, reply->status.code())) {
    // The server has lost the payload and refuses later mutations. Resend from here, with the bytes.
    if (type == MessageType::kMutateRelayed) {
      ++counters_.relay_fallbacks;
    } else if (chunk->log.Keeps(seq)) {
      auto& members = chunk->log.Submitted(seq).staged->members;
      members[server].state = StagedPiece::Member::kNeedsBytes;
    }
    membership_.NoteAnswer(*chunk, server, now);
    TakeBackSends(*chunk, server);
  } else if (reply.ok()) {
    membership_.NoteAnswer(*chunk, server, now);
    chunk->writer->OnMutateReply(server, epoch, seq, reply->status, reply->info);
    // Late replies to earlier sends do not prove that nothing was lost, so the tick must still resend.
    const auto broken = chunk->broken.find(server);
    if (broken != chunk->broken.end() &&
        (broken->second.retrying || chunk->writer->acked_seq(server) == chunk->writer->last_seq())) {
      chunk->broken.erase(broken);
      chunk->writer->OnConnect(server);
    }
  } else if (!transport.ok() && IsBrokenConnection(transport.code())) {
    auto [broken, first] = chunk->broken.try_emplace(server);
    // A congested link is not broken, so restart its timeout.
    if (first || transport.code() == StatusCode::kResourceExhausted) broken->second.since_ns = now;
    broken->second.retry_at_ns = now + kReconnectNanos;
    broken->second.retrying = false;
    broken->second.status = transport;
    chunk->held_sends.erase(server);
    ++chunk->sends_taken_back.Ensure(server);
    chunk->writer->OnDisconnect(server);
  } else {
    chunk->writer->OnError(server, reply.status());
  }
  wake.wanted = events_.OnMutationAnswered(*chunk, &ended);
}

// What was sent to the member and is not confirmed counts as unsent.
void MutationSender::TakeBackSends(ChunkState& chunk, ServerId server) {
  ++chunk.sends_taken_back.Ensure(server);
  chunk.held_sends.erase(server);
  chunk.writer->OnDisconnect(server);
  chunk.writer->OnConnect(server);
}

void MutationSender::FetchStaged(const std::shared_ptr<StagedPiece>& piece) {
  if (piece->fetching || monitor_.Now() < piece->fetch_again_ns) return;
  piece->fetching = true;
  const wire::ReadRequest request{
      .chunk = piece->source,
      .want = {std::max(piece->stamp.epoch, piece->later_epoch), piece->stamp.seq},
      .exact = true,
      .offset = piece->source_offset,
      .length = piece->length};
  caller_.Call(piece->carriers[piece->fetch_from], MessageType::kRead,
               net::SharedBytes::Own(wire::Encode(request)), {}, kAskTimeoutMs,
               [self = monitor_.Pin(this), piece](const Status& transport, std::span<const std::byte> meta,
                                                  net::SharedBytes data) {
                 self->OnStagedFetched(piece, transport, meta, std::move(data));
               });
}

void MutationSender::OnStagedFetched(const std::shared_ptr<StagedPiece>& piece, const Status& transport,
                                     std::span<const std::byte> meta, net::SharedBytes data) {
  Status status = transport;
  Result<wire::ReadReply> reply = transport.ok() ? wire::DecodeReadReply(meta) : transport;
  if (status.ok()) status = reply.status();
  if (status.ok())
    status = wire::CheckReadReply(piece->source, piece->source_offset, piece->length, *reply, data.bytes);
  const uint64_t skip = status.ok() ? piece->source_offset - reply->offset : 0;
  if (status.ok() && (reply->stamp.seq != piece->stamp.seq || data.size() < skip + piece->length))
    status =
        Status(StatusCode::kStaleReplica, "it answered with a different version, or less than was staged");
  if (status.ok()) {
    data.bytes = data.bytes.subspan(skip, piece->length);
    // `checksums` does not change any more once the mutation is in the log.
    if (FirstBadBlock(piece->chunk, piece->offset, data.bytes, piece->checksums) >= 0)
      status = Status(StatusCode::kCorrupt, "it answered with other bytes than the other replicas staged");
  }
  const FileLock lock(monitor_);
  piece->fetching = false;
  if (monitor_.shut_down()) return;
  const bool asked = static_cast<bool>(std::exchange(piece->later_epoch, Epoch{}));
  if (!status.ok()) {
    const Status why = status.WithContext(ToString(piece->carriers[piece->fetch_from]));
    if (why.code() == StatusCode::kStaleReplica && !asked) return FindStagedEpoch(piece, why);
    return StagedFetchFailed(piece, why);
  }
  piece->bytes = std::move(data);
  ChunkState* chunk = chunks_.FindById(piece->chunk);
  if (chunk != nullptr && chunk->writer != nullptr) SendAllHeld(*chunk);
  piece->bytes = {};  // whoever needs them later has them fetched again
}

// Repair moves a chunk to a new epoch without changing a byte. The staged checksums confirm that.
void MutationSender::FindStagedEpoch(const std::shared_ptr<StagedPiece>& piece, const Status& why) {
  piece->fetching = true;
  const auto answered = [self = monitor_.Pin(this), piece, why](const Status& transport,
                                                                std::span<const std::byte> meta,
                                                                const net::SharedBytes&) {
    const Result<wire::BatchReply> reply = transport.ok() ? wire::DecodeBatchReply(meta) : transport;
    const FileLock lock(self->monitor_);
    piece->fetching = false;
    if (self->monitor_.shut_down()) return;
    if (!reply.ok()) return self->StagedFetchFailed(piece, reply.status());
    const Stamp has = reply->items.empty() ? Stamp{} : reply->items.front().info.accepted;
    if (has.seq != piece->stamp.seq || has.epoch <= piece->stamp.epoch)
      return self->StagedFetchFailed(piece, why);
    piece->later_epoch = has.epoch;
    self->FetchStaged(piece);
  };
  caller_.Call(piece->carriers[piece->fetch_from], MessageType::kQuery,
               net::SharedBytes::Own(wire::Encode(wire::QueryRequest{{piece->source}})), {}, kAskTimeoutMs,
               answered);
}

// The next carrier; after the last one the members that wait for the bytes are left out of the chunk. A
// mutation that is not on W replicas and cannot come there any more ends the lease: the master's recovery
// decides what the chunk is.
void MutationSender::StagedFetchFailed(const std::shared_ptr<StagedPiece>& piece, const Status& why) {
  if (!SaysGone(why.code())) piece->gone = false;
  if (++piece->fetch_from < piece->carriers.size()) return FetchStaged(piece);
  piece->fetch_from = 0;
  piece->fetch_again_ns = monitor_.Now() + kFetchAgainNanos;
  const bool gone = std::exchange(piece->gone, true);
  ChunkState* chunk = chunks_.FindById(piece->chunk);
  if (chunk == nullptr || chunk->writer == nullptr) return;
  std::vector<ServerId> waiting;
  uint64_t seq = 0;
  for (const auto& [server, held] : chunk->held_sends) {
    if (held.empty() || !chunk->log.Keeps(held.front().seq)) continue;
    if (chunk->log.Submitted(held.front().seq).staged != piece) continue;
    seq = held.front().seq;
    waiting.push_back(server);
  }
  if (waiting.empty()) return;
  const bool done = seq <= chunk->writer->done_seq();
  // Below the quorum another try may help, unless all carriers say that the bytes are gone; the tick makes
  // it.
  if (!done && !gone && chunk->writer->live_members() < waiting.size() + chunk->writer->config().write_quorum)
    return;
  for (ServerId server : waiting) {
    chunk->writer->OnError(
        server, why.WithContext("did not stage a copied range, which cannot be fetched for it either"));
    chunk->held_sends.erase(server);
  }
  if (!done && gone && chunk->writer->below_quorum()) {
    const Status lost(
        StatusCode::kIoError,
        "the source of a copied range changed before a write quorum had the copy: " + why.message());
    failures_.Note(*chunk, lost);
    return lease_.Lose(lost);
  }
  events_.Settle(*chunk);
}

}  // namespace cairn::client
