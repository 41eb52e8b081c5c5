#include "client/copy/copy_stager.h"

#include <optional>
#include <string>
#include <utility>

#include "client/write/stall_clock.h"
#include "common/checksum.h"
#include "common/wire/messages.h"

namespace cairn::client {
namespace {

using wire::MessageType;

}  // namespace

CopyStager::CopyStager(const FileDataOptions& options, const ServerDirectory& servers, FileMonitor& monitor,
                       const ServerCaller& caller, ChunkTable& chunks, MutationSender& sender,
                       ReplicaRanker& ranker)
    : options_(options),
      servers_(servers),
      monitor_(monitor),
      caller_(caller),
      chunks_(chunks),
      sender_(sender),
      ranker_(ranker) {}

std::shared_ptr<StagedPiece> CopyStager::Stage(ChunkState& chunk, const CopyPart& part, uint64_t part_offset,
                                               uint64_t in_chunk, uint32_t length) {
  auto piece = std::make_shared<StagedPiece>();
  piece->source = part.chunk;
  piece->stamp = part.stamp;
  piece->source_offset = part.offset + part_offset;
  piece->carriers = ranker_.Rank(part.carriers, part.chunk);
  piece->chunk = chunk.place.chunk;
  piece->offset = in_chunk;
  piece->length = length;
  const replication::Configuration& config =
      chunk.writer != nullptr ? chunk.writer->config() : chunk.place.config;
  piece->quorum = config.write_quorum;
  wire::StageRequest request{.source = piece->source,
                             .want = piece->stamp,
                             .source_offset = piece->source_offset,
                             .chunk = piece->chunk,
                             .offset = in_chunk,
                             .length = length};
  for (ServerId carrier : piece->carriers) {
    const std::optional<ServerEntry> entry = servers_.Find(carrier);
    if (entry && !entry->address.empty() && request.carriers.size() < wire::kMaxCarriers)
      request.carriers.push_back({carrier, entry->address});
  }
  const net::SharedBytes meta = net::SharedBytes::Own(wire::Encode(request));
  for (ServerId server : config.members) {
    if (chunk.writer != nullptr && !chunk.writer->is_live(server)) continue;
    piece->members[server];
    // Use the timeout for a silent replica: the client can still write the bytes itself.
    caller_.Call(server, MessageType::kStage, meta, {}, PatienceMs(options_) / 3,
                 [self = monitor_.Pin(this), piece, server](
                     const Status& transport, std::span<const std::byte> reply, const net::SharedBytes&) {
                   self->OnStaged(piece, server, transport, reply);
                 });
  }
  if (piece->members.size() < piece->quorum) piece->failed = true;
  return piece;
}

void CopyStager::OnStaged(const std::shared_ptr<StagedPiece>& piece, ServerId server, const Status& transport,
                          std::span<const std::byte> meta) {
  Result<wire::StageReply> reply = transport.ok() ? wire::DecodeStageReply(meta) : transport;
  Status status = reply.ok() ? reply->status : reply.status();
  if (status.ok() && reply->checksums.size() != BlocksTouched(piece->offset, piece->length)) {
    status = Status(StatusCode::kMalformed, ToString(server) + " staged " + std::to_string(piece->length) +
                                                " bytes with " + std::to_string(reply->checksums.size()) +
                                                " checksums");
  }
  const FileLock lock(monitor_);
  if (monitor_.shut_down()) return;
  if (status.ok()) {
    piece->Answered(server, status, reply->token, std::move(reply->checksums));
  } else {
    piece->Answered(server, status, 0, {});
    // The source may have changed. Then this member could never get the bytes, and would be dropped.
    if (reply.ok() &&
        (status.code() == StatusCode::kUnavailable || status.code() == StatusCode::kStaleReplica))
      piece->failed = true;
  }
  if (ChunkState* chunk = chunks_.FindById(piece->chunk); chunk != nullptr && chunk->writer != nullptr)
    sender_.SendHeld(*chunk, server);
  monitor_.NotifyAll();
}

}  // namespace cairn::client
