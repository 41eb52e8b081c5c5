#include "tests/sim/service/data_server.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "common/checksum.h"

namespace cairn::sim::service {
namespace {

template <typename Reply>
DataFrame FrameOf(const Reply& reply, net::SharedBytes data = {}) {
  return {net::SharedBytes::Own(wire::Encode(reply)), std::move(data)};
}

// `damaged`: a bit has flipped since the checksums were stored.
DataFrame ReadFrame(const wire::ReadRequest& request, Stamp stamp, const Cells& cells, bool damaged) {
  wire::ReadReply reply{.stamp = stamp,
                        .chunk_length = cells.size() * kCellBytes,
                        .offset = request.offset / kBlockBytes * kBlockBytes};
  if (reply.offset >= reply.chunk_length) return FrameOf(reply);
  const uint64_t length = std::min(BlocksTouched(request.offset, request.length) * kBlockBytes,
                                   reply.chunk_length - reply.offset);
  wire::Bytes data = BytesOf(cells, reply.offset, length);
  reply.checksums = ChecksumRange(request.chunk, reply.offset, data);
  if (damaged) data[request.offset - reply.offset] ^= std::byte{1};
  return FrameOf(reply, net::SharedBytes::Own(std::move(data)));
}

}  // namespace

void DataServer::Serve(NodeId client, wire::MessageType type, const DataFrame& request,
                       const Respond& respond) const {
  const Status status = [&] {
    switch (type) {
      case wire::MessageType::kMutate:
        return Mutate(client, request, respond);
      case wire::MessageType::kRead:
        return Read(request, respond);
      case wire::MessageType::kFlush:
        return Flush(request, respond);
      case wire::MessageType::kSeal:
        return Seal(request, respond);
      case wire::MessageType::kQuery:  // only sent empty, as a probe
        respond(FrameOf(wire::BatchReply{}));
        return Status::Ok();
      default:
        return Status(StatusCode::kNotSupported, "this type of message is not simulated");
    }
  }();
  if (!status.ok())
    world_.Fail(NodeName(client) + " sent a bad request to " + NodeName(node()) + ": " + status.ToString());
}

Status DataServer::Mutate(NodeId client, const DataFrame& frame, const Respond& respond) const {
  CAIRN_ASSIGN_OR_RETURN(const wire::MutateRequest request, wire::DecodeMutateRequest(frame.meta.bytes));
  const replication::Mutation& mutation = request.mutation;
  if (request.checksums != ChecksumRange(mutation.chunk, mutation.offset, frame.data.bytes)) {
    return {StatusCode::kCorrupt, "the bytes of a mutation do not match their checksums"};
  }
  std::optional<Cells> cells = CellsOf(frame.data.bytes);
  if (!cells || mutation.offset % kCellBytes != 0 || mutation.length != frame.data.size()) {
    return {StatusCode::kMalformed, "a mutation has bytes that no application wrote"};
  }
  if (world_.tracing()) {
    world_.Trace(NodeName(client) + " -> " + NodeName(node()) + ": mutation " +
                 ToString(Stamp{mutation.epoch, mutation.seq}) + " of chunk " + ToString(mutation.chunk) +
                 ", " + std::to_string(cells->size()) + " cells at " +
                 std::to_string(mutation.offset / kCellBytes));
  }
  const uint64_t token =
      mutations_.TokenOf({.truncates = mutation.kind == replication::MutationKind::kTruncate,
                          .first = mutation.offset / kCellBytes,
                          .cells = *std::move(cells)});
  server_.Mutate(client, mutation, token, [respond](const Answer& answer) {
    respond(FrameOf(wire::MutateReply{answer.status, answer.info}));
  });
  return Status::Ok();
}

Status DataServer::Read(const DataFrame& frame, const Respond& respond) const {
  CAIRN_ASSIGN_OR_RETURN(const wire::ReadRequest request, wire::DecodeReadRequest(frame.meta.bytes));
  server_.Read(request.chunk, request.want, request.exact, [&](const Answer& answer) {
    const bool damaged = answer.status.code() == StatusCode::kCorrupt;  // left to the reader to notice
    if (!answer.status.ok() && !damaged) return respond(FrameOf(wire::ReadReply{.status = answer.status}));
    const Replica& replica = *server_.Find(request.chunk, /*on_disk=*/false);
    respond(ReadFrame(request, replica.state.accepted, mutations_.CellsAfter(replica.content), damaged));
  });
  return Status::Ok();
}

Status DataServer::Flush(const DataFrame& frame, const Respond& respond) const {
  CAIRN_ASSIGN_OR_RETURN(const wire::FlushRequest request, wire::DecodeFlushRequest(frame.meta.bytes));
  const ReplyFn collect = CollectBatch(request.chunks.size(), respond);
  for (const ChunkId chunk : request.chunks) server_.Flush(chunk, collect);
  return Status::Ok();
}

Status DataServer::Seal(const DataFrame& frame, const Respond& respond) const {
  CAIRN_ASSIGN_OR_RETURN(const wire::SealRequest request, wire::DecodeSealRequest(frame.meta.bytes));
  const ReplyFn collect = CollectBatch(request.items.size(), respond);
  for (const wire::SealItem& item : request.items) server_.Seal(item.chunk, item.stamp, collect);
  return Status::Ok();
}

ReplyFn DataServer::CollectBatch(size_t items, const Respond& respond) const {
  return [*this, items, respond, batch = std::make_shared<wire::BatchReply>()](const Answer& answer) {
    const Replica* replica = server_.Find(answer.info.chunk, /*on_disk=*/false);
    Cells written = replica == nullptr ? Cells{} : mutations_.CellsAfter(replica->content);
    std::erase(written, uint64_t{0});
    batch->items.push_back({answer.status, answer.info, written.size() * kCellBytes});
    if (batch->items.size() == items) respond(FrameOf(*batch));
  };
}

}  // namespace cairn::sim::service
