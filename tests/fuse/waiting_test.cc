// Requests that wait: killing their senders, ending the mount, and asynchronous direct I/O.
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "tests/fuse/mounted_test.h"

namespace cairn::fuse {
namespace {

constexpr int64_t kAioBlock = 4096;

// A file opened with O_DIRECT, and an AIO context for it.
class AsyncFile {
 public:
  explicit AsyncFile(const std::string& path, int flags = 0)
      : fd_(open(path.c_str(), O_RDWR | O_DIRECT | flags)) {
    syscall(SYS_io_setup, 64, &context_);
  }
  ~AsyncFile() {
    syscall(SYS_io_destroy, context_);
    close(fd_);
  }
  AsyncFile(const AsyncFile&) = delete;
  AsyncFile& operator=(const AsyncFile&) = delete;

  bool Submit(uint16_t opcode, std::string& buffer, int64_t offset) const {
    iocb request{};
    request.aio_lio_opcode = opcode;
    request.aio_fildes = static_cast<uint32_t>(fd_);
    request.aio_buf = reinterpret_cast<uint64_t>(buffer.data());
    request.aio_nbytes = buffer.size();
    request.aio_offset = offset;
    iocb* list = &request;
    return syscall(SYS_io_submit, context_, 1, &list) == 1;
  }
  // Bytes transferred, or a negated errno.
  int64_t Next() const {
    io_event event{};
    return syscall(SYS_io_getevents, context_, 1, 1, &event, nullptr) == 1 ? event.res : -errno;
  }

