#include "common/stripes/stripe_coding.h"

#include <algorithm>
#include <cstring>

#include "common/stripes/stripe_reader.h"

namespace cairn {
namespace {

constexpr uint64_t kRowsAtOnce = 8;

bool SameBytes(ByteSpan one, ByteSpan other) {
  return one.size() == other.size() && std::memcmp(one.data(), other.data(), one.size()) == 0;
}

FragmentReader::Range RowsFrom(const proto::Stripe& stripe, uint64_t row, Positions wanted,
                               Positions excluded = {}) {
  return {OffsetOfRow(stripe, row), std::min(kRowsAtOnce, RowsOf(stripe) - row) * kCellBytes, wanted,
          excluded};
}

// A replica's frames in order, the last one padded with zeros.
class ReplicaFrames {
 public:
  ReplicaFrames(const ReplicaSource& replica, uint64_t length) : replica_(replica), length_(length) {}

  Result<ByteSpan> Next() {
    const uint64_t at = std::exchange(offset_, offset_ + kFrameBytes);
    if (at % kColdStepBytes == 0) {
      CAIRN_ASSIGN_OR_RETURN(const net::SharedBytes read, replica_(at));
      if (read.size() != std::min(kColdStepBytes, length_ - at))
        return Status(StatusCode::kStaleReplica, "the replica has another length than its record");
      step_.assign(read.bytes.begin(), read.bytes.end());
      step_.resize(FramesIn(read.size()) * kFrameBytes);
    }
    return ByteSpan(step_).subspan(at % kColdStepBytes, kFrameBytes);
  }

 private:
  const ReplicaSource& replica_;
  const uint64_t length_;
  uint64_t offset_ = 0;
  wire::Bytes step_;
};

// Takes `rows` rows from the front of `payload`, and returns each fragment's cells.
std::vector<wire::Bytes> CutRows(const proto::Stripe& stripe, uint64_t rows, wire::Bytes* payload) {
  const uint64_t k = stripe.data_fragments();
  payload->resize(std::max(payload->size(), rows * k * kCellBytes));
  std::vector<wire::Bytes> pieces(FragmentsOf(stripe), wire::Bytes(rows * kCellBytes));
  for (uint64_t cell = 0; cell < rows * k; ++cell)
    std::memcpy(&pieces[cell % k][cell / k * kCellBytes], &(*payload)[cell * kCellBytes], kCellBytes);
  payload->erase(payload->begin(), payload->begin() + static_cast<ptrdiff_t>(rows * k * kCellBytes));
  KnownPieces data{};
  WantedPieces parity{};
  for (size_t position = 0; position < k; ++position) data[position] = pieces[position].data();
  for (size_t position = k; position < pieces.size(); ++position) parity[position] = pieces[position].data();
  ComputePieces(k, data, parity, rows * kCellBytes);
  return pieces;
}

// Each parity stands in for one data fragment. Encoding again would only repeat an encoder's mistake.
bool ParitiesDecode(const proto::Stripe& stripe, const FragmentPieces& pieces) {
  const size_t k = stripe.data_fragments();
  wire::Bytes decoded(pieces[0].size());
  for (size_t parity = k; parity < FragmentsOf(stripe); ++parity) {
    KnownPieces known{};
    WantedPieces wanted{};
    for (size_t position = 0; position < k; ++position) known[position] = pieces[position].bytes.data();
    known[parity] = pieces[parity].bytes.data();
    known[parity % k] = nullptr;
    wanted[parity % k] = decoded.data();
    ComputePieces(k, known, wanted, decoded.size());
    if (!SameBytes(decoded, pieces[parity % k].bytes)) return false;
  }
  return true;
}

Status Unverified(const std::string& why) {
  return {StatusCode::kCorrupt, "the new fragments are wrong: " + why};
}

class StripeVerifier {
 public:
  StripeVerifier(FragmentReader& fragments, const proto::StripeLayout& layout)
      : fragments_(fragments), layout_(layout) {}

  Status Run(const ReplicaSource& replica) {
    CAIRN_ASSIGN_OR_RETURN(const StripeIndex index, ReadStripeIndex(fragments_, layout_));
    ReplicaFrames frames(replica, stripe_.length());
    FrameCodec codec;
    wire::Bytes decoded(kFrameBytes);
    for (uint64_t frame = 0; frame < index.frames(); ++frame) {
      const uint64_t size = index.OffsetOf(frame + 1) - index.OffsetOf(frame);
      if (payload_.size() - used_ < size) CAIRN_RETURN_IF_ERROR(ReadRows());
      CAIRN_ASSIGN_OR_RETURN(const ByteSpan expected, frames.Next());
      const ByteSpan stored = ByteSpan(payload_).subspan(std::exchange(used_, used_ + size), size);
      if (!codec.Unpack(index, frame, stored, decoded.data()) || !SameBytes(decoded, expected))
        return Unverified("they differ from this replica; `cairn cat --quorum=all` compares the replicas");
    }
    const wire::Bytes header = StripeIndex::Serialize(index.stored());
    CAIRN_ASSIGN_OR_RETURN(const FragmentPieces headers,
                           fragments_.ReadAsStored(layout_, {0, OffsetOfRow(stripe_, 0), all_}));
    for (int position = 0; position < stripe_.hashes_size(); ++position) {
      if (hashes_[position].Finish() != stripe_.hashes(position) ||
          !SameBytes(headers[position].bytes, header))
        return Unverified("one has another hash or header");
    }
    return Status::Ok();
  }

