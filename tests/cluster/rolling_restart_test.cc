// docs/operations/upgrades.md: every part but the mount is restarted, one after the other, while programs work on the mount. With
// CAIRN_OLD_BIN_DIR the cluster was started with the binaries there (an older version of the release line) and the mount keeps them.
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <thread>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/harness.h"

namespace cairn::cluster_test {
namespace {

std::string Content(int round, int i) { return Pattern(static_cast<uint64_t>(round * 100 + i), 20'000 + static_cast<size_t>(i) * 7'001); }

TEST(RollingRestart, NothingFailsWhileServersAreReplacedOneAfterTheOther) {
  const char* old = std::getenv("CAIRN_OLD_BIN_DIR");
  LocalCluster::Options options;
  if (old != nullptr) options.binaries = old;
  auto cluster = LocalCluster::Start(options);
  ASSERT_NE(cluster, nullptr);
  cluster->UseThisBuild();
  const pid_t mount = cluster->Pid("mount");
  ASSERT_GT(mount, 0);
  constexpr int kFiles = 20;
  for (int i = 0; i < kFiles; ++i) ASSERT_EQ(WriteFile(cluster->Path("kept" + std::to_string(i)), Content(0, i), true), 0);

  std::atomic<bool> stop{false};
  std::atomic<int> errors{0}, wrong{0}, rounds{0};
  std::atomic<int64_t> longest_ms{0};
  std::thread load([&] {
    for (int round = 1; !stop.load(); ++round) {
      for (int i = 0; i < kFiles && !stop.load(); ++i) {
        const int64_t start = NowMillis();
        const std::string name = cluster->Path("w" + std::to_string(i)), made = name + ".new";
        if (WriteFile(made, Content(round, i), i % 4 == 0) != 0 || rename(made.c_str(), name.c_str()) != 0) ++errors;
        if (ReadFile(name) != Content(round, i)) ++wrong;
        longest_ms.store(std::max(longest_ms.load(), NowMillis() - start));
      }
      ++rounds;
    }
  });
  for (const char* part : {"master", "cs1", "cs2", "cs3"}) {
    const int before = rounds.load();
    cluster->Down({"--only", part});
    cluster->Up({"--only", part});
    EXPECT_TRUE(WaitUntil([&] { return cluster->Status().value("health", "") == "healthy"; }, 60'000, 200)) << part << cluster->Cairn({"status"}).out;
    EXPECT_TRUE(WaitUntil([&] { return rounds.load() > before; }, 60'000)) << "the load stands still after the restart of " << part;
  }
  stop.store(true);
  load.join();
  EXPECT_EQ(errors.load(), 0);
  EXPECT_EQ(wrong.load(), 0);
  EXPECT_EQ(cluster->Pid("mount"), mount) << "it went on";
  Figure("master and three chunkservers restarted" + std::string(old != nullptr ? " with a newer version" : "") + " under " +
         std::to_string(rounds.load() * kFiles) + " files written, renamed and read: longest " + std::to_string(longest_ms.load()) + " ms");
  cluster->Down({"--only", "mount"});
  cluster->Up({"--only", "mount"});
  for (int i = 0; i < kFiles; ++i) ASSERT_EQ(ReadFile(cluster->Path("kept" + std::to_string(i))), Content(0, i)) << i;
  const RunResult fsck = cluster->Cairn({"fsck"});
  EXPECT_EQ(fsck.exit_code, 0) << fsck.Both();
}

}  // namespace
}  // namespace cairn::cluster_test
