// Which calls report a loss, and how their processes are recognized.
#include "fuse/writes/loss_marks.h"

#include <gtest/gtest.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <random>
#include <string>
#include <thread>

#include "fuse/callers/thread_calls.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {
namespace {

constexpr int64_t kLoss = 1'000;
constexpr Process kParent{10, 100};
constexpr Process kOldChild{11, 900};
constexpr Process kYoungChild{12, 1'100};
constexpr int kUnseen = LossMarks::Close::kUnseen;
constexpr int kUnknown = LossMarks::Close::kUnknown;

TEST(LossMarksTest, WriteCloseAndSyncEachReportOnce) {
  LossMarks marks;
  for (const int64_t loss : {kLoss, kLoss + 1}) {
    for (const bool first : {true, false}) EXPECT_EQ(marks.TellsWrite(loss), first);
    for (const bool first : {true, false}) EXPECT_EQ(marks.TellsClose(loss, kParent, {3}, 0), first);
    for (const bool first : {true, false}) EXPECT_EQ(marks.TellsSync(loss, kParent), first);
  }
}

TEST(LossMarksTest, NoCloseTakesTheReportOfAnother) {
  LossMarks marks;
  EXPECT_FALSE(marks.TellsClose(kLoss, kYoungChild, {3}, 0));
  EXPECT_TRUE(marks.TellsClose(kLoss, kOldChild, {3}, 0));
  EXPECT_TRUE(marks.TellsClose(kLoss, kParent, {kUnseen}, 0));
  EXPECT_TRUE(marks.TellsClose(kLoss, kParent, {kUnseen}, 0));
  EXPECT_TRUE(marks.TellsClose(kLoss, kParent, {4}, 0));
  EXPECT_TRUE(marks.TellsClose(kLoss, kParent, {3}, 0));
  EXPECT_TRUE(marks.TellsWrite(kLoss));
}

TEST(LossMarksTest, ASyncTellsItsOwnProcessForGoodAndNoOther) {
  LossMarks marks;
  EXPECT_TRUE(marks.TellsSync(kLoss, kOldChild));
  EXPECT_FALSE(marks.TellsWrite(kLoss));
  EXPECT_FALSE(marks.TellsClose(kLoss, kOldChild, {3}, 0));
  EXPECT_FALSE(marks.TellsSync(kLoss, kYoungChild));
  EXPECT_TRUE(marks.TellsClose(kLoss, kParent, {3}, 0));
  EXPECT_TRUE(marks.TellsSync(kLoss, kParent));
}

TEST(LossMarksTest, TheFirstSyncFailsInAnyProcess) { EXPECT_TRUE(LossMarks().TellsSync(kLoss, kYoungChild)); }

TEST(LossMarksTest, HiddenProcessesAreToldForAMinuteAfterTheFirst) {
  LossMarks marks;
  const int64_t first = 3'600 * kNanosPerSecond;
  for (const bool once : {true, false}) EXPECT_EQ(marks.TellsClose(kLoss, {}, {kUnknown, 1}, first), once);
  EXPECT_TRUE(marks.TellsClose(kLoss, {}, {kUnknown, 2}, first + LossMarks::kHiddenClosesNanos - 1));
  EXPECT_FALSE(marks.TellsClose(kLoss, {}, {kUnknown, 3}, first + LossMarks::kHiddenClosesNanos));
  EXPECT_TRUE(marks.TellsClose(kLoss, kParent, {3}, 2 * first));
}

TEST(LossMarksTest, ARestartChangesNoAnswer) {
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    std::mt19937_64 random(seed);
    LossMarks plain;
    LossMarks restarted;
    int64_t loss = kLoss;
    for (int64_t step = 1; step <= 30; ++step) {
      loss += random() % 10 == 0 ? 100 : 0;
      const Process process = std::array{kParent, kOldChild, kYoungChild, Process()}.at(random() % 4);
      const auto call = [&, kind = random() % 4, fd = static_cast<int>(random() % 3) - 1](LossMarks& marks) {
        if (kind == 0) return marks.TellsWrite(loss);
        if (kind == 1) return marks.TellsSync(loss, process);
        return marks.TellsClose(loss, process, {fd}, step * 10 * kNanosPerSecond);
      };
      ASSERT_EQ(call(restarted), call(plain)) << "seed " << seed;
      proto::KernelHandover::LossMarks record;
      restarted.Export(&record);
      restarted = {};
      restarted.Import(record);
    }
  }
}

TEST(CallingProcessTest, AThreadCountsAsItsProcess) {
  if (!ProcIsOurs()) GTEST_SKIP() << "/proc is that of another PID namespace";
  const Process own = ProcessOf(getpid()).value_or(Process());
  EXPECT_EQ(own.id, getpid());
  const int64_t before_ns = SystemClock::Get()->NowNanos();
  EXPECT_LE(own.started_ns, before_ns);
  std::this_thread::sleep_for(std::chrono::milliseconds(20));  // two ticks
  std::thread([&] { EXPECT_EQ(ProcessOf(gettid()).value_or(Process()).started_ns, own.started_ns); }).join();
  const pid_t child = fork();
  if (child == 0) _exit(pause());
  EXPECT_GT(ProcessOf(child).value_or(Process()).started_ns, before_ns);
  kill(child, SIGKILL);
  siginfo_t ended{};
  ASSERT_EQ(waitid(P_PID, child, &ended, WEXITED | WNOWAIT), 0);
  EXPECT_FALSE(ProcessOf(child).has_value()) << "it runs no program any more";
  waitpid(child, nullptr, 0);
  EXPECT_TRUE(ProcessOf(0).value_or(own).hidden());
}

TEST(CallingProcessTest, NoNameConfusesTheParsers) {
  for (uint64_t seed = 1; seed <= 500; ++seed) {
    std::mt19937_64 random(seed);
    std::string name;
    while (random() % 6 != 0) name += std::array{") ", "(", "7 ", "Tgid:", "VmExe: 4"}.at(random() % 5);
    std::string stat = "5 (" + name + ") S";
    for (int field = 4; field <= 21; ++field) stat += " " + std::to_string(field);
    EXPECT_EQ(ParseStartTicks(stat), std::nullopt);
    EXPECT_EQ(ParseStartTicks(stat + " " + std::to_string(seed) + " 23"), seed);
    const ProcessStatus status = ParseProcessStatus("Name:\t" + name + "\nTgid:\t" + std::to_string(seed) +
                                                    "\nVmExe:\t   " + std::to_string(seed % 2 * 4) + " kB\n");
    EXPECT_EQ(status.id, static_cast<pid_t>(seed));
    EXPECT_EQ(status.has_program, seed % 2 == 1);
  }
  EXPECT_EQ(ParseCurrentCall(std::to_string(SYS_close) + " 0x1f 0x0").fd, 31);
  EXPECT_FALSE(ParseCurrentCall(std::to_string(SYS_dup3) + " 0x1f 0x0").closes);
}

}  // namespace
}  // namespace cairn::fuse
