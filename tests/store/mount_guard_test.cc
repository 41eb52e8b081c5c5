// A store is not created in the mount point of a disk that is missing.
#include "common/mount_guard.h"

#include <sys/mount.h>

#include <fstream>

#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

class MountGuardTest : public StoreFixture {
 protected:
  void SetUp() override {
    std::filesystem::create_directory(point_);
    if (!Mount()) GTEST_SKIP() << "no permission to mount a tmpfs";
  }
  void TearDown() override { Unmount(); }
  bool Mount() { return mount("none", point_.c_str(), "tmpfs", 0, "size=1m") == 0; }
  void Unmount() { umount2(point_.c_str(), MNT_DETACH); }

  const std::string point_ = root_ + "/disk 1";
  const MountGuard guard_{.records = root_ + "/records", .fstab = root_ + "/fstab"};
};

TEST_F(MountGuardTest, AMountInFstabIsRequiredForEmptyDirectoriesOnly) {
  std::ofstream(guard_.fstab) << "LABEL=r / ext4 defaults 0 1\nLABEL=d " << root_
                              << "/disk\\0401/ xfs nofail 0 0\n";
  EXPECT_TRUE(guard_.Check(point_).ok());
  Unmount();
  EXPECT_FALSE(guard_.Check(point_).ok());
  EXPECT_FALSE(guard_.Check(point_ + "/below/").ok());
  EXPECT_TRUE(guard_.Check(point_ + "0").ok());
  std::ofstream(point_ + "/IDENTITY") << "in use";
  EXPECT_TRUE(guard_.Check(point_).ok());
}

TEST_F(MountGuardTest, TheMountOfTheLastStartIsRequiredButNotTheSameDisk) {
  guard_.Remember(point_);
  Unmount();
  EXPECT_NE(guard_.Check(point_ + "/").message().find("remove " + guard_.records), std::string::npos);
  ASSERT_TRUE(Mount());
  EXPECT_TRUE(guard_.Check(point_).ok());
}

TEST_F(MountGuardTest, APlainDirectoryNeedsNoMount) {
  Unmount();
  guard_.Remember(point_);
  EXPECT_TRUE(guard_.Check(point_).ok());
}

}  // namespace
}  // namespace cairn::chunkserver
