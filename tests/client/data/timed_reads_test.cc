#include "client/read/timed_reads.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <string>

#include "common/clock.h"

namespace cairn::client {
namespace {

using TimedOutcome = TimedReads::Outcome;

constexpr size_t kFileBytes = 1 << 20;

class TimedReadsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    char path[] = "/var/tmp/cairn-timed-reads-XXXXXX";
    const int file = mkstemp(path);
    ASSERT_GE(file, 0);
    path_ = path;
    const std::string content(kFileBytes, 'x');
    ASSERT_EQ(write(file, content.data(), content.size()), static_cast<ssize_t>(content.size()));
    ASSERT_EQ(fsync(file), 0);
    close(file);
    fd_ = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
    if (fd_ < 0) GTEST_SKIP() << path << " cannot be read past the page cache";
    memory_.reset(std::aligned_alloc(4096, kFileBytes), std::free);
    bytes_ = {static_cast<std::byte*>(memory_.get()), kFileBytes};
    std::memset(memory_.get(), 0, kFileBytes);
  }
  ~TimedReadsTest() override {
    if (fd_ >= 0) close(fd_);
    std::filesystem::remove(path_);
  }
  TimedReads::Part Part(uint64_t offset, size_t length) {
    return {fd_, offset, bytes_.first(length), length};
  }

  std::string path_;
  int fd_ = -1;
  std::shared_ptr<void> memory_;
  std::span<std::byte> bytes_;
};

TEST_F(TimedReadsTest, ManyPartsAreReadAtOnce) {
  TimedReads reads;
  std::vector<TimedReads::Part> parts;
  for (size_t at = 0; at < kFileBytes; at += 4096) parts.push_back({fd_, at, bytes_.subspan(at, 4096), 4096});
  ASSERT_EQ(reads.Read(parts, memory_, 10'000), TimedOutcome::kRead);
  EXPECT_EQ(std::count(bytes_.begin(), bytes_.end(), std::byte{'x'}), static_cast<ptrdiff_t>(kFileBytes));
}

TEST_F(TimedReadsTest, AFileThatEndsTooEarlyIsAnError) {
  TimedReads reads;
  TimedReads::Part part = Part(kFileBytes - 4096, 8192);
  EXPECT_EQ(reads.Read({&part, 1}, memory_, 10'000), TimedOutcome::kFailed);
  part.needed = 4096;
  EXPECT_EQ(reads.Read({&part, 1}, memory_, 10'000), TimedOutcome::kRead);
}

// One request a second, for this thread: the nearest thing to a disk that hangs.
class SlowDisk {
 public:
  explicit SlowDisk(const std::string& path) {
    struct stat stat {};
    if (::stat(path.c_str(), &stat) != 0 || mkdir(kGroup, 0755) != 0) return;
    // Limits are of whole disks.
    std::error_code error;
    auto device = std::filesystem::canonical("/sys/dev/block/" + std::to_string(major(stat.st_dev)) + ":" +
                                                 std::to_string(minor(stat.st_dev)), error);
    if (std::filesystem::exists(device / "partition")) device = device.parent_path();
    std::string number;
    std::ifstream(device / "dev") >> number;
    there_ = !number.empty() && Write("blkio.throttle.read_iops_device", number + " 1") &&
             Write("tasks", std::to_string(syscall(SYS_gettid)));
  }
  ~SlowDisk() {
    std::ofstream("/sys/fs/cgroup/blkio/tasks") << syscall(SYS_gettid) << std::flush;
    rmdir(kGroup);
  }
  bool there() const { return there_; }

 private:
  static constexpr char kGroup[] = "/sys/fs/cgroup/blkio/cairn-timed-reads-test";
  static bool Write(const std::string& name, const std::string& text) {
    std::ofstream file(std::string(kGroup) + "/" + name);
    file << text << std::flush;
    return file.good();
  }
  bool there_ = false;
};

TEST_F(TimedReadsTest, ADiskThatDoesNotAnswerIsNotWaitedFor) {
  TimedReads reads;
  {
    const SlowDisk slow(path_);
    if (!slow.there()) GTEST_SKIP() << "needs root and the blkio controller of cgroup v1";
    TimedOutcome outcome = TimedOutcome::kRead;
    for (int i = 0; i < 10 && outcome == TimedOutcome::kRead; ++i) {
      const TimedReads::Part part = Part(static_cast<uint64_t>(i) * 4096, 4096);
      outcome = reads.Read({&part, 1}, memory_, 50);
    }
    EXPECT_EQ(outcome, TimedOutcome::kLate);
    EXPECT_EQ(reads.late(), 1u);
    EXPECT_GE(memory_.use_count(), 2) << "the kernel may still write to it";
  }
  // When it has answered, all is as before.
  for (int i = 0; i < 1000 && reads.late() != 0; ++i) {
    usleep(20'000);
    const TimedReads::Part part = Part(0, 4096);
    EXPECT_EQ(reads.Read({&part, 1}, memory_, 10'000), TimedOutcome::kRead);
  }
  EXPECT_EQ(reads.late(), 0u);
  EXPECT_EQ(memory_.use_count(), 1);
}

}  // namespace
}  // namespace cairn::client
