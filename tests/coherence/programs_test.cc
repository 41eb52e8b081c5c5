// Programs that rely on locks and on atomic renames, used from two mounts in turn and at once: SQLite and
// git.
#include <gtest/gtest.h>

#include <cstdlib>
#include <thread>

#include "tests/cluster/harness.h"

namespace cairn::coherence_test {
namespace {

using cluster_test::Figure;
using cluster_test::LocalCluster;
using cluster_test::NowMillis;
using cluster_test::RunProgram;

class ProgramsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    cluster = LocalCluster::Start();
    ASSERT_NE(cluster, nullptr);
    mounts[0] = cluster->mount();
    mounts[1] = cluster->AddMount();
  }
  static bool Installed(const std::string& program) {
    return RunProgram({"/bin/sh", "-c", "command -v " + program}).exit_code == 0;
  }

  std::unique_ptr<LocalCluster> cluster;
  std::string mounts[2];
};

// Adds `count` to a counter, one transaction each, and notes each in a table.
constexpr char kSqlite[] = R"PYTHON(
import sqlite3, sys
path, who, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
db = sqlite3.connect(path, timeout=60, isolation_level=None)
for i in range(count):
    db.execute("begin immediate")
    value = db.execute("select value from counter").fetchone()[0]
    db.execute("update counter set value = ?", (value + 1,))
    db.execute("insert into log(who, value) values(?, ?)", (who, value + 1))
    db.execute("commit")
)PYTHON";

TEST_F(ProgramsTest, SqliteKeepsItsPromisesOnTwoMounts) {
  if (!Installed("python3")) GTEST_SKIP() << "python3 is not installed";
  const auto python = [&](const std::string& code, const std::vector<std::string>& arguments) {
    std::vector<std::string> command = {"/usr/bin/env", "python3", "-c", code};
    command.insert(command.end(), arguments.begin(), arguments.end());
    return RunProgram(command, {}, 200);
  };
  const auto made = python(
      "import sqlite3, sys; db = sqlite3.connect(sys.argv[1]); db.execute('create table counter(value)'); "
      "db.execute('insert into counter values(0)'); db.execute('create table log(who, value)'); db.commit()",
      {mounts[0] + "/db"});
  ASSERT_EQ(made.exit_code, 0) << made.Both();
  constexpr int kTurns = 4;
  constexpr int kEach = 5;
  for (int turn = 0; turn < kTurns; ++turn) {
    const auto result =
        python(kSqlite, {mounts[turn % 2] + "/db", "turn" + std::to_string(turn), std::to_string(kEach)});
    ASSERT_EQ(result.exit_code, 0) << result.Both();
  }
  constexpr int kAtOnce = 25;
  const int64_t start = NowMillis();
  std::vector<std::thread> threads;
  for (int m = 0; m < 2; ++m) {
    threads.emplace_back([&, m] {
      const auto result =
          python(kSqlite, {mounts[m] + "/db", "mount" + std::to_string(m), std::to_string(kAtOnce)});
      EXPECT_EQ(result.exit_code, 0) << result.Both();
    });
  }
  for (auto& thread : threads) thread.join();
  Figure("SQLite on two mounts at once: " + std::to_string(2 * kAtOnce) + " transactions in " +
         std::to_string(NowMillis() - start) + " ms");
  for (const std::string& mount : mounts) {
    const auto result = python(
        "import sqlite3, sys; db = sqlite3.connect(sys.argv[1]); "
        "print(db.execute('pragma integrity_check').fetchone()[0], db.execute('select value from "
        "counter').fetchone()[0], "
        "db.execute('select count(distinct value), max(value) from log').fetchone())",
        {mount + "/db"});
    const std::string total = std::to_string(kTurns * kEach + 2 * kAtOnce);
    EXPECT_EQ(result.out, "ok " + total + " (" + total + ", " + total + ")\n") << result.Both();
  }
}

