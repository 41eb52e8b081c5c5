// A mount that is stopped or killed for longer than its lease, beside one that goes on.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cerrno>
#include <csignal>

#include "tests/cluster/harness.h"
#include "tests/coherence/worker.h"

namespace cairn::coherence_test {
namespace {

using cluster_test::LocalCluster;
using cluster_test::WaitUntil;
using ::testing::HasSubstr;

class CourtesyMountTest : public ::testing::Test {
 protected:
  void SetUp() override {
    cluster_ =
        LocalCluster::Start({.chunkservers = 4, .up_arguments = {"--master-flag=--session-lease-ms=2000"}});
    ASSERT_NE(cluster_, nullptr);
    second_ = cluster_->AddMount();
  }
  void TearDown() override {
    if (stopped_) Continue();
  }
  void Stop() {
    stopped_ = true;
    ASSERT_EQ(kill(cluster_->MountPid(second_), SIGSTOP), 0);
  }
  void Continue() {
    stopped_ = false;
    ASSERT_EQ(kill(cluster_->MountPid(second_), SIGCONT), 0);
  }
  bool AwaitLapse() {
    const auto lapsed = [&] {
      const nlohmann::json status = cluster_->Status();
      return status.is_object() && status.value("courtesy_sessions", "") == "1" && status["sessions"] == "1";
    };
    return WaitUntil(lapsed, 30'000, 200);
  }

  void HoldFiles() {
    for (const std::string name : {"kept", "locked", "grown", "deleted"})
      silent_.Must("open " + name + " " + second_ + "/" + name + " rwc");
    silent_.Must("unlink " + second_ + "/deleted");
    silent_.Must("write deleted 0 scratch");
    silent_.Must("flock kept ex try");
    silent_.Must("flock locked ex try");
    silent_.Must("truncate " + second_ + "/grown");
    silent_.Must("write kept 0 buffered");
  }
  void ContestSomeAndExpectTheRestKept() {
    other_.Must("create " + cluster_->Path("new"));
    other_.Must("open locked " + cluster_->Path("locked") + " rw");
    other_.Must("flock locked ex try");
    other_.Must("flock locked un try");
    // Write-back may have committed the size just before the stop.
    const bool size_kept = other_.Ask("stat " + cluster_->Path("grown")) == "ok 3";
    Continue();

    EXPECT_EQ(silent_.Ask("close grown"), size_kept ? "ok" : Err(EIO));
    EXPECT_EQ(silent_.Ask("write locked 0 mine"), Err(EIO));
    EXPECT_EQ(silent_.Ask("stat " + second_ + "/new"), "ok 0");
    EXPECT_EQ(silent_.Ask("read deleted 0 100"), "ok scratch");
    EXPECT_EQ(silent_.Ask("write kept 8 !"), "ok");
    EXPECT_EQ(silent_.Ask("fsync kept"), "ok");
    other_.Must("open kept " + cluster_->Path("kept") + " rw");
    EXPECT_EQ(other_.Ask("read kept 0 100"), "ok buffered!");
    EXPECT_EQ(other_.Ask("flock kept sh try"), Err(EAGAIN));
  }

  std::unique_ptr<LocalCluster> cluster_;
  std::string second_;
  bool stopped_ = false;
  Worker silent_;
  Worker other_;
};

TEST_F(CourtesyMountTest, AStoppedMountLosesOnlyWhatWasContested) {
  HoldFiles();
  Stop();
  ASSERT_TRUE(AwaitLapse());
  EXPECT_THAT(cluster_->Cairn({"session", "list"}).out, HasSubstr("courtesy session"));
  EXPECT_THAT(cluster_->Cairn({"status"}).out, HasSubstr("1 silent"));
  EXPECT_THAT(cluster_->Cairn({"ls", "/"}).out, HasSubstr("kept"));  // names contest nothing
  ContestSomeAndExpectTheRestKept();
  const std::string events = cluster_->Cairn({"events", "--json"}).out;
  for (const char* kind : {"session.lapsed", "session.revoked", "session.resumed"})
    EXPECT_THAT(events, HasSubstr(kind));
}

// A leftover hold would keep the file's space if it were deleted while the mount is silent.
TEST_F(CourtesyMountTest, AFileThatWasReadWhileOpenIsNotHeldAfterItsClose) {
  silent_.Must("open f " + second_ + "/f rwc");
  silent_.Must("write f 0 text");
  EXPECT_EQ(other_.Ask("stat " + cluster_->Path("f")), "ok 4");
  silent_.Must("close f");
  const auto released = [&] {
    const auto sessions = nlohmann::json::parse(cluster_->Cairn({"session", "list", "--json"}).out);
    return std::all_of(sessions.begin(), sessions.end(),
                       [](const auto& each) { return each.at("open_orphans") == "0"; });
  };
  EXPECT_TRUE(WaitUntil(released, 15'000, 200));
}

TEST_F(CourtesyMountTest, TheSameHoldsWhenItMissesARestartOfTheMaster) {
  HoldFiles();
  Stop();
  cluster_->Kill("master");
  cluster_->Up({"--only", "master"});
  ASSERT_TRUE(AwaitLapse());
  ContestSomeAndExpectTheRestKept();
}

TEST_F(CourtesyMountTest, AKilledWriterLeavesTheClusterHealthyAndHoldsUpNoDrain) {
  for (const std::string name : {"a", "b", "c", "d"}) {
    silent_.Must("open " + name + " " + second_ + "/" + name + " rwc");
    silent_.Must("write " + name + " 0 synced");
    silent_.Must("fsync " + name);
  }
  cluster_->KillMount(second_);
  ASSERT_TRUE(AwaitLapse());
  EXPECT_TRUE(cluster_->WaitHealthy(30'000));
  const auto drained = cluster_->Cairn({"server", "drain", "cs1", "--wait"}, 60);
  EXPECT_EQ(drained.exit_code, 0) << drained.Both();
  other_.Must("open a " + cluster_->Path("a") + " r");
  EXPECT_EQ(other_.Ask("read a 0 100"), "ok synced");
}

}  // namespace
}  // namespace cairn::coherence_test
