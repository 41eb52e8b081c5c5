// Reads from the files of a chunkserver of the same machine, with real processes: they happen, and are right whatever happens to the
// files meanwhile.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <cstdlib>
#include <random>
#include <thread>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/harness.h"
#include "tests/cluster/machines.h"

namespace cairn::cluster_test {
namespace {

constexpr size_t kMiB = 1 << 20;
constexpr size_t kBlock = 4096;

// Reads of the mount that were made locally so far.
int64_t LocalReads(const std::string& mount) {
  const auto stats = nlohmann::json::parse(Xattr(mount, "user.cairn.stats"), nullptr, false);
  return stats.is_object() ? stats.value("local_reads", int64_t{-1}) : -1;
}

// Blocks of a file at random, past the kernel's cache.
class Reader {
 public:
  explicit Reader(const std::string& path) : fd_(open(path.c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC)) {
    EXPECT_GE(fd_, 0) << std::strerror(errno);
    memory_.reset(std::aligned_alloc(kBlock, kBlock), std::free);
  }
  ~Reader() { close(fd_); }
  // The block, or the error.
  std::string Block(size_t number) {
    const ssize_t n = pread(fd_, memory_.get(), kBlock, static_cast<off_t>(number * kBlock));
    if (n < 0) return std::string("errno: ") + std::strerror(errno);
    return {static_cast<const char*>(memory_.get()), static_cast<size_t>(n)};
  }

 private:
  const int fd_;
  std::shared_ptr<void> memory_;
};

// Reads random blocks until `enough` reads were local; every block has to be that of `content`.
void ReadLocally(const std::string& mount, const std::string& path, const std::string& content, int64_t enough) {
  Reader reader(path);
  std::mt19937_64 random(1);
  const int64_t before = LocalReads(mount);
  ASSERT_GE(before, 0);
  EXPECT_TRUE(WaitUntil(
      [&] {
        for (int i = 0; i < 100; ++i) {
          const size_t block = random() % (content.size() / kBlock);
          EXPECT_TRUE(reader.Block(block) == content.substr(block * kBlock, kBlock)) << "block " << block;
        }
        return LocalReads(mount) - before >= enough || ::testing::Test::HasFailure();
      },
      30'000, 1));
}

void ReadAllTwice(const std::string& path, const std::string& content) {
  Reader reader(path);
  for (int round = 0; round < 2; ++round) {
    for (size_t block = 0; block < content.size() / kBlock; ++block)
      ASSERT_TRUE(reader.Block(block) == content.substr(block * kBlock, kBlock)) << "block " << block;
  }
}

TEST(LocalReads, AreMadeAndFollowWhatAnotherMountWrites) {
  auto cluster = LocalCluster::Start();
  ASSERT_NE(cluster, nullptr);
  const std::string other = cluster->AddMount();
  std::string content = Pattern(1, 16 * kMiB);
  ASSERT_EQ(WriteFile(cluster->Path("a"), content), 0);
  ReadLocally(other, other + "/a", content, 500);
  // A stream, too.
  const int64_t before = LocalReads(other);
  EXPECT_TRUE(ReadFile(other + "/a") == content);
  EXPECT_GE(LocalReads(other) - before, 8);

  // One mount writes, the other one sees each write as soon as it is there.
  Reader reader(other + "/a");
  const int writer = open(cluster->Path("a").c_str(), O_WRONLY | O_CLOEXEC);
  ASSERT_GE(writer, 0);
  std::mt19937_64 random(2);
  for (int round = 0; round < 200; ++round) {
    const size_t block = random() % 64;
    const std::string text = Pattern(random(), kBlock);
    ASSERT_EQ(pwrite(writer, text.data(), text.size(), static_cast<off_t>(block * kBlock)), static_cast<ssize_t>(kBlock));
    content.replace(block * kBlock, kBlock, text);
    for (const size_t look : {block, random() % 64, random() % 64})
      ASSERT_TRUE(reader.Block(look) == content.substr(look * kBlock, kBlock)) << "round " << round << ", block " << look;
  }
  close(writer);
  ReadLocally(other, other + "/a", content, 500);
}

TEST(LocalReads, GoOnWhileChunkserversDieAndSpaceIsGivenBack) {
  auto cluster = LocalCluster::Start({.up_arguments = {"--chunkserver-flag=--reclaim-patience-s=0"}});
  ASSERT_NE(cluster, nullptr);
  const std::string other = cluster->AddMount();
  const std::string content = Pattern(1, 8 * kMiB);
  ASSERT_EQ(WriteFile(cluster->Path("a"), content, true), 0);
  ReadLocally(other, other + "/a", content, 200);
  std::atomic<bool> stop{false};
  std::atomic<int> reads{0};
  std::thread reading([&] {
    Reader reader(other + "/a");
    std::mt19937_64 random(3);
    while (!stop) {
      const size_t block = random() % (content.size() / kBlock);
      EXPECT_TRUE(reader.Block(block) == content.substr(block * kBlock, kBlock)) << "block " << block;
      ++reads;
    }
  });
  // What lies beside it is replaced and reclaimed all the time.
  std::thread writing([&] {
    for (uint64_t round = 0; !stop; ++round) {
      EXPECT_EQ(WriteFile(cluster->Path("b"), Pattern(round, 64 * kMiB), true), 0);
      EXPECT_EQ(Remove(cluster->Path("b")), 0);
    }
  });
  for (const char* server : {"cs1", "cs2", "cs3"}) {
    std::this_thread::sleep_for(std::chrono::seconds(2));
    cluster->Kill(server);
    const int before = reads;
    EXPECT_TRUE(WaitUntil([&] { return reads > before + 100; }, 30'000));
    cluster->Up({"--only", server});
  }
  stop = true;
  reading.join();
  writing.join();
  EXPECT_TRUE(cluster->WaitHealthy(60'000)) << cluster->Status().dump(1);
  ReadLocally(other, other + "/a", content, 200);
}

TEST(LocalReads, AreNotMadeWhereAChunkserverForbidsThem) {
  auto cluster = LocalCluster::Start({.up_arguments = {"--chunkserver-flag=--no-local-reads"}});
  ASSERT_NE(cluster, nullptr);
  const std::string content = Pattern(1, 4 * kMiB);
  ASSERT_EQ(WriteFile(cluster->Path("a"), content, true), 0);
  ReadAllTwice(cluster->Path("a"), content);
  EXPECT_EQ(LocalReads(cluster->mount()), 0);
}

TEST(LocalReads, AreNotMadeFromAnotherMachine) {
  if (const std::string why = Machines::WhyNot(); !why.empty()) GTEST_SKIP() << why;
  auto machines = Machines::Start({.secure = false});
  ASSERT_NE(machines, nullptr);
  const std::string mount = machines->Mount("m1");
  ASSERT_FALSE(mount.empty());
  const std::string content = Pattern(1, 4 * kMiB);
  ASSERT_EQ(WriteFile(mount + "/a", content, true), 0);
  ReadAllTwice(mount + "/a", content);
  EXPECT_EQ(LocalReads(mount), 0);
}

}  // namespace
}  // namespace cairn::cluster_test
