// Power is cut while a mixed load with fsyncs runs: what was synced is there, every store opens by itself,
// and the cluster is healthy again without anybody's help.
//
//   CAIRN_POWER_CUTS=200 tests/cluster_power_cut_test     (a soak; default: a few cuts of each kind)
//   CAIRN_POWER_SEED=7                                    (which moments, sets and operations)
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <future>
#include <random>
#include <sstream>
#include <thread>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/load/load_process.h"
#include "tests/cluster/machines.h"

namespace cairn::cluster_test {
namespace {

int64_t FromEnvironment(const char* name, int64_t otherwise) {
  const char* text = std::getenv(name);
  return text == nullptr ? otherwise : std::atoll(text);
}

struct Totals {
  int cuts = 0;
  int64_t operations = 0;
  int64_t syncs = 0;
  int64_t errors = 0;
  int64_t longest_recovery_ms = 0;
};

class PowerCut : public ::testing::Test {
 protected:
  void SetUp() override {
    if (const std::string why = Machines::WhyNot(); !why.empty()) GTEST_SKIP() << why;
    Machines::Options options;
    options.master_flags = {"--session-lease-ms", "2000", "--repair-grace-ms", "3000"};
    options.chunkserver_flags = {"--sync-interval-ms", "0"};  // it would hide a missing sync
    options.disk_mib = 1024;  // what a load writes between two cuts is much more than what it keeps
    machines_ = Machines::Start(options);
    ASSERT_NE(machines_, nullptr);
    const RunResult policy = machines_->Cairn({"policy", "set", "/", "chunk_bytes=256KiB"});
    ASSERT_EQ(policy.exit_code, 0) << policy.Both();
    seed_ = static_cast<uint64_t>(FromEnvironment("CAIRN_POWER_SEED", 1));
    random_.seed(seed_);
    load_ =
        std::make_unique<LoadProcess>("cairn-power-load", std::vector<std::string>{std::to_string(seed_)});
    writer_ = machines_->Mount("m1");
    reader_ = machines_->Mount("m2");
  }
  void TearDown() override {
    if (totals_.cuts == 0) return;
    Figure(std::to_string(totals_.cuts) + " cuts, " + std::to_string(totals_.operations) + " operations, " +
           std::to_string(totals_.syncs) + " of them synced, " + std::to_string(totals_.errors) +
           " answered with an error, healthy again at most " + std::to_string(totals_.longest_recovery_ms) +
           " ms after power was back");
    load_.reset();
  }

