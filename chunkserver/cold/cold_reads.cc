#include "chunkserver/cold/cold_reads.h"

#include "common/stripes/stripe_reader.h"
#include "common/wire/content_digest.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kKnownStripesBytes = 16 << 20;
constexpr int64_t kLocateTimeoutNanos = 2 * kNanosPerSecond;
constexpr int64_t kRelocateNanos = 5 * kNanosPerSecond;

bool HasStamp(const proto::StripeLayout& layout, Stamp stamp) {
  return layout.has_stripe() && layout.stamp().epoch() == stamp.epoch.value() &&
         layout.stamp().seq() == stamp.seq;
}
Status NoSuchStripe() { return {StatusCode::kUnknownChunk, "no such stripe"}; }

}  // namespace

std::optional<replication::ReplicaInfo> FindFragment(const DiskSet& disks, ChunkId chunk) {
  std::optional<replication::ReplicaInfo> newest;
  for (size_t position = 0; position < kMaxFragments && !IsFragment(chunk); ++position) {
    const ChunkId fragment = FragmentId(chunk, position);
    replication::ReplicaInfo info;
    if (!disks.CheckResponsive(fragment).ok()) continue;
    const Status known = disks.Query(fragment, &info);
    if (known.code() == StatusCode::kUnknownChunk) continue;
    if (!IsVerified(info.accepted)) info = disks.ReadOnlyReplica(fragment).value_or(info);
    if (IsVerified(info.accepted) && (!newest || info.accepted > newest->accepted)) newest = info;
  }
  return newest;
}

Result<ReadData> ColdReads::Read(const wire::ReadRequest& request) {
  ReadData read{.stamp = request.want, .offset = request.offset - request.offset % kBlockBytes};
  CAIRN_RETURN_IF_ERROR(WithStripe(request.chunk, request.want, [&](const Known& known) -> Status {
    read.chunk_length = known.index->stripe().length();
    if (request.offset >= read.chunk_length) return Status::Ok();
    const uint64_t end =
        std::min(BlocksTouched(0, request.offset + request.length) * kBlockBytes, read.chunk_length);
    CAIRN_ASSIGN_OR_RETURN(wire::Bytes frames, ReadFrames(fragments_, *known.layout, *known.index,
                                                          read.offset / kFrameBytes, FramesIn(end)));
    read.data = net::SharedBytes::Own(std::move(frames));
    read.data.bytes = read.data.bytes.subspan(read.offset % kFrameBytes, end - read.offset);
    return Status::Ok();
  }));
  read.checksums = StoredChecksums(request.chunk, read.offset, read.data.bytes);
  return read;
}

Result<wire::ExtentsReply> ColdReads::Extents(const wire::ExtentsRequest& request) {
  wire::ExtentsReply reply;
  CAIRN_RETURN_IF_ERROR(WithStripe(request.chunk, request.want, [&](const Known& known) {
    reply = known.index->ExtentsFrom(request.offset);
    return Status::Ok();
  }));
  return reply;
}

Result<wire::DigestsReply> ColdReads::Digests(const wire::DigestsRequest& request) {
  if (request.of_blocks || request.want == Stamp{}) return NoSuchStripe();
  wire::DigestsReply reply;
  const uint64_t end = request.offset + request.length;
  for (uint64_t at = request.offset; at < end; at += wire::kMaxTransferBytes) {
    const auto length = static_cast<uint32_t>(std::min<uint64_t>(wire::kMaxTransferBytes, end - at));
    CAIRN_ASSIGN_OR_RETURN(const ReadData read, Read({request.chunk, request.want, true, at, length}));
    reply.chunk_length = read.chunk_length;
    for (ByteSpan rest = read.data.bytes; !rest.empty();) {
      const ByteSpan range = rest.first(std::min<size_t>(rest.size(), wire::kDigestRangeBytes));
      reply.digests.push_back(wire::DigestOfRange(range));
      rest = rest.subspan(range.size());
    }
    if (read.data.size() < length) break;
  }
  return reply;
}

Status ColdReads::WithStripe(ChunkId chunk, Stamp want, const std::function<Status(const Known&)>& use) {
  if (auto known = Cached(chunk, want); known && AddIndex(&*known).ok() && use(*known).ok())
    return Status::Ok();
  if (!FindFragment(disks_, chunk)) return NoSuchStripe();
  CAIRN_ASSIGN_OR_RETURN(Known known, Locate(chunk, want));
  CAIRN_RETURN_IF_ERROR(AddIndex(&known));
  return use(known);
}

std::optional<ColdReads::Known> ColdReads::Cached(ChunkId chunk, Stamp want) {
  const MutexLock lock(mu_);
  const auto found = known_.find(chunk);
  if (found == known_.end() || !HasStamp(*found->second.layout, want)) return std::nullopt;
  if (clock_.NowNanos() - found->second.asked_ns > kRelocateNanos) {
    found->second.asked_ns = clock_.NowNanos();
    ask_master_(chunk);
  }
  return found->second;
}

Result<ColdReads::Known> ColdReads::Locate(ChunkId chunk, Stamp want) {
  const int64_t asked_ns = clock_.NowNanos();
  ask_master_(chunk);
  const MutexLock lock(mu_);
  for (int64_t waited_ns = 0; waited_ns < kLocateTimeoutNanos; waited_ns = clock_.NowNanos() - asked_ns) {
    if (const auto found = known_.find(chunk); found != known_.end() && found->second.located_ns >= asked_ns)
      return HasStamp(*found->second.layout, want) ? Result<Known>(found->second) : NoSuchStripe();
    located_.WaitFor(mu_, std::chrono::nanoseconds(kLocateTimeoutNanos - waited_ns));
  }
  return Status(StatusCode::kUnavailable,
                "the master does not say where the fragments of chunk " + ToString(chunk) + " are");
}

Status ColdReads::AddIndex(Known* known) {
  if (known->index) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(StripeIndex index, ReadStripeIndex(fragments_, *known->layout));
  known->index = std::make_shared<const StripeIndex>(std::move(index));
  const MutexLock lock(mu_);
  const auto found = known_.find(ChunkId(known->layout->chunk()));
  if (found != known_.end() && found->second.layout->stamp().epoch() == known->layout->stamp().epoch())
    found->second.index = known->index;
  return Status::Ok();
}

void ColdReads::OnLocated(proto::StripeLayout layout) {
  if (!CheckShape(layout.stripe()).ok()) layout.clear_stripe();
  const int64_t now_ns = clock_.NowNanos();
  const MutexLock lock(mu_);
  if (known_bytes_ > kKnownStripesBytes) {
    known_bytes_ = 0;
    for (auto& [chunk, known] : known_) known.index = nullptr;
    // Threads may still wait for the newest.
    std::erase_if(known_,
                  [&](const auto& each) { return now_ns - each.second.located_ns > kLocateTimeoutNanos; });
  }
  Known& known = known_[ChunkId(layout.chunk())];
  if (!known.layout || known.layout->stamp().epoch() != layout.stamp().epoch()) {
    known.index = nullptr;
    known_bytes_ += 2 * FragmentHeaderBytes(layout.stripe().length());
  }
  known.layout = std::make_shared<const proto::StripeLayout>(std::move(layout));
  known.located_ns = known.asked_ns = now_ns;
  located_.NotifyAll();
}

}  // namespace cairn::chunkserver
