// `cairn-master --restore` with real processes, when files were written, appended to and deleted after the backup.
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/harness.h"

namespace cairn::cluster_test {
namespace {

constexpr size_t kBytes = 100'000;

// Into a file that exists, without truncating it. 0 or errno.
int WriteInto(const std::string& path, int flags, const std::string& data) {
  const int fd = open(path.c_str(), O_WRONLY | O_CLOEXEC | flags);
  if (fd < 0) return errno;
  int error = WriteWhole(fd, data);
  if (error == 0 && fsync(fd) != 0) error = errno;
  if (close(fd) != 0 && error == 0) error = errno;
  return error;
}

testing::AssertionResult Holds(const std::string& path, const std::string& expected) {
  const std::string found = ReadFile(path);
  if (found == expected) return testing::AssertionSuccess();
  if (found.starts_with("errno:")) return testing::AssertionFailure() << path << ": " << found;
  return testing::AssertionFailure() << path << " differs: " << found.size() << " bytes, " << expected.size() << " expected";
}

class RestoreTest : public testing::Test {
 protected:
  void SetUp() override {
    cluster_ = LocalCluster::Start();
    ASSERT_NE(cluster_, nullptr);
    const auto names = {"untouched", "overwritten", "appended", "deleted", "renamed"};
    for (const char* name : names) ASSERT_EQ(WriteFile(Path(name), old_, true), 0);
    for (const char* name : names) ASSERT_TRUE(WaitSealed(name)) << name;
    const RunResult made = cluster_->Cairn({"master", "backup", Backup()});
    ASSERT_EQ(made.exit_code, 0) << made.Both();

    ASSERT_EQ(WriteInto(Path("overwritten"), 0, new_), 0);
    ASSERT_EQ(WriteInto(Path("appended"), O_APPEND, new_), 0);
    ASSERT_EQ(Remove(Path("deleted")), 0);
    std::filesystem::rename(Path("renamed"), Path("new name"));
    ASSERT_EQ(WriteFile(Path("later"), new_, true), 0);
    for (const char* name : {"overwritten", "appended", "later"}) ASSERT_TRUE(WaitSealed(name)) << name;
    ASSERT_TRUE(cluster_->WaitHealthy(30'000));  // what was deleted is erased
  }

  std::string Path(const std::string& name) const { return cluster_->Path(name); }
  std::string Backup() const { return cluster_->directory() + "/backup"; }

  bool WaitSealed(const std::string& name) const {
    const auto sealed = [&] {
      const auto chunk = nlohmann::json::parse(cluster_->Cairn({"chunk", "explain", "cairn:/" + name, "--json"}).out, nullptr, false);
      return chunk.is_object() && chunk.value("state", "") == "sealed";
    };
    return WaitUntil(sealed, 30'000, 200);
  }

  // The master does not run.
  void RestoreAndStart() {
    const std::string data = cluster_->DataOf("master");
    std::filesystem::remove_all(data);
    const RunResult restored = RunProgram({CAIRN_BIN_DIR "/cairn-master", "--data", data, "--restore", Backup()});
    ASSERT_EQ(restored.exit_code, 0) << restored.Both();
    cluster_->Up();
  }

  void ExpectOldNamesWithNewBytes(const std::string& mount, const std::string& appended) const {
    EXPECT_TRUE(Holds(mount + "/untouched", old_));
    EXPECT_TRUE(Holds(mount + "/overwritten", new_));
    EXPECT_TRUE(Holds(mount + "/appended", appended));
    EXPECT_TRUE(Holds(mount + "/renamed", old_));
    EXPECT_FALSE(Exists(mount + "/new name"));
    EXPECT_FALSE(Exists(mount + "/later"));
    EXPECT_TRUE(Exists(mount + "/deleted"));
  }

  void ExpectThatWorkGoesOn() {
    EXPECT_EQ(Remove(Path("deleted")), 0);
    EXPECT_EQ(WriteInto(Path("appended"), O_APPEND, "more"), 0);
    EXPECT_EQ(WriteFile(Path("later"), "again", true), 0);
    EXPECT_TRUE(cluster_->WaitHealthy(60'000)) << cluster_->Status().dump(1);
    const RunResult checked = cluster_->Cairn({"fsck"});
    EXPECT_EQ(checked.exit_code, 0) << checked.Both();
  }

  const std::string old_ = Pattern(1, kBytes);
  const std::string new_ = Pattern(2, kBytes);
  std::unique_ptr<LocalCluster> cluster_;
};

TEST_F(RestoreTest, WhatWasWrittenIntoOldFilesSurvivesTwoRestores) {
  cluster_->Down();
  ASSERT_NO_FATAL_FAILURE(RestoreAndStart());
  ExpectOldNamesWithNewBytes(cluster_->mount(), old_ + new_);
  EXPECT_TRUE(ReadFile(Path("deleted")).starts_with("errno:")) << "erased copies are no hole";
  ExpectThatWorkGoesOn();

  cluster_->Down();
  ASSERT_NO_FATAL_FAILURE(RestoreAndStart());
  ExpectOldNamesWithNewBytes(cluster_->mount(), old_ + new_ + "more");
}

TEST_F(RestoreTest, AMountThatStayedSeesTheSameAsANewOne) {
  for (const char* name : {"master", "cs1", "cs2", "cs3"}) cluster_->Kill(name);
  ASSERT_NO_FATAL_FAILURE(RestoreAndStart());
  const std::string second = cluster_->AddMount();
  ExpectOldNamesWithNewBytes(second, old_ + new_);
  ASSERT_TRUE(WaitUntil([&] { return !Exists(Path("later")); }, 30'000));
  ExpectOldNamesWithNewBytes(cluster_->mount(), old_ + new_);
  // If the mount still kept a change that the backup has no place for, its first fsync says so; no later one does.
  const int told = WriteInto(Path("untouched"), 0, "");
  EXPECT_TRUE(told == 0 || told == EIO) << told;
  ExpectThatWorkGoesOn();
  EXPECT_TRUE(Holds(second + "/appended", old_ + new_ + "more"));
  EXPECT_TRUE(Holds(second + "/later", "again"));
}

}  // namespace
}  // namespace cairn::cluster_test