  // Loads, cuts the power of `nodes`, restores it, and checks. writer_dies: the mount under load goes as
  // well.
  void CutOnce(const std::vector<std::string>& nodes, bool writer_dies, bool reader_dies, bool all_kept) {
    SCOPED_TRACE("cut " + std::to_string(++totals_.cuts) + " of CAIRN_POWER_SEED=" + std::to_string(seed_));
    ASSERT_EQ(load_->Say("run " + writer_), "running");
    std::this_thread::sleep_for(std::chrono::milliseconds(100 + random_() % 1200));  // any moment will do
    if (writer_dies) {
      const pid_t mount = machines_->Pid("m1");
      kill(mount, SIGKILL);
    }
    machines_->CutPower(nodes);
    if (writer_dies) machines_->KillMount("m1");
    if (reader_dies) machines_->KillMount("m2");
    std::this_thread::sleep_for(std::chrono::milliseconds(random_() % 500));
    const int64_t start = NowMillis();
    ASSERT_EQ(machines_->StartServers(nodes), "");
    if (writer_dies) writer_ = machines_->Mount("m1");
    if (reader_dies) reader_ = machines_->Mount("m2");
    ASSERT_FALSE(writer_.empty() || reader_.empty());
    const std::string stopped = load_->Say("stop");
    ASSERT_TRUE(stopped.starts_with("stopped ")) << stopped;
    long long operations = 0, syncs = 0, errors = 0;
    std::sscanf(stopped.c_str(), "stopped %lld %lld %lld", &operations, &syncs, &errors);
    // At once, and again when everything is whole: what a writer that died had not synced may appear until
    // then.
    const std::string kept = all_kept ? " all" : " synced";
    EXPECT_EQ(load_->Say("look " + reader_ + kept), "ok") << What(nodes, writer_dies, reader_dies) << "\n" << Explanations();
    const std::string unhealthy = machines_->WaitHealthy(60'000);
    EXPECT_EQ(unhealthy, "") << Explanations();
    totals_.longest_recovery_ms = std::max(totals_.longest_recovery_ms, NowMillis() - start);
    const std::string checked = load_->Say("check " + reader_ + kept);
    EXPECT_EQ(checked, "ok") << What(nodes, writer_dies, reader_dies);
    const RunResult fsck = machines_->Cairn({"fsck"});
    EXPECT_EQ(fsck.exit_code, 0) << fsck.Both();
    if (all_kept) {
      EXPECT_EQ(errors, 0) << "operations failed although a quorum stayed";
    }
    totals_.operations += operations;
    totals_.syncs += syncs;
    totals_.errors += errors;
  }

  // Why the cluster is not whole: what it says of each chunk.
  std::string Explanations() {
    std::string text = machines_->Cairn({"status"}).out;
    std::istringstream files(machines_->Cairn({"find", "/", "--type", "f"}).out);
    for (std::string file; std::getline(files, file);) {
      text += machines_->Cairn({"chunk", "explain", "--all", file}).Both();
    }
    return text;
  }

  static std::string What(const std::vector<std::string>& nodes, bool writer_dies, bool reader_dies) {
    std::string text = "power cut of";
    for (const std::string& node : nodes) text += " " + node;
    return text + (writer_dies ? ", the writing mount killed" : "") +
           (reader_dies ? ", the reading mount killed" : "");
  }

  bool Coin() { return random_() % 2 == 0; }

  std::unique_ptr<Machines> machines_;
  std::unique_ptr<LoadProcess> load_;
  uint64_t seed_ = 1;
  std::mt19937_64 random_;
  std::string writer_, reader_;
  Totals totals_;
};

TEST_F(PowerCut, OfEverythingKeepsWhatWasSynced) {
  const int64_t cuts = FromEnvironment("CAIRN_POWER_CUTS", 3);
  for (int64_t i = 0; i < cuts && !HasFailure(); ++i)
    CutOnce(machines_->servers(), true, true, false);  // a mount that stays would bring back what the master did not sync
}

TEST_F(PowerCut, OfAllServersKeepsWhatWasSynced) {
  const int64_t cuts = FromEnvironment("CAIRN_POWER_CUTS", 2);
  for (int64_t i = 0; i < cuts && !HasFailure(); ++i) CutOnce(machines_->servers(), false, Coin(), false);
}

TEST_F(PowerCut, OfTheMasterKeepsWhatClientsCanRepeat) {
  const int64_t cuts = FromEnvironment("CAIRN_POWER_CUTS", 2);
  for (int64_t i = 0; i < cuts && !HasFailure(); ++i) {
    const bool writer_dies = i % 2 == 1;
    CutOnce({"master"}, writer_dies, false, !writer_dies);
  }
}

TEST_F(PowerCut, OfOneChunkserverIsNotNoticed) {
  const int64_t cuts = FromEnvironment("CAIRN_POWER_CUTS", 2);
  for (int64_t i = 0; i < cuts && !HasFailure(); ++i)
    CutOnce({"cs" + std::to_string(1 + random_() % 3)}, false, false, true);
}

// cs1 lost power before the last writer came, and was away while that wrote: it can have forgotten nothing of it. When the writer and cs2 are
// gone, cs1 and cs3 know the end of the file.
TEST_F(PowerCut, OfLongAgoCostsNoVote) {
  const auto append = [](const std::string& path, const std::string& text) {
    const int fd = open(path.c_str(), O_CREAT | O_APPEND | O_WRONLY | O_CLOEXEC, 0644);
    return fd < 0 || WriteWhole(fd, text) != 0 || fsync(fd) != 0 ? -1 : fd;  // left open: nothing is sealed
  };
  const int first = append(writer_ + "/log", "one ");
  ASSERT_GE(first, 0);
  close(first);
  ASSERT_EQ(machines_->WaitHealthy(30'000), "");
  machines_->CutPower({"cs1"});
  ASSERT_EQ(machines_->StartServers({"cs1"}), "");
  ASSERT_EQ(machines_->WaitHealthy(30'000), "");

  // Somebody else reads it: the next writer has a lease from after that.
  ASSERT_EQ(ReadFile(reader_ + "/log"), "one ");

  machines_->Kill("cs1");
  const int second = append(writer_ + "/log", "two");
  ASSERT_GE(second, 0);
  machines_->KillMount("m1");
  machines_->Kill("cs2");
  close(second);
  ASSERT_EQ(machines_->StartServers({"cs1"}), "");
  const int64_t start = NowMillis();
  const auto whole = [&] { return ReadFile(reader_ + "/log") == "one two"; };
  EXPECT_TRUE(WaitUntil(whole, 30'000)) << ReadFile(reader_ + "/log") << "\n" << Explanations();
  Figure("read " + std::to_string(NowMillis() - start) + " ms after a member was back that had lost power before");
}

// The load's fsyncs take along whatever else a disk has. Here nothing does: the master has seals on its disk that no chunkserver has.
TEST_F(PowerCut, OfFilesThatWereOnlyClosedLeavesThemReadable) {
  ASSERT_EQ(WriteFile(writer_ + "/log", "one ", /*sync=*/true), 0);
  ASSERT_EQ(ReadFile(reader_ + "/log"), "one ");
  const int log = open((writer_ + "/log").c_str(), O_APPEND | O_WRONLY | O_CLOEXEC);
  ASSERT_EQ(WriteWhole(log, "two"), 0);
  ASSERT_EQ(close(log), 0);
  ASSERT_EQ(WriteFile(writer_ + "/new", "new"), 0);
  ASSERT_EQ(ReadFile(reader_ + "/log"), "one two");
  ASSERT_EQ(ReadFile(reader_ + "/new"), "new");
  // The mount's first sync of it, which asks the master: the seals get to its disk.
  const int directory = open(writer_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  ASSERT_EQ(fsync(directory), 0);
  close(directory);

  machines_->CutPower(machines_->servers());
  const int64_t start = NowMillis();
  ASSERT_EQ(machines_->StartServers(machines_->servers()), "");
  const std::string fresh = machines_->Mount("m3");
  const std::string after = ReadFile(fresh + "/log");
  EXPECT_TRUE(after == "one two" || after == "one ") << after << "\n" << Explanations();
  const std::string made = ReadFile(fresh + "/new");
  EXPECT_TRUE(made == "new" || made.empty()) << made;
  ASSERT_EQ(machines_->WaitHealthy(30'000), "");
  Figure(std::string(made == "new" ? "nothing" : "what was not synced") + " is lost; healthy after " + std::to_string(NowMillis() - start) + " ms");
  EXPECT_EQ(machines_->Cairn({"events", "--json"}).out.find("chunk.rolled-back") != std::string::npos, made != "new" || after != "one two");
  EXPECT_TRUE(WaitUntil([&] { return ReadFile(reader_ + "/log") == after; }, 20'000)) << "a mount goes on showing what is gone";
  for (const auto& [name, kept] : {std::pair{"/log", after == "one two"}, {"/new", made == "new"}}) {
    const int file = open((writer_ + name).c_str(), O_WRONLY | O_CLOEXEC);
    EXPECT_EQ(fsync(file) == 0 ? 0 : errno, kept ? 0 : EIO) << name;
    EXPECT_EQ(fsync(file), 0) << name;
    EXPECT_EQ(close(file), 0) << name;
  }
  EXPECT_EQ(machines_->Cairn({"fsck"}).exit_code, 0);
}

TEST_F(PowerCut, IsReportedByTheCopyAndTheUnmountThatItTookDataFrom) {
  ASSERT_EQ(WriteFile(reader_ + "/kept", "old", /*sync=*/true), 0);
  const std::string pipe = machines_->directory() + "/pipe";
  ASSERT_EQ(mkfifo(pipe.c_str(), 0600), 0);
  auto copy = std::async(std::launch::async, [&] { return machines_->Cairn({"cp", pipe, "cairn:/kept"}); });
  const int input = open(pipe.c_str(), O_WRONLY | O_CLOEXEC);
  const std::string content(5 << 20, 'n');
  EXPECT_EQ(WriteWhole(input, content), 0);
  EXPECT_EQ(WriteFile(writer_ + "/closed", "new"), 0);
  // A reader makes the writers seal their chunks, and forget the data.
  for (const auto& file : std::filesystem::directory_iterator(reader_)) EXPECT_NE(ReadFile(file.path()), "");

  machines_->CutPower(machines_->chunkservers());
  EXPECT_EQ(machines_->StartServers(machines_->chunkservers()), "");
  const std::string fresh = machines_->Mount("m3");
  const bool closed_is_whole = ReadFile(fresh + "/closed") == "new";
  EXPECT_EQ(machines_->WaitHealthy(30'000), "");
  close(input);
  const RunResult copied = copy.get();
  EXPECT_TRUE(ReadFile(fresh + "/kept") == (copied.exit_code == 0 ? content : "old")) << copied.Both();
  const RunResult unmounted = machines_->RunAt("m1", {ProgramPath("cairn"), "umount", writer_});
  EXPECT_EQ(unmounted.Both().find("lost unsynced writes") == std::string::npos, closed_is_whole) << unmounted.Both();
  EXPECT_EQ(unmounted.exit_code, 0);
}

// Nothing here calls fsync, and the writer does not survive to repeat anything.
TEST_F(PowerCut, RightAfterASnapshotKeepsIt) {
  for (const std::string name : {"all-up", "one-down"}) {
    SCOPED_TRACE(name);
    std::string data(600'000, '\0');
    for (char& byte : data) byte = static_cast<char>(random_());
    ASSERT_EQ(WriteFile(writer_ + "/" + name, data), 0);
    if (name == "one-down") machines_->Kill("cs1");
    const RunResult taken = machines_->Cairn({"snapshot", "create", "/", name});
    ASSERT_EQ(taken.exit_code, 0) << taken.Both();
    machines_->CutPower(machines_->servers());
    machines_->KillMount("m1");

    ASSERT_EQ(machines_->StartServers(machines_->servers()), "");
    writer_ = machines_->Mount("m1");
    const auto whole = [&] { return ReadFile(writer_ + "/.snapshots/" + name + "/" + name) == data; };
    ASSERT_TRUE(WaitUntil(whole, 30'000)) << Explanations();
    ASSERT_EQ(machines_->WaitHealthy(30'000), "");
  }
  EXPECT_EQ(machines_->Cairn({"fsck"}).exit_code, 0);
}

TEST_F(PowerCut, OfAnySetKeepsWhatWasSynced) {
  const int64_t cuts = FromEnvironment("CAIRN_POWER_CUTS", 3);
  for (int64_t i = 0; i < cuts && !HasFailure(); ++i) {
    std::vector<std::string> nodes;
    for (const std::string& server : machines_->servers()) {
      if (random_() % 3 != 0) nodes.push_back(server);
    }
    CutOnce(nodes, Coin(), Coin(), false);
  }
}

}  // namespace
}  // namespace cairn::cluster_test
