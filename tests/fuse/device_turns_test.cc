// Threads that take turns at a device, which is a pipe here.
#include "fuse/device_turns.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <condition_variable>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

namespace cairn::fuse {
namespace {

using namespace std::chrono_literals;

// A request is a letter: a is answered at once; W may wait, and does until it is let go; S is said to be done soon, and waits as well; q ends
// the thread. b is as a, of the program's thread 1; B is as W, of its thread 1, C of its thread 2, and U of one that is not known, as is u.
class DeviceTurnsTest : public ::testing::Test {
 protected:
  void Start(std::chrono::milliseconds patience, int threads) {
    int ends[2];
    ASSERT_EQ(pipe2(ends, O_CLOEXEC), 0);
    device_ = net::Socket(ends[0]);
    kernel_ = net::Socket(ends[1]);
    turns_ = *DeviceTurns::Make(device_.fd(), patience);
    for (int i = 0; i < threads; ++i) threads_.emplace_back([this] { Serve(); });
  }
  void TearDown() override {
    {
      const std::lock_guard lock(mu_);
      let_go_ = true;
    }
    changed_.notify_all();
    for (size_t i = 0; i < threads_.size(); ++i) EXPECT_EQ(write(kernel_.fd(), "q", 1), 1);
    for (std::thread& thread : threads_) thread.join();
  }
  // True once a thread has it.
  bool Ask(char request) {
    std::unique_lock lock(mu_);
    const size_t before = taken_;
    EXPECT_EQ(write(kernel_.fd(), &request, 1), 1);
    return changed_.wait_for(lock, 20s, [&] { return taken_ > before; });
  }
  // Of the thread, from one request to the next.
  size_t Changes() {
    const std::lock_guard lock(mu_);
    return changes_;
  }

 private:
  void Serve() {
    for (char request = 0; request != 'q';) {
      ASSERT_EQ(turns_->Read([&] { return read(device_.fd(), &request, 1); }), 1);
      const auto is = [request](std::string_view letters) { return letters.find(request) != letters.npos; };
      if (is("aWq")) turns_->MayWait(3);
      const bool beside_others = is("bBCuU") && !turns_->SenderWaits(is("bB") ? 1 : is("C") ? 2 : 0);
      if (beside_others && is("BCU")) turns_->WaitsNow();
      if (is("Sabu")) turns_->BackSoon();
      std::unique_lock lock(mu_);
      ++taken_;
      if (std::exchange(server_, std::this_thread::get_id()) != std::this_thread::get_id()) ++changes_;
      changed_.notify_all();
      if (is("WSBCU")) changed_.wait(lock, [this] { return let_go_; });
    }
  }

