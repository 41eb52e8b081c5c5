#include "master/recovery/unknown_replicas.h"

#include <gtest/gtest.h>

#include "common/clock.h"

namespace cairn::master {
namespace {

// Reports `count` replicas at once; returns how many of them may be erased.
int ErasedOf(UnknownReplicas& unknown, uint64_t first, uint64_t count, int64_t now_seconds = 0) {
  for (uint64_t i = 0; i < count; ++i) unknown.Found(ServerId(1), ChunkId(first + i));
  int erased = 0;
  for (uint64_t i = 0; i < count; ++i)
    erased += unknown.MayErase(ServerId(1), ChunkId(first + i), 1, now_seconds * kNanosPerSecond);
  return erased;
}

TEST(UnknownReplicas, OneTooManyHoldsAllUntilEachIsApproved) {
  UnknownReplicas unknown(10);
  EXPECT_EQ(ErasedOf(unknown, 1, 11), 0);
  EXPECT_EQ(unknown.held(), 11u);
  for (const uint64_t chunk : {1, 2, 3}) unknown.Approve(ServerId(1), ChunkId(chunk));
  EXPECT_EQ(ErasedOf(unknown, 1, 11, 100'000), 3);
}

TEST(UnknownReplicas, ATrickleCountsForAnHourAlsoOverReconnections) {
  UnknownReplicas unknown(10);
  EXPECT_EQ(ErasedOf(unknown, 1, 10), 10);
  unknown.ForgetServer(ServerId(1));
  EXPECT_EQ(ErasedOf(unknown, 20, 1, 3000), 0);
  EXPECT_EQ(ErasedOf(unknown, 30, 5, 4000), 5);
}

}  // namespace
}  // namespace cairn::master
