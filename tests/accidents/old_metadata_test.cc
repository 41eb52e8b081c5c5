// A master on metadata that is older than the data, and the commands that lead back from it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <map>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/harness.h"

namespace cairn::cluster_test {
namespace {

namespace fs = std::filesystem;
using nlohmann::json;
using testing::HasSubstr;

constexpr size_t kChunk = 1 << 20;

class OldMetadataTest : public testing::Test {
 protected:
  void Start(std::vector<std::string> arguments = {}) {
    arguments.insert(arguments.end(),
                     {"--policy", "chunk_bytes=1MiB", "--master-flag=--delete-grace-ms=200",
                      "--master-flag=--session-lease-ms=3000", "--master-flag=--repair-grace-ms=1000"});
    cluster_ = LocalCluster::Start({.up_arguments = arguments});
    ASSERT_NE(cluster_, nullptr);
  }
  std::string Aside(const std::string& name) const { return cluster_->directory() + "/" + name; }
  json Json(std::vector<std::string> arguments) const {
    arguments.emplace_back("--json");
    return json::parse(cluster_->Cairn(arguments).out, nullptr, false);
  }
  bool MetadataSays(const std::string& key, const json& value) const {
    return WaitUntil([&] { return cluster_->Status()["metadata"][key] == value; }, 30'000, 200);
  }
  void Write(const std::string& name, size_t bytes) {
    ASSERT_EQ(WriteFile(cluster_->Path(name), Pattern(1, bytes), true), 0);
  }
  bool Reads(const std::string& name, size_t bytes) const {
    return ReadFile(cluster_->Path(name)) == Pattern(1, bytes);
  }
  void WriteAt(const std::string& name, off_t offset) {
    const int fd = open(cluster_->Path(name).c_str(), O_WRONLY | O_CLOEXEC);
    EXPECT_EQ(pwrite(fd, "new", 3, offset), 3);
    EXPECT_EQ(close(fd), 0);
  }
  void Remount() {  // seals everything
    cluster_->Down({"--only", "mount"});
    cluster_->Up();
  }
  RunResult AcceptRollback() const {
    return RunProgram(
        {ProgramPath("cairn-master"), "--data", cluster_->DataOf("master"), "--accept-rollback"});
  }
  // With the whole cluster stopped, so that only what the chunkservers have on disk counts.
  void SwapMaster(const std::string& keep_as, const std::string& take) {
    cluster_->Down();
    fs::rename(cluster_->DataOf("master"), Aside(keep_as));
    fs::rename(Aside(take), cluster_->DataOf("master"));
  }
  // Leaves the cluster stopped, on a copy from before the files "0" to "9".
  void RollBackTenFiles() {
    cluster_->Down();
    fs::copy(cluster_->DataOf("master"), Aside("old"), fs::copy_options::recursive);
    const std::string mark = cluster_->DataOf("cs1") + "/index/HISTORY";
    const std::string before = ReadFile(mark);
    cluster_->Up();
    for (int i = 0; i < 10; ++i) Write(std::to_string(i), 5000 + i);
    EXPECT_TRUE(WaitUntil([&] { return ReadFile(mark) != before; }, 10'000));
    SwapMaster("right", "old");
  }

  std::unique_ptr<LocalCluster> cluster_;
};

TEST_F(OldMetadataTest, AMasterOnAnOldCopyRefusesToWorkAndNothingIsLost) {
  ASSERT_NO_FATAL_FAILURE(Start());
  RollBackTenFiles();
  cluster_->Up({"--only", "master"});
  EXPECT_EQ(cluster_->Status()["metadata"]["history"], "waiting");
  const RunResult up = cluster_->Cairn({"up", "--dir", cluster_->directory(), "--only", "cs1"});
  ASSERT_THAT(up.Both(), HasSubstr("--accept-rollback"));
  EXPECT_EQ(cluster_->Status()["health"], "unavailable");
  EXPECT_THAT(cluster_->Cairn({"mkdir", "/new"}).err, HasSubstr("out of date"));
  EXPECT_THAT(cluster_->Cairn({"master", "backup", Aside("backup")}).err, HasSubstr("out of date"));
  EXPECT_THAT(AcceptRollback().err, HasSubstr("stop it first"));

  SwapMaster("old", "right");
  cluster_->Up();
  for (int i = 0; i < 10; ++i) EXPECT_TRUE(Reads(std::to_string(i), 5000 + i)) << i;
  EXPECT_EQ(Json({"quarantine", "list"}), json::array());
}

TEST_F(OldMetadataTest, ARollbackThatWasAcceptedAndApprovedByMistakeCanBeUndone) {
  ASSERT_NO_FATAL_FAILURE(Start({"--master-flag=--max-unknown-replicas=5"}));
  RollBackTenFiles();
  ASSERT_EQ(AcceptRollback().exit_code, 0);
  cluster_->Up();
  ASSERT_TRUE(MetadataSays("held_replicas", "30"));
  EXPECT_EQ(cluster_->Status()["metadata"]["quarantined_replicas"], "0");
  EXPECT_EQ(Json({"quarantine", "approve", "--yes"}).size(), 30u);
  ASSERT_TRUE(MetadataSays("quarantined_replicas", "30"));

  SwapMaster("old", "right");
  ASSERT_EQ(AcceptRollback().exit_code, 0);
  cluster_->Up();
  ASSERT_TRUE(WaitUntil([&] { return Json({"loss", "list"}).size() == 10; }, 30'000, 200));
  EXPECT_THAT(cluster_->Cairn({"loss", "accept", "--all", "--reason", "test", "--yes"}).err,
              HasSubstr("has a copy in quarantine"));
  EXPECT_THAT(cluster_->Cairn({"quarantine", "list"}).out, HasSubstr(" /7\n"));
  EXPECT_THAT(cluster_->Cairn({"quarantine", "restore"}).out, HasSubstr("restored; 0 replicas"));
  ASSERT_TRUE(cluster_->WaitHealthy(30'000)) << cluster_->Status().dump(1);
  for (int i = 0; i < 10; ++i) EXPECT_TRUE(Reads(std::to_string(i), 5000 + i)) << i;
  WriteAt("0", 10);
}

TEST_F(OldMetadataTest, ARestoreListsWhatChangedAndLossesAreAcceptedByPathOrForAll) {
  ASSERT_NO_FATAL_FAILURE(Start());
  for (const char* name : {"same", "overwritten", "grown", "cut", "deleted", "sparse"}) Write(name, 5000);
  Write("empty", 0);
  Write("aligned", kChunk);
  Write("halved", kChunk + 5000);
  fs::resize_file(cluster_->Path("sparse"), 3 * kChunk + 1);
  Remount();
  ASSERT_EQ(cluster_->Cairn({"master", "backup", Aside("backup")}).exit_code, 0);
  WriteAt("overwritten", 0);
  WriteAt("grown", kChunk - 1);
  WriteAt("sparse", 2 * kChunk);
  WriteAt("empty", 0);
  WriteAt("aligned", kChunk);
  fs::resize_file(cluster_->Path("cut"), 10);
  fs::resize_file(cluster_->Path("halved"), kChunk);
  ASSERT_EQ(Remove(cluster_->Path("deleted")), 0);
  Remount();
  ASSERT_TRUE(cluster_->WaitHealthy(30'000));
  cluster_->Down();
  ASSERT_EQ(cluster_->Cairn({"master", "restore", "--dir", cluster_->directory(), Aside("backup")}).exit_code,
            0);
  cluster_->Up();

  EXPECT_TRUE(MetadataSays("changed_files", "8"));
  cluster_->Down();
  cluster_->Up();
  ASSERT_TRUE(WaitUntil([&] { return Json({"master", "changes"})["not_reported"].empty(); }, 30'000));
  std::map<std::string, std::string> listed;
  const json changes = Json({"master", "changes"});
  for (const json& file : changes["files"]) listed[file["path"]] = file["change"];
  const std::map<std::string, std::string> expected = {
      {"/overwritten", "modified"}, {"/grown", "modified"},   {"/cut", "truncated"},
      {"/deleted", "gone"},         {"/halved", "gone"},      {"/sparse", "uncertain"},
      {"/empty", "uncertain"},      {"/aligned", "uncertain"}};
  EXPECT_EQ(listed, expected);

  ASSERT_TRUE(WaitUntil([&] { return Json({"loss", "list"}).size() == 2; }, 30'000, 200));
  EXPECT_EQ(cluster_->Cairn({"loss", "list"}).exit_code, 6);
  EXPECT_EQ(cluster_->Cairn({"loss", "accept", "--reason", "test", "--yes"}).exit_code, 2);
  EXPECT_EQ(Json({"loss", "accept", "/halved", "/same", "--reason", "test", "--yes"}).size(), 1u);
  EXPECT_TRUE(ReadFile(cluster_->Path("halved")) ==
              Pattern(1, kChunk + 5000).substr(0, kChunk) + std::string(5000, '\0'));
  EXPECT_EQ(Json({"loss", "accept", "--all", "--reason", "test", "--yes"}).at(0)["path"], "/deleted");
  EXPECT_EQ(cluster_->Cairn({"loss", "list"}).exit_code, 0);
  EXPECT_TRUE(Reads("same", 5000));
  EXPECT_EQ(cluster_->Cairn({"master", "changes", "--dismiss"}).exit_code, 0);
  EXPECT_TRUE(MetadataSays("changed_files", "0"));
  EXPECT_TRUE(cluster_->WaitHealthy(30'000));
}

TEST_F(OldMetadataTest, CopiesThatReturnAfterTheirLossWasAcceptedAreNotCalledRestored) {
  ASSERT_NO_FATAL_FAILURE(Start());
  Write("f", 5000);
  Remount();
  ASSERT_EQ(cluster_->Cairn({"rebalance", "auto", "off"}).exit_code, 0);
  cluster_->Up({"--chunkservers", "7"});
  for (const char* name : {"cs1", "cs2", "cs3"}) cluster_->Kill(name);
  ASSERT_TRUE(WaitUntil([&] { return Json({"loss", "list"}).size() == 1; }, 30'000, 200));
  ASSERT_EQ(Json({"loss", "accept", "--all", "--reason", "test", "--yes"}).size(), 1u);
  cluster_->Up();
  ASSERT_TRUE(MetadataSays("quarantined_replicas", "3"));
  const std::string said = cluster_->Cairn({"quarantine", "restore"}).Both();
  EXPECT_THAT(said, HasSubstr("has gone on without"));
  EXPECT_THAT(said, HasSubstr("0 replicas (0 B) restored"));
}

TEST_F(OldMetadataTest, WrongDirectoriesAreNamedAsSuch) {
  ASSERT_NO_FATAL_FAILURE(Start());
  for (const char* store : {"cs1", "master/meta"}) {
    EXPECT_THAT(cluster_->Cairn({"master", "backup", cluster_->DataOf(store) + "/b"}).err,
                HasSubstr("a server's store"));
  }
  EXPECT_THAT(
      RunProgram({ProgramPath("cairn-master"), "--data", Aside("new"), "--restore", Aside("log")}).err,
      HasSubstr("is not a backup"));
  cluster_->Down({"--only", "mount"});
  cluster_->Down({"--only", "master"});
  fs::rename(cluster_->DataOf("master"), Aside("right"));
  cluster_->Up({"--only", "master"});
  EXPECT_TRUE(WaitUntil(
      [&] { return cluster_->Cairn({"status"}).out.find("on an empty data directory") != std::string::npos; },
      10'000));
}

TEST_F(OldMetadataTest, ScheduledBackupsTellOfFailureAndCanBeRestored) {
  ASSERT_NO_FATAL_FAILURE(Start());
  Write("kept", 5000);
  cluster_->Down();
  ASSERT_EQ(WriteFile(Aside("backups"), "a file is in the way"), 0);
  cluster_->Up({"--master-flag=--backup-dir=" + Aside("backups"), "--master-flag=--backup-interval-seconds=1",
                "--master-flag=--backup-keep=1"});
  ASSERT_TRUE(WaitUntil(
      [&] {
        return cluster_->Status()["warnings"].dump().find("the scheduled backup failed") != std::string::npos;
      },
      30'000));
  fs::remove(Aside("backups"));
  ASSERT_TRUE(MetadataSays("backup_error", ""));
  const json first = cluster_->Status()["metadata"]["last_backup_unix_seconds"];
  ASSERT_TRUE(
      WaitUntil([&] { return cluster_->Status()["metadata"]["last_backup_unix_seconds"] != first; }, 30'000));
  cluster_->Down();
  const std::vector<fs::path> backups(fs::directory_iterator(Aside("backups")), fs::directory_iterator{});
  ASSERT_EQ(backups.size(), 1u);
  ASSERT_EQ(cluster_->Cairn({"master", "restore", "--dir", cluster_->directory(), backups[0]}).exit_code, 0);
  cluster_->Up();
  EXPECT_TRUE(Reads("kept", 5000));
}

}  // namespace
}  // namespace cairn::cluster_test