  net::Socket device_, kernel_;
  std::unique_ptr<DeviceTurns> turns_;
  std::vector<std::thread> threads_;
  std::mutex mu_;
  std::condition_variable changed_;
  size_t taken_ = 0;
  size_t changes_ = 0;
  std::thread::id server_;
  bool let_go_ = false;
};

TEST_F(DeviceTurnsTest, RequestsThatFollowEachOtherMeetOneThread) {
  Start(1h, 8);
  for (int i = 0; i < 2000; ++i) ASSERT_TRUE(Ask('a'));
  EXPECT_LE(Changes(), 8u) << "a thread that starts late may find the device free, once";
}

TEST_F(DeviceTurnsTest, NobodyWaitsBehindARequestThatMayWait) {
  Start(1h, 8);
  for (int i = 0; i < 7; ++i) {
    ASSERT_TRUE(Ask('W'));
    ASSERT_TRUE(Ask('a'));
  }
}

TEST_F(DeviceTurnsTest, AThreadThatDoesNotComeBackIsReplaced) {
  Start(DeviceTurns::kPatience, 8);
  for (int i = 0; i < 7; ++i) {
    ASSERT_TRUE(Ask('S'));
    ASSERT_TRUE(Ask('a'));
  }
}

TEST_F(DeviceTurnsTest, NobodyWaitsBehindAThreadThatIsNotKnownToBeAlone) {
  Start(1h, 8);
  const auto after = [this](int count, char quick, char waiting) {
    for (int i = 0; i < count; ++i) {
      if (!Ask(quick)) return false;
    }
    return Ask(waiting) && Ask('a');
  };
  EXPECT_TRUE(after(DeviceTurns::kAloneAfter - 2, 'b', 'B')) << "too few";
  EXPECT_TRUE(after(100, 'b', 'C')) << "another one";
  EXPECT_TRUE(after(100, 'u', 'U')) << "whose they are is not known";
}

TEST(DeviceTurnsAloneTest, AThreadIsAloneUntilAnyRequestOfAnotherComes) {
  const net::Socket device(eventfd(0, EFD_CLOEXEC));
  const auto turns = *DeviceTurns::Make(device.fd());
  for (int round = 0; round < 2; ++round) {
    for (int i = 1; i < DeviceTurns::kAloneAfter; ++i) ASSERT_FALSE(turns->SenderWaits(1)) << i;
    EXPECT_TRUE(turns->SenderWaits(1));
    turns->MayWait(1);
    EXPECT_TRUE(turns->SenderWaits(1));
    turns->MayWait(2);
  }
}

TEST_F(DeviceTurnsTest, WhoComesWhileAThreadThatWasAloneWaitsIsServed) {
  Start(DeviceTurns::kPatience, 8);
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(Ask('b'));
  ASSERT_TRUE(Ask('B'));
  EXPECT_TRUE(Ask('a'));
}

// How many of so many requests are followed by a look.
int Looks(PollPolicy& policy, PollPolicy::Time& now, int requests, bool found, std::chrono::microseconds took = PollPolicy::kPollTime) {
  int looks = 0;
  for (int i = 0; i < requests; ++i, now += 100us) {
    if (!policy.ShouldPoll(now)) continue;
    policy.Polled(now, now + took, found);
    now += took;
    ++looks;
  }
  return looks;
}

TEST(PollPolicyTest, ProgramsThatThinkBetweenTheirCallsAreHardlyEverLookedFor) {
  PollPolicy policy(/*processors=*/2);
  PollPolicy::Time now;
  EXPECT_LT(Looks(policy, now, 10'000, false), 200);
  EXPECT_GT(Looks(policy, now, 1000, true), 930) << "and quick ones again at once";
}

TEST(PollPolicyTest, WithOneProcessorNobodyLooks) {
  PollPolicy policy(/*processors=*/1);
  PollPolicy::Time now;
  EXPECT_EQ(Looks(policy, now, 1000, true), 0);
}

TEST(PollPolicyTest, APauseAmongQuickCallsChangesNothing) {
  PollPolicy policy(/*processors=*/2);
  PollPolicy::Time now;
  for (int file = 0; file < 100; ++file) ASSERT_EQ(Looks(policy, now, 3, true) + Looks(policy, now, 1, false), 4);
}

TEST(PollPolicyTest, BeingDisplacedNowAndThenChangesNothing) {
  PollPolicy policy(/*processors=*/2);
  PollPolicy::Time now;
  for (int burst = 0; burst < 20; ++burst) ASSERT_EQ(Looks(policy, now, 2, true, 3ms) + Looks(policy, now, 3000, true), 3002);
}

TEST(PollPolicyTest, OnABusyProcessorLittleTimeIsLostToOthers) {
  PollPolicy policy(/*processors=*/2);
  PollPolicy::Time now;
  const auto lost = Looks(policy, now, 100'000, true, 3ms) * 3ms;
  EXPECT_LT(lost, now.time_since_epoch() / 40);
  EXPECT_GT(lost, 3ms) << "it is tried again";
}

}  // namespace
}  // namespace cairn::fuse
