// Encoding, verifying, reading and rebuilding a stripe, without servers.

#include <gtest/gtest.h>

#include <fstream>
#include <random>

#include "common/stripes/stripe_coding.h"
#include "common/stripes/stripe_reader.h"

namespace cairn::chunkserver {
namespace {

constexpr ChunkId kCoded{7};

// Runs of noise, text and zeros.
wire::Bytes MixedBytes(uint64_t seed, size_t length) {
  std::mt19937_64 random(seed);
  wire::Bytes bytes;
  for (int run = 0; bytes.size() < length; ++run) {
    for (uint64_t left = random() % 90'000 + 1; left != 0; --left)
      bytes.push_back(static_cast<std::byte>(run % 3 == 0 ? random() : run % 3 == 1 ? left % 7 : 0));
  }
  bytes.resize(length);
  return bytes;
}

// A stripe in memory. Checksums are made on reading, so changed bytes pass them.
struct Holders {
  Holders(wire::Bytes data, uint32_t k, uint32_t m, bool compressed) : replica(std::move(data)) {
    layout.set_chunk(kCoded.value());
    layout.mutable_stamp()->set_epoch(4);
    proto::Stripe& stripe = *layout.mutable_stripe();
    stripe.set_data_fragments(k);
    stripe.set_parity_fragments(m);
    stripe.set_compressed(compressed);
    stripe.set_length(replica.size());
    for (uint32_t server = 1; server <= k + m; ++server) layout.add_sources()->set_server(server);
    fragments.assign(k + m, wire::Bytes(FragmentLength(stripe)));
    stripe = *EncodeStripe(layout, Source(), [this](size_t position, uint64_t offset, ByteSpan bytes) {
      std::ranges::copy(bytes, &fragments[position][offset]);
      return Status::Ok();
    });
  }

  ReplicaSource Source() const {
    return [this](uint64_t at) {
      return net::SharedBytes{ByteSpan(replica).subspan(at, std::min(kColdStepBytes, replica.size() - at)),
                              nullptr};
    };
  }

  void Serve(const net::Peer&, const wire::ReadRequest& request, const net::DataClient::Callback& done) {
    const size_t position = PositionOf(request.chunk);
    if (lost[position])
      return done({}, wire::Encode(wire::ReadReply{.status = {StatusCode::kUnknownChunk, "gone"}}), {});
    const ByteSpan bytes = ByteSpan(fragments[position]).subspan(request.offset, request.length);
    wire::ReadReply reply{.offset = request.offset,
                          .checksums = StoredChecksums(request.chunk, request.offset, bytes)};
    for (size_t block = 0; rotten && block < reply.checksums.size(); ++block)
      reply.checksums[block] ^= (request.offset / kBlockBytes + block) % 3 == position % 3 ? 1 : 0;
    done({}, wire::Encode(reply), {bytes, nullptr});
  }

  Result<wire::Bytes> Read() {
    CAIRN_ASSIGN_OR_RETURN(const StripeIndex index, ReadStripeIndex(reader, layout));
    return ReadFrames(reader, layout, index, 0, index.frames());
  }
  bool ReadsRight() {
    const Result<wire::Bytes> read = Read();
    return read.ok() && *read == replica;
  }
  // Empty if it fails.
  wire::Bytes Rebuilt(size_t position) {
    wire::Bytes made(fragments[position].size());
    const Status status =
        RebuildFragment(reader, layout, position, [&](size_t, uint64_t offset, ByteSpan bytes) {
          std::ranges::copy(bytes, &made[offset]);
          return Status::Ok();
        });
    return status.ok() ? made : wire::Bytes();
  }
  Status Verify() { return VerifyStripe(reader, layout, Source()); }
  void Flip(size_t position) { fragments[position][OffsetOfRow(layout.stripe(), 0) + 9] ^= std::byte{1}; }

  wire::Bytes replica;
  proto::StripeLayout layout;
  std::vector<wire::Bytes> fragments;
  Positions lost;
  Positions reported;
  bool rotten = false;  // every third block of each fragment fails its checksum
  FragmentReader reader{{std::bind_front(&Holders::Serve, this),
                         [this](ChunkId fragment, ServerId, uint64_t) { reported.set(PositionOf(fragment)); },
                         SystemClock::Get()}};
};

void TryAllLosses(Holders& stripe) {
  const size_t count = stripe.fragments.size();
  for (uint64_t pattern = 0; pattern < 1U << count; ++pattern) {
    stripe.lost = pattern;
    if (stripe.lost.count() > stripe.layout.stripe().parity_fragments()) {
      EXPECT_TRUE(stripe.Read().code() == StatusCode::kCorrupt || stripe.ReadsRight()) << stripe.lost;
      continue;
    }
    EXPECT_TRUE(stripe.ReadsRight()) << stripe.lost;
    for (size_t position = 0; position < count; ++position)
      EXPECT_TRUE(!stripe.lost[position] || stripe.Rebuilt(position) == stripe.fragments[position])
          << stripe.lost;
  }
}

TEST(Stripes, EveryPatternOfLossesDecodesOrFails) {
  for (const auto& [k, m] : {std::pair(1U, 2U), {2, 1}, {4, 2}, {5, 3}}) {
    for (const size_t length : {1, 65'536, 700'001}) {
      for (const bool compressed : {false, true}) {
        Holders stripe(MixedBytes(k + length, length), k, m, compressed);
        EXPECT_TRUE(stripe.Verify().ok());
        TryAllLosses(stripe);
        stripe.lost = FirstPositions(m + 1);
        EXPECT_EQ(stripe.Read().code(), StatusCode::kCorrupt);
      }
    }
  }
}

TEST(Stripes, ZerosTakeNoRows) {
  Holders stripe(wire::Bytes(300'000), 12, 4, false);
  EXPECT_EQ(RowsOf(stripe.layout.stripe()), 0U);
  EXPECT_TRUE(stripe.Verify().ok() && stripe.ReadsRight());
}

TEST(Stripes, BadBlocksInEveryFragmentAreDecodedAround) {
  Holders stripe(MixedBytes(1, 900'000), 4, 2, true);
  stripe.rotten = true;
  EXPECT_TRUE(stripe.ReadsRight());
  EXPECT_TRUE(stripe.Rebuilt(2) == stripe.fragments[2]);
  EXPECT_EQ(stripe.reported, FirstPositions(6));
}

TEST(Stripes, WrongBytesWithRightChecksumsAreFoundOut) {
  for (size_t position = 0; position < 6; ++position) {
    Holders stripe(MixedBytes(2, 900'000), 4, 2, false);
    stripe.Flip(position);
    EXPECT_EQ(stripe.Verify().code(), StatusCode::kCorrupt);
    EXPECT_TRUE(stripe.ReadsRight());
    EXPECT_EQ(stripe.reported, Positions().set(position) & FirstPositions(4));
  }
}

TEST(Stripes, AStripeMustEqualTheSecondReplica) {
  Holders stripe(MixedBytes(3, 5'000'000), 4, 2, true);
  EXPECT_TRUE(stripe.Verify().ok());
  stripe.replica.back() ^= std::byte{1};
  EXPECT_EQ(stripe.Verify().code(), StatusCode::kCorrupt);
}

TEST(Stripes, ARebuiltFragmentMustMatchItsHash) {
  Holders stripe(MixedBytes(4, 900'000), 4, 2, false);
  stripe.Flip(4);
  stripe.lost.set(0);
  EXPECT_TRUE(stripe.Rebuilt(0) == stripe.fragments[0]);
  EXPECT_EQ(stripe.reported, Positions().set(4));
  stripe.lost.set(5);
  EXPECT_TRUE(stripe.Rebuilt(0).empty());
}

// The sample has the header and the one row of both parities. It must never be made again.
TEST(Stripes, Format1IsRead) {
  Holders stripe(MixedBytes(5, 250'001), 2, 2, true);
  std::ifstream sample(CAIRN_SAMPLE, std::ios::binary);
  for (const size_t position : {2, 3})
    ASSERT_TRUE(
        sample.read(reinterpret_cast<char*>(stripe.fragments[position].data()), kBlockBytes + kCellBytes));
  stripe.lost = FirstPositions(2);
  *stripe.layout.mutable_stripe() = StripeIndex::Parse(stripe.fragments[2])->stripe();
  EXPECT_TRUE(stripe.ReadsRight());
  EXPECT_FALSE(stripe.Rebuilt(1).empty());
}

}  // namespace

}  // namespace cairn::chunkserver
