#include "common/wire/capabilities.h"

#include <string>

#include "common/wire/codec.h"
#include "common/wire/local_reads.h"
#include "common/wire/relay.h"

namespace cairn::wire {
namespace {

void PutCapability(Writer& to, const Capability& capability) {
  to.Put(capability.generation);
  to.Put(capability.rights);
  to.Put(capability.volume);
  to.Put(capability.chunk.value());
  to.Put(capability.epoch.value());
  to.PutBytes(capability.mac.data(), capability.mac.size());
}

Capability GetCapability(Reader& from) {
  Capability capability;
  capability.generation = from.Get<uint64_t>();
  capability.rights = from.Get<uint8_t>();
  if (capability.rights > static_cast<uint8_t>(Right::kCluster)) from.Fail("unknown rights");
  capability.volume = from.Get<uint64_t>();
  capability.chunk = ChunkId{from.Get<uint64_t>()};
  capability.epoch = Epoch{from.Get<uint64_t>()};
  from.GetBytes(capability.mac.data(), capability.mac.size());
  return capability;
}

size_t EnvelopeBytes(const Envelope& envelope) {
  return 2 * sizeof(uint32_t) + envelope.capabilities.size() * kCapabilityBytes;
}

Need NeedOfItem(ChunkId chunk) { return {Right::kSync, chunk}; }
Need NeedOfItem(const SealItem& item) { return {Right::kWrite, item.chunk, item.stamp.epoch}; }
Need NeedOfItem(const BeginItem& item) { return {Right::kWrite, item.chunk, item.epoch}; }

template <typename Item>
std::vector<Need> NeedsOfItems(const std::vector<Item>& items) {
  std::vector<Need> needs;
  needs.reserve(items.size());
  for (const Item& item : items) needs.push_back(NeedOfItem(item));
  return needs;
}

Needs Needed(const MutateRequest& request) {
  const replication::Mutation& mutation = request.mutation;
  return {.needs = {{Right::kWrite, mutation.chunk, mutation.epoch}},
          .bytes = mutation.kind == replication::MutationKind::kWrite && mutation.length <= kMaxTransferBytes
                       ? mutation.length
                       : 0};
}
Needs Needed(const MutateStagedRequest& request) { return Needed(request.mutate); }
Needs Needed(const MutateRelayedRequest& request) { return Needed(request.mutate); }
Needs Needed(const ReadRequest& request) {
  return {.needs = {{Right::kRead, request.chunk}}, .bytes = request.length};
}
Needs Needed(const DigestsRequest& request) { return {.needs = {{Right::kRead, request.chunk}}}; }
Needs Needed(const ExtentsRequest& request) { return {.needs = {{Right::kRead, request.chunk}}}; }
Needs Needed(const FlushRequest& request) {
  return {.needs = NeedsOfItems(request.chunks), .continues = true};
}
Needs Needed(const SealRequest& request) { return {.needs = NeedsOfItems(request.items), .continues = true}; }
Needs Needed(const BeginRequest& request) { return {.needs = NeedsOfItems(request.items)}; }
Needs Needed(const QueryRequest& request) { return {.needs = NeedsOfItems(request.chunks)}; }
Needs Needed(const StageRequest& request) {
  return {.needs = {{Right::kRead, request.source},
                    {.right = Right::kWrite, .chunk = request.chunk, .any_epoch = true}}};
}

template <typename Request>
Result<Needs> NeededIfValid(const Result<Request>& request) {
  if (!request.ok()) return request.status();
  return Needed(*request);
}

}  // namespace

bool Capability::Covers(const Need& need) const {
  if (Has(Right::kCluster)) return true;
  return chunk == need.chunk && Has(need.right) &&
         (need.right != Right::kWrite || need.any_epoch || epoch == need.epoch);
}

Bytes Encode(const Capability& capability) {
  Writer to;
  PutCapability(to, capability);
  return to.Take();
}

Bytes Encode(const Envelope& envelope) {
  Writer to(EnvelopeBytes(envelope) + envelope.meta.size());
  to.Put(envelope.round);
  to.Put(static_cast<uint32_t>(envelope.capabilities.size()));
  for (const Capability& capability : envelope.capabilities) PutCapability(to, capability);
  to.PutBytes(envelope.meta.data(), envelope.meta.size());
  return to.Take();
}

Result<Capability> DecodeCapability(std::span<const std::byte> bytes) {
  Reader from(bytes, "capability");
  const Capability capability = GetCapability(from);
  CAIRN_RETURN_IF_ERROR(from.Finish());
  return capability;
}

Result<Envelope> UnwrapCapabilities(std::span<const std::byte> meta) {
  Reader from(meta, "capabilities of a request");
  Envelope envelope;
  envelope.round = from.Get<uint32_t>();
  envelope.capabilities.resize(from.GetCount(kMaxBatchItems, kCapabilityBytes));
  for (Capability& capability : envelope.capabilities) capability = GetCapability(from);
  if (from.failed()) return from.Finish();
  envelope.meta = meta.subspan(EnvelopeBytes(envelope));
  return envelope;
}

// No default: the compiler reports a type that is missing here.
Result<Needs> NeedsOf(MessageType type, std::span<const std::byte> meta) {
  switch (type) {
    case MessageType::kHello:
    case MessageType::kPush:
    case MessageType::kExpect:
      return Needs{};
    case MessageType::kLocal:
      return Needs{.needs = {{.right = Right::kCluster}}};
    case MessageType::kMutate:
      return NeededIfValid(DecodeMutateRequest(meta));
    case MessageType::kMutateStaged:
      return NeededIfValid(DecodeMutateStagedRequest(meta));
    case MessageType::kMutateRelayed:
      return NeededIfValid(DecodeMutateRelayedRequest(meta));
    case MessageType::kRead:
      return NeededIfValid(DecodeReadRequest(meta));
    case MessageType::kDigests:
      return NeededIfValid(DecodeDigestsRequest(meta));
    case MessageType::kExtents:
      return NeededIfValid(DecodeExtentsRequest(meta));
    case MessageType::kFlush:
      return NeededIfValid(DecodeFlushRequest(meta));
    case MessageType::kSeal:
      return NeededIfValid(DecodeSealRequest(meta));
    case MessageType::kBegin:
      return NeededIfValid(DecodeBeginRequest(meta));
    case MessageType::kQuery:
      return NeededIfValid(DecodeQueryRequest(meta));
    case MessageType::kStage:
      return NeededIfValid(DecodeStageRequest(meta));
  }
  return Status(StatusCode::kMalformed, "unknown type of message " + std::to_string(static_cast<int>(type)));
}

bool IsOrdered(MessageType type) {
  return type == MessageType::kMutate || type == MessageType::kMutateStaged ||
         type == MessageType::kMutateRelayed || type == MessageType::kBegin || type == MessageType::kFlush ||
         type == MessageType::kSeal;
}

bool TakesCapabilities(MessageType type) {
  return type != MessageType::kHello && type != MessageType::kPush && type != MessageType::kExpect;
}

Bytes EncodeRefusal(MessageType type, const Status& why) {
  switch (type) {
    case MessageType::kHello:
      return Encode(HelloReply{.status = why});
    case MessageType::kMutate:
    case MessageType::kMutateStaged:
    case MessageType::kMutateRelayed:
      return Encode(MutateReply{.status = why});
    case MessageType::kRead:
      return Encode(ReadReply{.status = why});
    case MessageType::kDigests:
      return Encode(DigestsReply{.status = why});
    case MessageType::kExtents:
      return Encode(ExtentsReply{.status = why});
    case MessageType::kStage:
      return Encode(StageReply{.status = why});
    case MessageType::kLocal:
      return Encode(LocalReply{.status = why});
    default:
      return Encode(BatchReply{.status = why});
  }
}

bool SaysCapabilityExpired(std::span<const std::byte> reply) {
  return Reader(reply, "reply").Get<uint16_t>() == static_cast<uint16_t>(StatusCode::kCapabilityExpired);
}

}  // namespace cairn::wire
