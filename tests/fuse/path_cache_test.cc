#include "fuse/caches/path_cache.h"

#include <gtest/gtest.h>
#include <sched.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <random>
#include <thread>

#include "fuse/callers/reply_watch.h"

namespace cairn::fuse {
namespace {

class PathCacheTest : public ::testing::Test {
 protected:
  using Kind = ThreadState::Kind;
  static constexpr InodeId kParent{7};
  static constexpr InodeId kOther{8};
  static constexpr std::chrono::milliseconds kConsumedAfter{100};

  bool Reply(pid_t thread) {
    const auto grant = paths_.Grant(kParent, thread, paths_.BeginLookup(thread));
    if (grant) paths_.Replied(*grant);
    return grant.has_value();
  }

  std::atomic<int> inspections_{0};
  std::function<ThreadState()> state_ = [] { return ThreadState{.kind = Kind::kIdle}; };
  PathCache paths_{kConsumedAfter, [this](pid_t) {
                     ++inspections_;
                     return state_();
                   }};
};

TEST_F(PathCacheTest, TheNextLookupOfAThreadStartsTheTimeout) {
  ASSERT_TRUE(Reply(1));
  const auto began = std::chrono::steady_clock::now();
  paths_.BeginLookup(1);
  paths_.AwaitExpired(kParent);
  EXPECT_GT(std::chrono::steady_clock::now() - began, PathCache::kTimeout);
  EXPECT_EQ(inspections_, 0);
}

TEST_F(PathCacheTest, AStarvedThreadIsAwaitedUntilItHasRun) {
  state_ = [this] { return ThreadState{.kind = Kind::kRunnable, .cpu_ticks = inspections_ < 80 ? 5U : 9U}; };
  ASSERT_TRUE(Reply(1));
  paths_.AwaitExpired(kParent);
  EXPECT_EQ(inspections_, 80);
}

TEST_F(PathCacheTest, AHiddenThreadIsGivenTime) {
  state_ = [] { return ThreadState{}; };
  const auto began = std::chrono::steady_clock::now();
  ASSERT_TRUE(Reply(1));
  paths_.AwaitExpired(kParent);
  EXPECT_GT(std::chrono::steady_clock::now() - began, kConsumedAfter + PathCache::kTimeout);
}

TEST_F(PathCacheTest, SleepBeforeTheReplyProvesNothing) {
  const uint64_t grant = paths_.Grant(kParent, 1, paths_.BeginLookup(1)).value_or(0);
  std::thread recall([this] { paths_.AwaitExpired(kParent); });
  std::this_thread::sleep_for(2 * PathCache::kTimeout);
  EXPECT_EQ(inspections_, 0);
  paths_.Replied(grant);
  recall.join();
  EXPECT_EQ(inspections_, 1);
}

TEST_F(PathCacheTest, ALookupThatOverlapsARecallIsNotCached) {
  const uint64_t moment = paths_.BeginLookup(1);
  paths_.AwaitExpired(kParent);
  EXPECT_FALSE(paths_.Grant(kParent, 1, moment));
}

TEST_F(PathCacheTest, AnotherDirectoryWaitsOnlyAfterARename) {
  ASSERT_TRUE(Reply(1));
  paths_.AwaitExpired(kOther);
  EXPECT_EQ(inspections_, 0);
  paths_.MovedFrom(kParent);
  paths_.AwaitExpired(kOther);
  EXPECT_EQ(inspections_, 1);
}

TEST_F(PathCacheTest, WhatCannotBeTrackedIsNotCached) {
  EXPECT_FALSE(Reply(0));
  for (size_t i = 1; i <= PathCache::kMaxTracked; ++i) ASSERT_TRUE(Reply(static_cast<pid_t>(i)));
  EXPECT_FALSE(Reply(1000));
  EXPECT_TRUE(Reply(1000)) << "the oldest thread was found idle";
}

TEST(ThreadStateTest, ThisThreadRunsAndAnEndedOneIsIdle) {
  EXPECT_EQ(InspectThread(gettid()).kind, ThreadState::Kind::kRunnable);
  const pid_t child = fork();
  if (child == 0) _exit(0);
  ASSERT_EQ(waitpid(child, nullptr, 0), child);
  EXPECT_EQ(InspectThread(child).kind, ThreadState::Kind::kIdle);
}

TEST(ThreadStateTest, ARunningThreadIsNotTakenForBlockedInAnotherPidNamespace) {
  constexpr int kNotPermitted = 77;
  const auto in_child = [](const auto& work) {
    const pid_t child = fork();
    if (child == 0) _exit(work());
    int status = 0;
    return waitpid(child, &status, 0) == child && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
  };
  const auto look = [] {
    const pid_t number = OwnNumberInProc();
    return InspectInProc(number).kind == ThreadState::Kind::kRunnable && !MayBeBlockedOnPage(number) ? 0 : 1;
  };
  const int result = in_child([&] { return unshare(CLONE_NEWPID) == 0 ? in_child(look) : kNotPermitted; });
  if (result == kNotPermitted) GTEST_SKIP() << "a PID namespace needs root";
  EXPECT_EQ(result, 0);
}

TEST(ThreadStateTest, NeitherANameNorATruncatedLineMisleads) {
  const std::string alphabet = ") (S\n1";
  for (uint32_t seed = 0; seed < 500; ++seed) {
    std::mt19937 random(seed);
    std::string line = "12 (";
    for (size_t n = random() % 16; n > 0; --n) line += alphabet[random() % alphabet.size()];
    line += ") R 1 2 3 0 -1 4194304 80 0 0 0 " + std::to_string(seed);
    EXPECT_EQ(ParseThreadState(line.substr(0, random() % line.size())).kind, ThreadState::Kind::kUnknown)
        << line;
    const ThreadState state = ParseThreadState(line + " 7 0 0");
    EXPECT_EQ(state.kind, ThreadState::Kind::kRunnable) << line;
    EXPECT_EQ(state.cpu_ticks, seed + 7) << line;
  }
}

}  // namespace
}  // namespace cairn::fuse
