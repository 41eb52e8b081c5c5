// Many programs at one mount, whose closes and direct writes wait for the quorum without a thread (fuse/deferred_answers.h).
#include <gtest/gtest.h>
#include <sys/wait.h>

#include <csignal>
#include <thread>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/harness.h"

namespace cairn::cluster_test {
namespace {

constexpr size_t kBlock = 4096;

// errno, or 0.
int WriteBlock(int fd, size_t block, const std::string& content) {
  alignas(kBlock) char bytes[kBlock];
  content.copy(bytes, kBlock, block * kBlock);
  return pwrite(fd, bytes, kBlock, static_cast<off_t>(block * kBlock)) == static_cast<ssize_t>(kBlock) ? 0 : errno;
}

void Together(size_t count, const std::function<void(size_t)>& work) {
  std::vector<std::jthread> threads;
  for (size_t i = 0; i < count; ++i) threads.emplace_back(work, i);
}

TEST(ManyWriters, WhatWasAcknowledgedOutlivesTheMount) {
  constexpr size_t kWriters = 100, kEach = 20;  // more than may wait without a thread
  auto cluster = LocalCluster::Start({.up_arguments = {"--master-flag=--session-lease-ms=5000"}});
  ASSERT_NE(cluster, nullptr);
  const std::string content = Pattern(1, kWriters * kEach * kBlock);
  const std::string doomed = cluster->AddMount();
  ASSERT_EQ(WriteFile(doomed + "/shared", std::string(content.size(), 'o')), 0);
  const int fd = open((doomed + "/shared").c_str(), O_WRONLY | O_DIRECT);
  ASSERT_GE(fd, 0);
  Together(kWriters, [&](size_t writer) {
    EXPECT_EQ(WriteFile(doomed + "/" + std::to_string(writer), Pattern(writer, 5000)), 0);
    for (size_t i = 0; i < kEach; ++i) EXPECT_EQ(WriteBlock(fd, i * kWriters + writer, content), 0);
  });
  cluster->KillMount(doomed);
  close(fd);
  EXPECT_TRUE(ReadFile(cluster->Path("shared")) == content);
  for (size_t writer = 0; writer < kWriters; ++writer) EXPECT_TRUE(ReadFile(cluster->Path(std::to_string(writer))) == Pattern(writer, 5000)) << writer;
}

TEST(ManyWriters, AMountThatIsToldToEndUnderThemKeepsWhatItAcknowledged) {
  constexpr size_t kWriters = 8, kBlocks = 512;
  auto cluster = LocalCluster::Start();
  ASSERT_NE(cluster, nullptr);
  const std::string content = Pattern(3, kWriters * kBlocks * kBlock);
  const std::string ending = cluster->AddMount();
  const pid_t pid = cluster->MountPid(ending);
  const int fd = open((ending + "/shared").c_str(), O_WRONLY | O_CREAT | O_DIRECT, 0644);
  ASSERT_GE(fd, 0);
  ASSERT_EQ(ftruncate(fd, static_cast<off_t>(content.size())), 0);
  std::vector<size_t> written(kWriters);
  Together(kWriters, [&](size_t writer) {
    // Until the mount is gone.
    for (size_t& n = written[writer]; WriteBlock(fd, writer * kBlocks + n % kBlocks, content) == 0;) {
      if (++n == 100 && writer == 0) kill(pid, SIGTERM);
    }
  });
  close(fd);
  const std::string read = ReadFile(cluster->Path("shared"));
  ASSERT_EQ(read.size(), content.size());
  for (size_t writer = 0; writer < kWriters; ++writer) {
    const size_t at = writer * kBlocks * kBlock, bytes = std::min(written[writer], kBlocks) * kBlock;
    EXPECT_EQ(read.compare(at, bytes, content, at, bytes), 0) << writer;
  }
}

class ManyWritersWithoutQuorum : public ::testing::Test {
 protected:
  static constexpr size_t kWriters = 4;

  void Start(const std::string& write_timeout_ms) {
    cluster_ = LocalCluster::Start({.up_arguments = {"--master-flag=--write-timeout-ms=" + write_timeout_ms}});
    ASSERT_NE(cluster_, nullptr);
    ASSERT_EQ(WriteFile(cluster_->Path("shared"), content_, true), 0);
  }
  void LoseQuorum() {
    cluster_->Kill("cs2");
    cluster_->Kill("cs3");
  }

  std::unique_ptr<LocalCluster> cluster_;
  const std::string content_ = Pattern(2, kWriters * kBlock);
};

TEST_F(ManyWritersWithoutQuorum, EachIsRefused) {
  ASSERT_NO_FATAL_FAILURE(Start("3000"));
  const int shared = open(cluster_->Path("shared").c_str(), O_WRONLY | O_DIRECT);
  ASSERT_GE(shared, 0);
  std::vector<int> own;
  for (size_t i = 0; i < kWriters; ++i) own.push_back(open(cluster_->Path(std::to_string(i)).c_str(), O_WRONLY | O_CREAT, 0644));
  LoseQuorum();
  Together(2 * kWriters, [&](size_t i) {
    if (i >= kWriters) {
      EXPECT_EQ(WriteBlock(shared, i - kWriters, content_), EIO);
      return;
    }
    EXPECT_EQ(WriteWhole(own[i], "buffered"), 0);
    EXPECT_EQ(close(own[i]) == 0 ? 0 : errno, EIO);
  });
  EXPECT_NE(Xattr(cluster_->Path("shared"), "user.cairn.error"), "");
  cluster_->Up();
  close(shared);
}

TEST_F(ManyWritersWithoutQuorum, WhoWaitsIsShownAndCanBeKilled) {
  ASSERT_NO_FATAL_FAILURE(Start("600000"));  // longer than this test may take
  const std::string path = cluster_->Path("shared");
  LoseQuorum();
  const pid_t writer = fork();
  if (writer == 0) _exit(WriteBlock(open(path.c_str(), O_WRONLY | O_DIRECT), 0, content_));
  EXPECT_TRUE(WaitUntil([&] { return cluster_->Cairn({"mount", "status", cluster_->mount(), "--json"}).out.find("\"Write\"") != std::string::npos; },
                        60'000, 200));
  ASSERT_EQ(kill(writer, SIGKILL), 0);
  int status = 0;
  EXPECT_TRUE(WaitUntil([&] { return waitpid(writer, &status, WNOHANG) == writer; }, 60'000));
  EXPECT_TRUE(WIFSIGNALED(status));
  cluster_->Up();
}

}  // namespace
}  // namespace cairn::cluster_test
