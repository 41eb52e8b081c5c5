#include "master/tails/tail_file.h"

#include <gtest/gtest.h>
#include <sched.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <string>
#include <thread>

namespace cairn::master {
namespace {

bool MountWithLargeSectors(const std::string& directory) {
  const std::string script = "cd '" + directory + R"(' && truncate -s 320M image && mkdir disk &&
    device=$(losetup --find --show --sector-size 16384 image) || exit
    trap 'losetup --detach $device' EXIT  # takes effect at the unmount
    mkfs.xfs -q -b size=16384 -s size=16384 $device && mount $device disk)";
  return unshare(CLONE_NEWNS) == 0 && mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
         std::system(script.c_str()) == 0;  // NOLINT(bugprone-command-processor): a fixed script
}

void ExpectSingleBlocksAreWritten(const std::string& store) {
  const std::string block(TailDisk::kBlockBytes, 'b');
  std::string expected(8 * TailDisk::kBlockBytes, 'a');
  TailFile file(store);
  ASSERT_TRUE(file.Format(expected).ok());
  const Status written = file.Write(block.size(), block);
  ASSERT_TRUE(written.ok()) << written.ToString();
  ASSERT_TRUE(file.Sync().ok());
  const auto read = TailFile(store).ReadAll();
  ASSERT_TRUE(read.ok()) << read.status().ToString();
  EXPECT_TRUE(*read == expected.replace(block.size(), block.size(), block));
}

TEST(TailFile, WorksOnSectorsLargerThanItsBlocks) {
  const std::string directory = testing::TempDir() + "cairn-tail-" + std::to_string(getpid());
  std::filesystem::create_directory(directory);
  bool mounted = false;
  std::thread([&] {  // the mount namespace ends with the thread
    mounted = MountWithLargeSectors(directory);
    if (mounted) ExpectSingleBlocksAreWritten(directory + "/disk/store");
    umount((directory + "/disk").c_str());
  })
      .join();
  std::filesystem::remove_all(directory);
  if (!mounted) GTEST_SKIP() << "needs root, mkfs.xfs, and loop devices with sectors of 16 KiB";
}

}  // namespace
}  // namespace cairn::master
