#include "client/write/unsynced_writes.h"

#include <gtest/gtest.h>

#include <vector>

namespace cairn::client {
namespace {

class UnsyncedWritesTest : public ::testing::Test {
 protected:
  static ChunkPlace Place(uint64_t chunk) { return {.chunk = ChunkId(chunk), .config = {.write_quorum = 2}}; }
  static ChunkPlace Recovered(uint64_t chunk, uint64_t epoch, uint64_t seq) {
    ChunkPlace place = Place(chunk);
    place.recoveries.push_back({place.chunk, {Epoch(epoch), seq}});
    return place;
  }

  const InodeId file_{7};
  const InodeId other_{8};
  const Stamp written_{Epoch(10), 5};
  UnsyncedWrites writes_{3};
};

TEST_F(UnsyncedWritesTest, OnlyALaterRecoveryBelowTheWriteIsALoss) {
  writes_.Note(file_, Place(1), written_);
  EXPECT_FALSE(writes_.TakeLoss(file_, Recovered(1, 10, 4)));
  EXPECT_FALSE(writes_.TakeLoss(file_, Recovered(1, 11, 5)));
  EXPECT_FALSE(writes_.TakeLoss(file_, Recovered(2, 11, 4)));
  EXPECT_TRUE(writes_.TakeLoss(file_, Recovered(1, 11, 4)));
  EXPECT_FALSE(writes_.TakeLoss(file_, Recovered(1, 11, 4)));
}

TEST_F(UnsyncedWritesTest, NeitherLaterWritesNorAForkHideALoss) {
  writes_.Note(file_, Place(1), written_);
  ChunkPlace place = Recovered(1, 11, 4);
  writes_.Note(file_, place, {Epoch(12), 9});
  place.chunk = ChunkId(2);
  EXPECT_TRUE(writes_.TakeLoss(file_, place));
}

TEST_F(UnsyncedWritesTest, BeyondTheLimitOnlyTheOldestChunkGoes) {
  for (uint64_t chunk = 1; chunk <= 4; ++chunk)
    writes_.Note(chunk < 4 ? file_ : other_, Place(chunk), written_);
  EXPECT_FALSE(writes_.TakeLoss(file_, Recovered(1, 11, 0)));
  EXPECT_TRUE(writes_.TakeLoss(file_, Recovered(2, 11, 0)));
  EXPECT_TRUE(writes_.TakeLoss(other_, Recovered(4, 11, 0)));
}

TEST_F(UnsyncedWritesTest, AFileIsInDoubtIfAQuorumForgotSinceItsWrite) {
  writes_.Note(file_, Place(1), written_);
  const uint64_t notes = writes_.notes();
  writes_.Note(other_, Place(2), written_);
  EXPECT_TRUE(writes_.InDoubt(std::vector{Epoch(11), Epoch(9), Epoch()}).empty());
  writes_.ForgetThrough(notes);
  EXPECT_EQ(writes_.InDoubt(std::vector{Epoch(11), Epoch(12), Epoch()}), std::vector{other_});
}

}  // namespace
}  // namespace cairn::client