TEST_F(ProgramsTest, GitIsUsedFromTwoMountsInTurn) {
  if (!Installed("git")) GTEST_SKIP() << "git is not installed";
  const auto git = [&](int m, std::vector<std::string> arguments) {
    std::vector<std::string> command = {"/usr/bin/env", "git",
                                        "-C",           mounts[m] + "/repo",
                                        "-c",           "user.name=a",
                                        "-c",           "user.email=a@b",
                                        "-c",           "safe.directory=*"};
    command.insert(command.end(), arguments.begin(), arguments.end());
    return RunProgram(command, {}, 120);
  };
  ASSERT_EQ(RunProgram({"/usr/bin/env", "git", "init", "-q", mounts[0] + "/repo"}).exit_code, 0);
  constexpr int kCommits = 12;
  const int64_t start = NowMillis();
  for (int i = 0; i < kCommits; ++i) {
    const int m = i % 2;
    const auto write =
        RunProgram({"/bin/sh", "-c", "echo line " + std::to_string(i) + " >> " + mounts[m] + "/repo/file"});
    ASSERT_EQ(write.exit_code, 0) << write.Both();
    ASSERT_EQ(git(m, {"add", "file"}).exit_code, 0);
    const auto committed = git(m, {"commit", "-q", "-m", "commit " + std::to_string(i)});
    ASSERT_EQ(committed.exit_code, 0) << committed.Both();
    const auto status = git(1 - m, {"status", "--porcelain"});
    EXPECT_EQ(status.out, "") << "after commit " << i;
    const auto log = git(1 - m, {"log", "-1", "--format=%s"});
    EXPECT_EQ(log.out, "commit " + std::to_string(i) + "\n");
  }
  Figure("git: " + std::to_string(kCommits) +
         " commits by two mounts in turn, each checked on the other, in " +
         std::to_string(NowMillis() - start) + " ms");
  EXPECT_EQ(git(1, {"rev-list", "--count", "HEAD"}).out, std::to_string(kCommits) + "\n");
  EXPECT_EQ(git(0, {"gc", "-q"}).exit_code, 0);
  const auto checked = git(1, {"fsck", "--full"});
  EXPECT_EQ(checked.exit_code, 0) << checked.Both();
}

// Debian's ctdb: the reference for locks, and for what is passed on under them. With -rw each process raises
// the byte that it has locked and reports by how much it was raised since it had it last: by once for each
// process.
TEST_F(ProgramsTest, PingPongOfCtdb) {
  ASSERT_TRUE(Installed("ping_pong"))
      << "ping_pong is not installed (Debian's ctdb): scripts/install-packages test";
  const char* const seconds = std::getenv("CAIRN_LONG_TESTS") != nullptr ? "30" : "3";
  for (const char* kind : {"", "-rw", "-rwm"}) {
    std::string outputs[2];
    std::vector<std::thread> threads;
    for (int m = 0; m < 2; ++m) {
      threads.emplace_back([&, m] {
        std::vector<std::string> command = {"/usr/bin/env", "timeout", seconds, "stdbuf", "-o0", "ping_pong"};
        if (*kind != '\0') command.push_back(kind);
        command.insert(command.end(), {mounts[m] + "/pp" + kind, "3"});
        const auto result = RunProgram(command, {}, 60);
        EXPECT_EQ(result.exit_code, 124) << result.Both();  // it runs until it is stopped
        outputs[m] = result.out;
      });
    }
    for (auto& thread : threads) thread.join();
    for (const std::string& output : outputs) {
      EXPECT_NE(output.find("locks/sec"), std::string::npos) << output;
      Figure(std::string("ping_pong ") + kind +
             " on two mounts: " + output.substr(output.rfind('\r', output.size() - 2) + 1));
      // Through mappings, bytes of one page that are locked by two mounts at once are excused
      // (docs/reference/posix.md).
      if (kind != std::string("-rw")) continue;
      // 1 while the other one has not begun yet or was stopped before; only changes are printed.
      size_t twos = 0;
      for (size_t at = 0; (at = output.find("data increment = ", at)) != std::string::npos;) {
        at += 17;
        const int value = std::atoi(output.c_str() + at);
        EXPECT_TRUE(value == 1 || value == 2) << output;
        twos += value == 2;
      }
      EXPECT_GE(twos, 1u) << output;
    }
  }
}

}  // namespace
}  // namespace cairn::coherence_test
