// Lost servers and full disks, seen through a mount.
#include <gtest/gtest.h>
#include <sys/mount.h>

#include <filesystem>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/harness.h"

namespace cairn::cluster_test {
namespace {

int AppendTo(const std::string& path, const std::string& data) {
  const int fd = open(path.c_str(), O_WRONLY | O_APPEND | O_CLOEXEC);
  if (fd < 0) return errno;
  const int error = WriteWhole(fd, data);
  return close(fd) != 0 && error == 0 ? errno : error;
}

void Remount(LocalCluster& cluster) {
  cluster.Down({"--only", "mount"});
  cluster.Up({"--only", "mount"});
}

bool WaitForCount(const LocalCluster& cluster, const std::string& key, int count) {
  return WaitUntil(
      [&] {
        nlohmann::json status = cluster.Status();
        return status[key] == count || status[key] == std::to_string(count);
      },
      30'000, 200);
}

TEST(LostServers, ClosedAndOpenFilesGoOnFromTheirLastCopy) {
  LocalCluster::Options options;
  options.up_arguments = {"--master-flag=--repair-grace-ms=1000"};
  const auto cluster = LocalCluster::Start(options);
  ASSERT_NE(cluster, nullptr);
  ASSERT_EQ(WriteFile(cluster->Path("closed"), Pattern(1, 300'000), true), 0);
  ASSERT_EQ(WriteFile(cluster->Path("open"), "one "), 0);
  Remount(*cluster);
  ASSERT_TRUE(cluster->WaitHealthy(30'000));
  ASSERT_EQ(cluster->Cairn({"rebalance", "auto", "off"}).exit_code, 0);
  cluster->Up({"--chunkservers", "5"});
  const int fd = open(cluster->Path("open").c_str(), O_WRONLY | O_APPEND | O_SYNC | O_CLOEXEC);
  EXPECT_EQ(WriteWhole(fd, "two "), 0);
  cluster->Kill("cs1");
  cluster->Kill("cs2");
  EXPECT_EQ(WriteWhole(fd, "three"), 0);
  ASSERT_EQ(close(fd), 0);
  EXPECT_EQ(AppendTo(cluster->Path("closed"), "more"), 0);
  Remount(*cluster);
  EXPECT_TRUE(WaitForCount(*cluster, "chunks_below_policy", 0));
  cluster->Kill("cs3");
  EXPECT_EQ(ReadFile(cluster->Path("open")), "one two three");
  EXPECT_TRUE(ReadFile(cluster->Path("closed")) == Pattern(1, 300'000) + "more");
  EXPECT_EQ(Remove(cluster->Path("closed")), 0);
}

TEST(LostServers, ARefusedWriteLeavesTheFileReadable) {
  const auto cluster = LocalCluster::Start();
  ASSERT_NE(cluster, nullptr);
  ASSERT_EQ(WriteFile(cluster->Path("f"), "kept", true), 0);
  Remount(*cluster);
  ASSERT_TRUE(cluster->WaitHealthy(30'000));
  const std::string other = cluster->AddMount();
  cluster->Signal("cs1", SIGSTOP);  // the master notices only while the write waits
  cluster->Signal("cs2", SIGSTOP);
  EXPECT_EQ(AppendTo(cluster->Path("f"), " refused"), EIO);
  EXPECT_EQ(ReadFile(other + "/f"), "kept");
  cluster->Signal("cs1", SIGCONT);
  cluster->Signal("cs2", SIGCONT);
}

// Two of three disks are small, so the third replica runs ahead of the quorum.
class RunawayFile : public testing::Test {
 protected:
  void SetUp() override {
    cluster_ = LocalCluster::Start();
    ASSERT_NE(cluster_, nullptr);
    for (const std::string name : {"cs1", "cs2"}) {
      cluster_->Down({"--only", name});
      const std::string data = cluster_->DataOf(name);
      std::filesystem::copy(data, data + ".moved", std::filesystem::copy_options::recursive);
      if (mount("tmpfs", data.c_str(), "tmpfs", 0, "size=64m") != 0) {
        GTEST_SKIP() << "no permission to mount a tmpfs";
      }
      disks_.push_back(data);
      std::filesystem::copy(data + ".moved", data, std::filesystem::copy_options::recursive);
      cluster_->Up({"--only", name});
    }
    ASSERT_TRUE(cluster_->WaitHealthy(30'000));
  }
  void TearDown() override {
    if (cluster_ != nullptr) cluster_->Down();
    for (const std::string& disk : disks_) umount2(disk.c_str(), MNT_DETACH);
  }

  std::unique_ptr<LocalCluster> cluster_;
  std::vector<std::string> disks_;
};

TEST_F(RunawayFile, IsListedReadTruncatedAndDeletedFromAnotherMount) {
  const std::string path = cluster_->AddMount() + "/runaway";
  const std::string data = Pattern(3, size_t{62} << 20U);
  ASSERT_EQ(WriteFile(cluster_->Path("runaway"), data, true), ENOSPC);
  struct stat info{};
  ASSERT_EQ(stat(path.c_str(), &info), 0);
  ASSERT_GT(info.st_size, 5000);
  const std::string stored = ReadFile(path);
  EXPECT_EQ(stored.size(), static_cast<size_t>(info.st_size));
  EXPECT_TRUE(stored.starts_with(data.substr(0, 5000)));
  EXPECT_EQ(truncate(path.c_str(), info.st_size - 5000), 0);
  EXPECT_TRUE(ReadFile(cluster_->Path("runaway")) == stored.substr(0, stored.size() - 5000));
  EXPECT_EQ(WriteFile(path, ""), 0);
  EXPECT_EQ(cluster_->Cairn({"rm", "/runaway"}).exit_code, 0);
}

TEST_F(RunawayFile, IsTruncatedAndDeletedByTheMountThatStillBuffersItsRefusedWrites) {
  const std::string path = cluster_->Path("runaway");
  const std::string data = Pattern(3, size_t{62} << 20U);
  ASSERT_EQ(WriteFile(path, data, true), ENOSPC);
  const int fd = open(path.c_str(), O_WRONLY | O_CLOEXEC);
  EXPECT_EQ(ftruncate(fd, 5000), 0);
  EXPECT_EQ(close(fd), 0);
  EXPECT_TRUE(ReadFile(path) == data.substr(0, 5000));
  EXPECT_EQ(Remove(path), 0);
}

}  // namespace
}  // namespace cairn::cluster_test
