#include "common/stripes/stripe_reader.h"

#include <algorithm>

namespace cairn {
namespace {

constexpr uint64_t kFramesAtOnce = 24;   // their rows fit one read, also with k = 1
constexpr size_t kMaxSuspectSets = 137;  // all pairs of 16

Result<StripeIndex> ReadIndexWithout(FragmentReader& fragments, const proto::StripeLayout& layout,
                                     Positions excluded) {
  CAIRN_ASSIGN_OR_RETURN(
      wire::Bytes header,
      fragments.ReadHeader(layout, FragmentHeaderBytes(layout.stripe().length()), excluded));
  CAIRN_ASSIGN_OR_RETURN(const uint32_t bytes, StripeIndex::BytesOf(header));
  if (bytes > header.size()) {
    CAIRN_ASSIGN_OR_RETURN(header, fragments.ReadHeader(layout, bytes, excluded));
  }
  CAIRN_ASSIGN_OR_RETURN(StripeIndex index, StripeIndex::Parse(header));
  if (index.stored().chunk() != layout.chunk() ||
      index.stored().stamp().epoch() != VerifiedEpoch(layout.stamp().epoch()) ||
      (layout.has_stripe() && index.stripe().SerializeAsString() != layout.stripe().SerializeAsString()))
    return Status(StatusCode::kCorrupt, "a fragment has the header of another stripe");
  return index;
}

// Up to kFramesAtOnce frames, and where they go.
struct FrameBatch {
  FragmentReader& fragments;
  const proto::StripeLayout& layout;
  const StripeIndex& index;
  uint64_t first;
  uint64_t end;
  std::byte* out;

  // False: a digest does not match.
  Result<bool> ReadWithout(Positions excluded) const {
    if (index.OffsetOf(first) == index.OffsetOf(end)) return true;
    const uint64_t k = index.stripe().data_fragments();
    const uint64_t first_cell = index.OffsetOf(first) / kCellBytes;
    const uint64_t last_cell = (index.OffsetOf(end) - 1) / kCellBytes;
    FragmentReader::Range range{OffsetOfRow(index.stripe(), first_cell / k),
                                (last_cell / k - first_cell / k + 1) * kCellBytes,
                                {},
                                excluded};
    for (uint64_t cell = first_cell; cell <= last_cell; ++cell) range.wanted.set(cell % k);
    CAIRN_ASSIGN_OR_RETURN(const FragmentPieces pieces, fragments.Read(layout, range));
    FrameCodec codec;
    wire::Bytes stored;
    for (uint64_t frame = first; frame < end; ++frame) {
      stored.clear();
      for (uint64_t at = index.OffsetOf(frame); at < index.OffsetOf(frame + 1);) {
        const uint64_t cell = at / kCellBytes;
        const ByteSpan part =
            pieces[cell % k].bytes.subspan((cell / k - first_cell / k) * kCellBytes + at % kCellBytes,
                                           std::min((cell + 1) * kCellBytes, index.OffsetOf(frame + 1)) - at);
        stored.insert(stored.end(), part.begin(), part.end());
        at += part.size();
      }
      if (!codec.Unpack(index, frame, stored, out + (frame - first) * kFrameBytes)) return false;
    }
    return true;
  }

  Status Read() const {
    CAIRN_ASSIGN_OR_RETURN(const bool right, ReadWithout({}));
    if (right) return Status::Ok();
    Status failure(StatusCode::kCorrupt, "the fragments of chunk " + ToString(ChunkId(layout.chunk())) +
                                             " do not decode to its digests");
    for (const Positions suspects : SuspectSets(index.stripe())) {
      const Result<bool> without = ReadWithout(suspects);
      if (without.code() == StatusCode::kUnavailable) failure = without.status();
      if (!without.ok() || !*without) continue;
      for (size_t position = 0; position < kMaxFragments; ++position) {
        if (suspects[position]) fragments.ReportDamage(layout, position, 0);
      }
      return Status::Ok();
    }
    return failure;
  }
};

}  // namespace

std::vector<Positions> SuspectSets(const proto::Stripe& stripe) {
  std::vector<Positions> sets;
  for (uint64_t set = 0; set < 1UL << FragmentsOf(stripe); ++set) {
    if (Positions(set).count() <= stripe.parity_fragments()) sets.emplace_back(set);
  }
  std::ranges::stable_sort(sets, {}, [](Positions set) { return set.count(); });
  sets.resize(std::min(sets.size(), kMaxSuspectSets));
  return sets;
}

Result<StripeIndex> ReadStripeIndex(FragmentReader& fragments, const proto::StripeLayout& layout) {
  Result<StripeIndex> index = ReadIndexWithout(fragments, layout, {});
  if (index.code() != StatusCode::kCorrupt) return index;
  for (size_t position = 0; position < kMaxFragments && !index.ok(); ++position) {
    Result<StripeIndex> alone = ReadIndexWithout(fragments, layout, ~Positions().set(position));
    if (alone.code() != StatusCode::kCorrupt) index = std::move(alone);
  }
  return index;
}

Result<wire::Bytes> ReadFrames(FragmentReader& fragments, const proto::StripeLayout& layout,
                               const StripeIndex& index, uint64_t first, uint64_t end) {
  end = std::min(end, index.frames());
  if (first >= end) return wire::Bytes();
  wire::Bytes bytes((end - first) * kFrameBytes);
  for (uint64_t frame = first; frame < end; frame += kFramesAtOnce) {
    const FrameBatch batch{fragments,
                           layout,
                           index,
                           frame,
                           std::min(end, frame + kFramesAtOnce),
                           &bytes[(frame - first) * kFrameBytes]};
    CAIRN_RETURN_IF_ERROR(batch.Read());
  }
  bytes.resize(std::min(bytes.size(), index.stripe().length() - first * kFrameBytes));
  return bytes;
}

}  // namespace cairn
