// How long mounts wait in an outage: `hard`, `bg` and their own timeouts.
#include <gtest/gtest.h>

#include <chrono>
#include <csignal>
#include <filesystem>
#include <functional>
#include <future>
#include <map>
#include <string>
#include <thread>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/harness.h"

namespace cairn::cluster_test {
namespace {

using Outcomes = std::map<std::string, std::future<int>>;

std::unique_ptr<LocalCluster> StartWithWriteTimeout(int timeout_ms) {
  return LocalCluster::Start(
      {.up_arguments = {"--master-flag=--write-timeout-ms=" + std::to_string(timeout_ms)}});
}

// Each call gets a directory, since the kernel serialises changes within one.
void PrepareCalls(const LocalCluster& cluster, const std::string& top, const std::string& mount) {
  for (const char* call : {"create", "overwrite", "truncate", "unlink", "rename", "read"}) {
    const std::filesystem::path directory = std::filesystem::path(top) / call;
    std::filesystem::create_directories(cluster.Path(directory));
    for (const char* name : {"a", "b"}) {
      ASSERT_EQ(WriteFile(cluster.Path(directory / name), "content"), 0);
      ASSERT_EQ(std::filesystem::file_size(mount / directory / name), 7U);  // recalls the writer
    }
  }
}

int ErrnoOf(int64_t result) { return result < 0 ? errno : 0; }

int ChangeAndSync(const std::string& path, const std::function<int64_t(int)>& change) {
  const int fd = open(path.c_str(), O_WRONLY | O_CLOEXEC);
  const int error = fd < 0 || change(fd) < 0 ? errno : ErrnoOf(fsync(fd));
  close(fd);
  return error;
}

Outcomes StartCalls(const std::string& top) {
  Outcomes calls;
  const auto start = [&](const std::string& name, const std::function<int(const std::string&)>& call) {
    calls[name] = std::async(std::launch::async, call, top + "/" + name + "/");
  };
  start("create", [](const std::string& in) { return WriteFile(in + "new", "new", true); });
  start("overwrite", [](const std::string& in) {
    return ChangeAndSync(in + "a", [](int fd) { return write(fd, "C", 1); });
  });
  start("truncate", [](const std::string& in) {
    return ChangeAndSync(in + "a", [](int fd) { return ftruncate(fd, 3); });
  });
  start("unlink", [](const std::string& in) { return Remove(in + "a"); });
  start("rename",
        [](const std::string& in) { return ErrnoOf(rename((in + "a").c_str(), (in + "b").c_str())); });
  start("read", [](const std::string& in) { return ReadFile(in + "a") == "content" ? 0 : EIO; });
  return calls;
}

void KillChunkservers(LocalCluster& cluster) {
  for (const char* server : {"cs1", "cs2", "cs3"}) cluster.Kill(server);
}

TEST(MountOutage, HardMountsAndLongerTimeoutsOutlastTheMastersTimeout) {
  const auto cluster = StartWithWriteTimeout(1'500);
  ASSERT_NE(cluster, nullptr);
  const std::map<std::string, std::string> mounts = {
      {"hard", cluster->AddMount("hard,write_timeout_ms=500,request_timeout_ms=500")},
      {"long", cluster->AddMount("write_timeout_ms=120000")}};
  for (const auto& [top, mount] : mounts) PrepareCalls(*cluster, top, mount);
  KillChunkservers(*cluster);
  std::map<std::string, Outcomes> calls;
  for (const auto& [top, mount] : mounts) calls[top] = StartCalls(std::filesystem::path(mount) / top);
  std::this_thread::sleep_for(std::chrono::seconds(LongTests() ? 70 : 5));
  cluster->Up();
  for (auto& [top, outcomes] : calls) {
    for (auto& [name, outcome] : outcomes) EXPECT_EQ(outcome.get(), 0) << top << " " << name;
    EXPECT_EQ(ReadFile(cluster->Path(top + "/create/new")), "new");
    EXPECT_EQ(ReadFile(cluster->Path(top + "/overwrite/a")), "Content");
    EXPECT_EQ(ReadFile(cluster->Path(top + "/truncate/a")), "con");
    EXPECT_FALSE(Exists(cluster->Path(top + "/unlink/a")));
    EXPECT_FALSE(Exists(cluster->Path(top + "/rename/a")));
  }
}

TEST(MountOutage, AShorterTimeoutEndsCallsThatTheMasterWouldHold) {
  const auto cluster = StartWithWriteTimeout(600'000);
  ASSERT_NE(cluster, nullptr);
  const std::string mount = cluster->AddMount("write_timeout_ms=500,request_timeout_ms=600000");
  PrepareCalls(*cluster, "short", mount);
  KillChunkservers(*cluster);
  Outcomes calls = StartCalls(mount + "/short");
  const auto hung = std::chrono::steady_clock::now() + std::chrono::seconds(30);
  for (const auto& [name, outcome] : calls)
    EXPECT_EQ(outcome.wait_until(hung), std::future_status::ready) << name;
  cluster->Up();
  for (auto& [name, outcome] : calls) EXPECT_EQ(outcome.get(), EIO) << name;
  EXPECT_EQ(ReadFile(cluster->Path("short/unlink/a")), "content") << "a refused delete must not happen later";
}

TEST(MountOutage, AHardMountEndsAfterItsKilledWriter) {
  const auto cluster = StartWithWriteTimeout(600'000);  // a request for new members stays unanswered
  ASSERT_NE(cluster, nullptr);
  const std::string mount = cluster->AddMount("hard,write_timeout_ms=500");
  ASSERT_EQ(WriteFile(mount + "/file", "content"), 0);
  for (const char* server : {"cs1", "cs2"}) cluster->Signal(server, SIGSTOP);
  const RunResult writer = RunProgram(
      {"/bin/dd", "if=/dev/zero", "of=" + mount + "/file", "count=1", "conv=notrunc,fsync"}, {}, 4);
  EXPECT_EQ(writer.exit_code, 128 + SIGKILL) << writer.Both();
  EXPECT_EQ(cluster->Cairn({"umount", mount}).exit_code, 0);
  EXPECT_TRUE(WaitUntil([&] { return !Exists(mount + ".pid"); }, 60'000));
  for (const char* server : {"cs1", "cs2"}) cluster->Signal(server, SIGCONT);
}

TEST(MountOutage, UmountNeedsNoMaster) {
  if (geteuid() != 0) GTEST_SKIP() << "only root runs umount";
  const auto cluster = LocalCluster::Start({.mount = false});
  ASSERT_NE(cluster, nullptr);
  const std::string mount = cluster->AddMount("hard,write_timeout_ms=500");
  ASSERT_EQ(cluster->Cairn({"mkdir", "/new"}).exit_code, 0);  // recalls the root's attributes
  cluster->Signal("master", SIGSTOP);
  const RunResult unmounted = RunProgram({"umount", mount}, {}, 30);
  EXPECT_EQ(unmounted.exit_code, 0) << unmounted.Both();
  cluster->Signal("master", SIGCONT);
}

TEST(MountOutage, ABackgroundMountCoversItsDirectoryUntilTheMasterComes) {
  const auto cluster = LocalCluster::Start({.mount = false});
  ASSERT_NE(cluster, nullptr);
  ASSERT_EQ(cluster->Cairn({"mkdir", "/sub"}).exit_code, 0);
  cluster->Signal("master", SIGSTOP);
  const std::string soft = cluster->AddMount("bg,request_timeout_ms=200");
  EXPECT_EQ(WriteFile(soft + "/early", "x"), EIO);
  EXPECT_EQ(cluster->Cairn({"umount", soft}).exit_code, 0);
  EXPECT_TRUE(WaitUntil([&] { return !Exists(soft + ".pid"); }, 60'000));
  EXPECT_TRUE(std::filesystem::is_empty(soft));

  const std::string hard = cluster->AddMount("bg,hard,subdir=/sub");
  auto written = std::async(std::launch::async, [&] { return WriteFile(hard + "/early", "x"); });
  RunResult status;
  EXPECT_TRUE(WaitUntil(
      [&] {
        status = cluster->Cairn({"mount", "status", hard});
        return status.out.find(", for the master") != std::string::npos;
      },
      30'000, 300))
      << status.Both();
  EXPECT_EQ(status.exit_code, 3);
  cluster->Signal("master", SIGCONT);
  EXPECT_EQ(written.get(), 0);
  EXPECT_EQ(cluster->Cairn({"cat", "/sub/early"}).out, "x");
  if (geteuid() != 0) return;
  const RunResult outside =
      RunProgram({"/usr/bin/unshare", "--net", ProgramPath("cairn"), "mount", "status", hard}, {}, 30);
  EXPECT_NE(outside.out.find("another network namespace"), std::string::npos) << outside.Both();
}

}  // namespace
}  // namespace cairn::cluster_test
