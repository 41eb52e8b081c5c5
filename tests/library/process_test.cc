// The library within a program's process: fork, exit, signals and threads.
#include <fcntl.h>
#include <sys/resource.h>

#include <atomic>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <thread>
#include <vector>

#include "tests/library/fixture.h"

namespace cairn::library_test {
namespace {

auto Descriptors() { return std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {}); }

TEST_F(LibraryTest, AChildKeepsNothingOfItsParentAndConnectsAgain) {
  Ok(Write("large", std::string(3 << 20, 'x'), CAIRN_SYNC));
  Ok(cairn_close(cluster_));
  const int own = open("/dev/null", O_RDONLY);  // a number that the library has used
  const auto before = Descriptors();
  Connect();
  EXPECT_EQ(Read("large").size(), 3u << 20);
  const cairn_handle file = Ok(Open("f", CAIRN_WRITE | CAIRN_CREATE | CAIRN_APPEND));
  Ok(cairn_pwrite(file, "parent ", 7, 0));
  EXPECT_GT(Descriptors(), before);
  const auto child = [&] {
    EXPECT_EQ(Descriptors(), before);
    EXPECT_EQ(close(own), 0);
    EXPECT_THAT(cairn_close(cluster_), Fails(EBADF, "after fork"));
    Connect();
    EXPECT_THAT(cairn_flush(file), Fails(EBADF, "after fork"));
    Ok(Write("f", "child ", CAIRN_APPEND));
    EXPECT_EQ(InChild([&] { EXPECT_THAT(Write("f", ""), Fails(EBADF, "after fork")); }), 0);
  };
  EXPECT_EQ(InChild(child), 0);
  Ok(cairn_pwrite(file, "parent", 6, 0));
  Ok(cairn_close(file));
  EXPECT_EQ(Read("f"), "parent child parent");
  close(own);
}

TEST_F(LibraryTest, AClosedStandardStreamStaysClosed) {
  const auto child = [&] {
    close(STDIN_FILENO);
    Connect();
    EXPECT_EQ(fcntl(STDIN_FILENO, F_GETFD), -1);
    Ok(Write("f", std::string(3 << 20, 'x'), CAIRN_SYNC));
    EXPECT_EQ(Read("f").size(), 3u << 20);
  };
  EXPECT_EQ(InChild(child), 0);
}

TEST_F(LibraryTest, ForksWorkWhileAnotherThreadConnectsAndWrites) {
  std::atomic<bool> done{false};
  std::thread busy([&done] {
    while (!done) {
      const cairn_handle other = Ok(cairn_connect(nullptr, nullptr));
      Ok(cairn_write_file(other, At("busy"), "x", 1, 0, 0666));
      Ok(cairn_close(other));
    }
  });
  const auto child = [&] {
    Connect();
    Ok(Write("f", "x", CAIRN_APPEND));
  };
  for (int round = 0; round < 10; ++round) EXPECT_EQ(InChild(child), 0);
  done = true;
  busy.join();
  EXPECT_EQ(Read("f"), std::string(10, 'x'));
}

TEST_F(LibraryTest, ExitFlushesFilesAfterTheProgramsOwnHandlers) {
  static cairn_handle file = 0;
  const auto child = [&] {
    std::atexit([] { cairn_pwrite(file, "handler", 7, 5); });
    Connect();
    file = Ok(Open("f", CAIRN_WRITE | CAIRN_CREATE));
    Ok(cairn_pwrite(file, "main ", 5, 0));
    std::thread([cluster = cluster_, path = At("busy")] {
      for (;;) cairn_write_file(cluster, path, "x", 1, 0, 0666);
    }).detach();
    Ok(Write("other", "x"));
  };
  EXPECT_EQ(InChild(child), 0);
  EXPECT_EQ(Read("f"), "main handler");
}

TEST_F(LibraryTest, SignalsGoOnlyToTheProgramsThreads) {
  Ok(Write("f", "x"));
  int blocking = 0, taking = 0;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    std::ifstream status(task.path() / "status");
    uint64_t mask = 0;
    for (std::string word; status >> word;) {
      if (word == "SigBlk:" && status >> std::hex >> mask)
        ++((mask >> (SIGTERM - 1) & 1) != 0 ? blocking : taking);
    }
  }
  EXPECT_GE(blocking, 3);
  EXPECT_EQ(taking, 1);
  EXPECT_EQ(std::signal(SIGPIPE, SIG_DFL), SIG_DFL);
}

TEST_F(LibraryTest, AConnectionIsClosedWhileThreadsUseIt) {
  std::atomic<int> rounds{0};
  std::vector<std::thread> threads(4);
  for (size_t index = 0; index < threads.size(); ++index) {
    threads[index] = std::thread([&, index] {
      for (cairn_handle file = 0; file != -EBADF; ++rounds) {
        file = Open(std::to_string(index), CAIRN_WRITE | CAIRN_CREATE);
        EXPECT_THAT(cairn_pwrite(file, "x", 1, 0), testing::AnyOf(1, -EBADF, -ECANCELED));
        EXPECT_THAT(cairn_close(file), testing::AnyOf(0, -EBADF));
      }
    });
  }
  while (rounds < 40) usleep(1000);
  Ok(cairn_close(cluster_));
  for (std::thread& thread : threads) thread.join();
  Connect();
}

TEST_F(LibraryTest, ALackOfDescriptorsIsAnError) {
  const auto child = [] {
    const rlimit limit{4, 4};
    ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &limit), 0);
    EXPECT_THAT(cairn_connect(nullptr, nullptr), Fails(ENOBUFS, "ulimit -n"));
  };
  EXPECT_EQ(InChild(child), 0);
}

TEST_F(LibraryTest, ALackOfThreadsIsAnError) {
  const auto child = [] {
    ASSERT_TRUE(setgid(54321) == 0 && setuid(54321) == 0);
    rlimit limit{1, 100};
    for (; limit.rlim_cur < limit.rlim_max; ++limit.rlim_cur) {
      ASSERT_EQ(setrlimit(RLIMIT_NPROC, &limit), 0);
      const cairn_handle cluster = cairn_connect(nullptr, nullptr);
      if (cluster > 0) break;
      EXPECT_THAT(cluster, Fails(ENOBUFS, "thread"));
    }
    EXPECT_THAT(limit.rlim_cur, testing::AllOf(testing::Gt(1u), testing::Lt(100u)));
  };
  EXPECT_EQ(InChild(child), 0);
}

}  // namespace
}  // namespace cairn::library_test
