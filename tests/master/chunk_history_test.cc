#include "master/chunks/chunk_history.h"

#include <gtest/gtest.h>

#include "common/clock.h"

namespace cairn::master {
namespace {

TEST(ChunkHistoryTest, TheNewestEventsOfTheChunksTouchedLastAreToldWithTheirTimes) {
  ChunkHistory history(/*max_chunks=*/2, /*max_events=*/2);
  history.Add(ChunkId(1), 0, "first");
  history.Add(ChunkId(2), 0, "of another");
  history.Add(ChunkId(1), 61 * kNanosPerSecond, "second");
  history.Add(ChunkId(1), 86'400 * kNanosPerSecond, "third");
  history.Add(ChunkId(3), 0, "of a third");
  EXPECT_EQ(history.Of(ChunkId(1)), (std::vector<std::string>{"1970-01-01T00:01:01Z second", "1970-01-02T00:00:00Z third"}));
  EXPECT_TRUE(history.Of(ChunkId(2)).empty());
}

}  // namespace
}  // namespace cairn::master
