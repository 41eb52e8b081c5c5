#include "common/replace_file.h"

#include <gtest/gtest.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>

#include "common/admin_token.h"
#include "tests/power/forgetful_disk.h"

namespace cairn {
namespace {

class ReplaceFileTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NE(mkdtemp(root_.data()), nullptr);
    directory_ = root_ + "/disk";
    path_ = directory_ + "/file";
    std::filesystem::create_directory(directory_);
  }
  void TearDown() override { std::filesystem::remove_all(root_); }

  static std::string TextOf(const std::string& path) {
    std::ifstream file(path);
    return {std::istreambuf_iterator<char>(file), {}};
  }
  std::string AfterPowerLoss(power::ForgetfulDisk& disk) const {
    std::filesystem::remove_all(root_ + "/left");
    disk.Cut(root_ + "/left", /*seed=*/0);
    return TextOf(root_ + "/left/file");
  }
  auto FileCount() const { return std::distance(std::filesystem::directory_iterator(directory_), {}); }

  std::string root_ = std::filesystem::temp_directory_path() / "replace-XXXXXX";
  std::string directory_;
  std::string path_;
};

TEST_F(ReplaceFileTest, ContentAndNameSurviveALossOfPower) {
  power::ForgetfulDisk disk(directory_);
  for (const char* content : {"created", "replaced"}) {
    ASSERT_TRUE(ReplaceFile(path_, content).ok());
    EXPECT_EQ(AfterPowerLoss(disk), content);
  }
  EXPECT_EQ(FileCount(), 1);
  EXPECT_EQ(std::filesystem::status(path_).permissions(), std::filesystem::perms{0600});
}

TEST_F(ReplaceFileTest, AnAdminTokenSurvivesALossOfPower) {
  power::ForgetfulDisk disk(directory_);
  const Result<std::string> made = LoadOrMakeAdminToken(path_);
  ASSERT_TRUE(made.ok());
  EXPECT_EQ(AfterPowerLoss(disk), *made + "\n");
  ASSERT_TRUE(ReplaceAdminToken(path_, "next").ok());
  EXPECT_EQ(AfterPowerLoss(disk), "next\n");
}

TEST_F(ReplaceFileTest, AFailureIsReportedAndLeavesNoTemporaryFile) {
  const auto fail = [](const auto&) {
    errno = ENOSPC;
    return -1;
  };
  ASSERT_TRUE(ReplaceFile(path_, "old").ok());
  EXPECT_EQ(ReplaceFile(path_, "new", {.prepare = fail}).code(), StatusCode::kNoSpace);
  EXPECT_EQ(ReplaceFile(path_, "new", {.sync_file = fail}).code(), StatusCode::kNoSpace);
  EXPECT_EQ(TextOf(path_), "old");
  EXPECT_EQ(ReplaceFile(path_, "new", {.sync_directory = fail}).code(), StatusCode::kNoSpace);
  EXPECT_EQ(ReplaceFile(directory_ + "/missing/file", "new").code(), StatusCode::kNotFound);
  EXPECT_EQ(FileCount(), 1);
}

TEST_F(ReplaceFileTest, AnExistingFileCanBeKept) {
  ASSERT_TRUE(ReplaceFile(path_, "first", {.keep_existing = true}).ok());
  ASSERT_TRUE(ReplaceFile(path_, "second", {.keep_existing = true}).ok());
  EXPECT_EQ(TextOf(path_), "first");
  EXPECT_EQ(FileCount(), 1);
}

TEST_F(ReplaceFileTest, AFixedTemporaryNameIsReusedAfterACrash) {
  std::ofstream(path_ + ".tmp") << "a longer leftover";
  ReplaceFileOptions options;
  options.temporary = {".tmp", 0600};
  ASSERT_TRUE(ReplaceFile(path_, "new", options).ok());
  EXPECT_EQ(TextOf(path_), "new");
  EXPECT_EQ(FileCount(), 1);
}

}  // namespace
}  // namespace cairn