 private:
  const int fd_;
  aio_context_t context_ = 0;
};

bool BecomesTrue(const std::function<bool()>& condition) {
  for (int i = 0; i < 2000; ++i) {
    if (condition()) return true;
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  return false;
}

template <typename Body>
pid_t ForkCaller(const Body& body) {
  const pid_t pid = fork();
  if (pid != 0) return pid;
  close_range(3, ~0U, 0);  // the mount's device must close when the test ends
  body();
  _exit(0);
}

bool DiesOf(pid_t pid, int signal) {
  if (pid <= 0) return false;
  kill(pid, signal);
  int status = 0;
  return BecomesTrue([&] { return waitpid(pid, &status, WNOHANG) == pid; }) && WIFSIGNALED(status);
}

class WaitingTest : public MountedTest {
 protected:
  void SetUp() override {
    MountedTest::SetUp();
    if (!IsSkipped()) WriteFile("file", std::string(32 * kAioBlock, '.'));
  }
};

TEST_F(WaitingTest, CallersOfAHardMountCanBeKilledHoweverManyWait) {
  MountWith("hard,threads=4");
  const std::string path = Path("file");
  cluster_->Hold("flush");
  cluster_->Hold("read");
  std::vector<pid_t> callers(8);
  for (pid_t& caller : callers) {
    caller = ForkCaller([&] {
      char byte = 0;
      (void)!read(open(path.c_str(), O_RDWR | O_DIRECT), &byte, 1);
    });
  }
  EXPECT_TRUE(cluster_->AwaitHeldTogether("read", 8));
  for (size_t i = 0; i < callers.size(); ++i)
    EXPECT_TRUE(DiesOf(callers[i], i % 2 == 0 ? SIGKILL : SIGTERM)) << i;
  cluster_->Release("flush");
}

TEST_F(WaitingTest, ACallerCanBeKilledWhileEveryThreadWaits) {
  MountWith("threads=4");
  cluster_->Hold("lookup");
  std::vector<pid_t> callers;
  for (const char* name : {"a", "b", "c", "d"}) {
    const std::string path = Path(name);
    callers.push_back(ForkCaller([&] { (void)!access(path.c_str(), F_OK); }));
  }
  EXPECT_TRUE(cluster_->AwaitHeldTogether("lookup", 4));
  for (const pid_t caller : callers) EXPECT_TRUE(DiesOf(caller, SIGKILL));
}

TEST_F(WaitingTest, StoppingTheMountFailsTheCallsThatWait) {
  cluster_->Hold("mkdir");
  std::thread caller([this] { EXPECT_EQ(mkdir(Path("new").c_str(), 0755) == 0 ? 0 : errno, EIO); });
  cluster_->AwaitHeld("mkdir");
  mount_->Stop();
  caller.join();
}

TEST_F(WaitingTest, AsynchronousRequestsOfOneThreadAreServedTogether) {
  const AsyncFile file(Path("file"));
  const auto transfer = [&](const char* operation, uint16_t opcode, std::vector<std::string>& blocks) {
    cluster_->Hold(operation);
    std::thread submitter([&] {
      for (int i = 0; i < 32; ++i) EXPECT_TRUE(file.Submit(opcode, blocks[i], i * kAioBlock));
    });
    EXPECT_TRUE(cluster_->AwaitHeldTogether(operation, 32)) << operation;
    // The mount looks at the submitter meanwhile, and must not take its end for that of the process.
    std::this_thread::sleep_for(std::chrono::milliseconds(700));
    cluster_->Release(operation);
    submitter.join();
    for (int i = 0; i < 32; ++i) EXPECT_EQ(file.Next(), kAioBlock) << operation;
  };
  std::vector<std::string> written(32);
  for (int i = 0; i < 32; ++i) written[i].assign(kAioBlock, static_cast<char>('A' + i));
  std::vector<std::string> got(32, std::string(kAioBlock, '?'));
  transfer("write", IOCB_CMD_PWRITE, written);
  transfer("read", IOCB_CMD_PREAD, got);
  EXPECT_TRUE(got == written);
}

TEST_F(WaitingTest, AnAsynchronousRequestReportsItsError) {
  const AsyncFile file(Path("file"));
  std::string block(kAioBlock, 'x');
  cluster_->Fail("write", {StatusCode::kNoSpace, "full"});
  ASSERT_TRUE(file.Submit(IOCB_CMD_PWRITE, block, 0));
  EXPECT_EQ(file.Next(), -ENOSPC);
  cluster_->Fail("read", {StatusCode::kDamaged, "no good replica"});
  ASSERT_TRUE(file.Submit(IOCB_CMD_PREAD, block, 0));
  EXPECT_EQ(file.Next(), -EIO);
}

TEST_F(WaitingTest, AProcessWithAsynchronousWritesInFlightCanBeKilled) {
  const std::string path = Path("file");
  std::string block(kAioBlock, 'x');
  cluster_->Hold("write");
  const pid_t caller = ForkCaller([&] {
    const AsyncFile file(path);
    if (file.Submit(IOCB_CMD_PWRITE, block, 0)) file.Next();
  });
  cluster_->AwaitHeld("write");
  EXPECT_TRUE(DiesOf(caller, SIGKILL));
}

TEST_F(WaitingTest, WhatIsCachedDuringAnAsynchronousWriteDoesNotOutliveIt) {
  cluster_->valid_ns = 60 * kNanosPerSecond;
  const std::vector<timespec> long_ago(2, {.tv_sec = 1, .tv_nsec = 0});
  ASSERT_EQ(utimensat(AT_FDCWD, Path("file").c_str(), long_ago.data(), 0), 0);
  const int cached = open(Path("file").c_str(), O_RDONLY);
  const AsyncFile file(Path("file"));
  std::string block(kAioBlock, 'x');
  cluster_->Hold("write");
  ASSERT_TRUE(file.Submit(IOCB_CMD_PWRITE, block, 0));
  struct stat info{};
  EXPECT_EQ(fstat(cached, &info), 0);
  cluster_->Release("write");
  EXPECT_EQ(file.Next(), kAioBlock);
  EXPECT_EQ(fstat(cached, &info), 0);
  EXPECT_GT(info.st_mtime, 1);

  cluster_->Hold("write");
  ASSERT_TRUE(file.Submit(IOCB_CMD_PWRITE, block, kAioBlock));
  char byte = 0;
  EXPECT_EQ(pread(cached, &byte, 1, kAioBlock), 1);
  cluster_->Release("write");
  EXPECT_EQ(file.Next(), kAioBlock);
  EXPECT_EQ(pread(cached, &byte, 1, kAioBlock), 1);
  EXPECT_EQ(byte, 'x');
  close(cached);
}

TEST_F(WaitingTest, ThePiecesOfALargeWriteGrowTheFileInOrder) {
  std::string data;
  for (char piece = 'a'; piece < 'i'; ++piece) data.append(1 << 20, piece);
  for (const int flags : {O_APPEND, 0}) {
    const AsyncFile file(Path("file"), flags | O_TRUNC);
    const int writes = cluster_->Calls("write");
    cluster_->Hold("write");
    std::thread submitter([&] { EXPECT_TRUE(file.Submit(IOCB_CMD_PWRITE, data, 0)); });
    cluster_->AwaitHeld("write");
    EXPECT_TRUE(BecomesTrue([&] { return fs_->requests().All().size() >= 8; }));
    EXPECT_EQ(cluster_->Calls("write"), writes + 1);
    cluster_->Release("write");
    submitter.join();
    EXPECT_EQ(file.Next(), std::ssize(data));
    EXPECT_TRUE(ReadFile("file") == data);
  }
}

TEST_F(WaitingTest, NothingIsAppendedInThePlaceOfAFailedPiece) {
  const AsyncFile file(Path("file"), O_APPEND | O_TRUNC);
  std::string data(4 << 20, 'x');
  const int writes = cluster_->Calls("write");
  cluster_->Fail("write", {StatusCode::kNoSpace, "full"});
  ASSERT_TRUE(file.Submit(IOCB_CMD_PWRITE, data, 0));
  EXPECT_EQ(file.Next(), -ENOSPC);
  EXPECT_EQ(cluster_->Calls("write"), writes + 1);
  ASSERT_TRUE(file.Submit(IOCB_CMD_PWRITE, data, 0));
  EXPECT_EQ(file.Next(), std::ssize(data));
  EXPECT_TRUE(ReadFile("file") == data);
}

}  // namespace
}  // namespace cairn::fuse
