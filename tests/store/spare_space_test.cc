#include "chunkserver/store/spare_space.h"

#include <gtest/gtest.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <string>

#include "tests/support/failing_calls.h"

namespace cairn::chunkserver {
namespace {

// ZFS answers fallocate with success, and allocates nothing.
TEST(SpareSpace, HoldsNothingOnAFileSystemThatCannotAllocate) {
  const std::string path = testing::TempDir() + "cairn-spare-" + std::to_string(getpid());
  for (const int error : {EOPNOTSUPP, 0}) {
    SpareSpace spare;
    spare.Init(path, 1 << 20);
    WithFailingCalls({SYS_fallocate}, error, [&] { EXPECT_TRUE(spare.Take().ok()); });
    EXPECT_EQ(spare.held_bytes(), 0U) << error;
    EXPECT_EQ(spare.missing_bytes(), 0U) << "it would be asked again and again";
    EXPECT_FALSE(spare.Give()) << error;
    std::filesystem::remove(path);
  }
}

}  // namespace
}  // namespace cairn::chunkserver