 private:
  Status ReadRows() {
    CAIRN_ASSIGN_OR_RETURN(const FragmentPieces pieces,
                           fragments_.ReadAsStored(layout_, RowsFrom(stripe_, row_, all_)));
    row_ += kRowsAtOnce;
    if (!ParitiesDecode(stripe_, pieces))
      return Unverified("a parity does not decode; check the servers' memory");
    for (size_t position = 0; position < hashes_.size(); ++position)
      hashes_[position].Add(pieces[position].bytes);
    payload_.erase(payload_.begin(), payload_.begin() + static_cast<ptrdiff_t>(std::exchange(used_, 0)));
    for (size_t at = 0; at < pieces[0].size(); at += kCellBytes) {
      for (size_t position = 0; position < stripe_.data_fragments(); ++position) {
        const ByteSpan cell = pieces[position].bytes.subspan(at, kCellBytes);
        payload_.insert(payload_.end(), cell.begin(), cell.end());
      }
    }
    return Status::Ok();
  }

  FragmentReader& fragments_;
  const proto::StripeLayout& layout_;
  const proto::Stripe& stripe_ = layout_.stripe();
  const Positions all_ = FirstPositions(FragmentsOf(stripe_));
  std::vector<ShortHash> hashes_{FragmentsOf(stripe_)};
  uint64_t row_ = 0;
  wire::Bytes payload_;
  size_t used_ = 0;  // of payload_
};

// False: the hash is wrong.
Result<bool> RebuildCells(FragmentReader& fragments, const proto::StripeLayout& layout, size_t position,
                          Positions excluded, const FragmentSink& write) {
  ShortHash hash;
  for (uint64_t row = 0; row < RowsOf(layout.stripe()); row += kRowsAtOnce) {
    const FragmentReader::Range range = RowsFrom(layout.stripe(), row, Positions().set(position), excluded);
    CAIRN_ASSIGN_OR_RETURN(const FragmentPieces pieces, fragments.Read(layout, range));
    hash.Add(pieces[position].bytes);
    CAIRN_RETURN_IF_ERROR(write(position, range.offset, pieces[position].bytes));
  }
  return hash.Finish() == layout.stripe().hashes(static_cast<int>(position));
}

}  // namespace

Result<proto::Stripe> EncodeStripe(const proto::StripeLayout& layout, const ReplicaSource& replica,
                                   const FragmentSink& write) {
  proto::StripeIndex index;
  index.set_chunk(layout.chunk());
  *index.mutable_stamp() = layout.stamp();
  index.mutable_stamp()->set_epoch(VerifiedEpoch(layout.stamp().epoch()));
  proto::Stripe& stripe = *index.mutable_stripe() = layout.stripe();
  std::vector<ShortHash> hashes(FragmentsOf(stripe));
  ReplicaFrames frames(replica, stripe.length());
  FrameCodec codec;
  wire::Bytes payload;
  for (uint64_t row = 0, left = FramesIn(stripe.length()); left != 0 || !payload.empty();
       row += kRowsAtOnce) {
    for (; left != 0 && payload.size() < kRowsAtOnce * stripe.data_fragments() * kCellBytes; --left) {
      CAIRN_ASSIGN_OR_RETURN(const ByteSpan frame, frames.Next());
      codec.Pack(frame, &index, &payload);
    }
    if (payload.empty()) break;
    const auto pieces =
        CutRows(stripe, std::min(kRowsAtOnce, RowsIn(payload.size(), stripe.data_fragments())), &payload);
    for (size_t position = 0; position < pieces.size(); ++position) {
      hashes[position].Add(pieces[position]);
      CAIRN_RETURN_IF_ERROR(write(position, OffsetOfRow(stripe, row), pieces[position]));
    }
  }
  for (ShortHash& hash : hashes) stripe.add_hashes(hash.Finish());
  const wire::Bytes header = StripeIndex::Serialize(index);
  for (size_t position = 0; position < hashes.size(); ++position)
    CAIRN_RETURN_IF_ERROR(write(position, 0, header));
  return stripe;
}

Status VerifyStripe(FragmentReader& fragments, const proto::StripeLayout& layout,
                    const ReplicaSource& replica) {
  return StripeVerifier(fragments, layout).Run(replica);
}

Status RebuildFragment(FragmentReader& fragments, const proto::StripeLayout& layout, size_t position,
                       const FragmentSink& write) {
  CAIRN_ASSIGN_OR_RETURN(const StripeIndex index, ReadStripeIndex(fragments, layout));
  CAIRN_RETURN_IF_ERROR(write(position, 0, StripeIndex::Serialize(index.stored())));
  CAIRN_ASSIGN_OR_RETURN(const bool right, RebuildCells(fragments, layout, position, {}, write));
  if (right) return Status::Ok();
  for (const Positions suspects : SuspectSets(layout.stripe())) {
    if (!suspects[position]) continue;
    const Result<bool> without = RebuildCells(fragments, layout, position, suspects, write);
    if (!without.ok() || !*without) continue;
    for (size_t other = 0; other < kMaxFragments; ++other) {
      if (suspects[other] && other != position) fragments.ReportDamage(layout, other, 0);
    }
    return Status::Ok();
  }
  return {StatusCode::kCorrupt, "the rebuilt fragment does not match its recorded hash"};
}

}  // namespace cairn
