// File locks of one client: what it decides itself, what it tells the master, what it does when locks are
// lost.
#include <condition_variable>
#include <mutex>

#include "tests/client/client_fixture.h"

namespace cairn::client::testing {
namespace {

using Op = proto::Request;

// The outcome of one lock request.
class Outcome {
 public:
  LockDone Done() {
    return [this](const Status& status) {
      std::lock_guard lock(mu_);
      status_ = status;
      changed_.notify_all();
    };
  }
  StatusCode Wait() {
    std::unique_lock lock(mu_);
    const bool told =
        changed_.wait_for(lock, std::chrono::seconds(20), [this] { return status_.has_value(); });
    return told ? status_->code() : StatusCode::kTimeout;
  }
  bool Told() {
    std::lock_guard lock(mu_);
    return status_.has_value();
  }

 private:
  std::mutex mu_;
  std::condition_variable changed_;
  std::optional<Status> status_;
};

class FileLocksTest : public ClientTest {
 protected:
  void SetUp() override {
    client = Connect(nullptr, 10'000, 3'600'000, rounds_ms);
    auto created = client->Create(root, kRoot, "a", {}, {.write = true});
    ASSERT_TRUE(created.ok());
    first = created->handle;
    auto opened = client->Open(root, created->entry.attr.inode, {.write = true});
    ASSERT_TRUE(opened.ok());
    second = *opened;
  }
  StatusCode Lock(const LockRequest& request) {
    Outcome outcome;
    client->RunLock(client->BeginLock(request, outcome.Done()));
    return outcome.Wait();
  }
  // Holds 0-9 exclusively, and asks for 5-19 shared.
  uint64_t BeginDowngrade(bool wait) {
    master.ContendLocks();
    EXPECT_EQ(Lock({.handle = first, .kind = LockKind::kExclusive, .owner = 1, .start = 0, .end = 9}), StatusCode::kOk);
    if (!wait) master.Hold(Op::kLock);
    const uint64_t ticket =
        client->BeginLock({.handle = first, .kind = LockKind::kShared, .owner = 1, .start = 5, .end = 19, .wait = wait}, downgrade.Done());
    client->RunLock(ticket);
    while (wait && client->Stats().locks_waiting == 0) std::this_thread::yield();
    return ticket;
  }
  std::string ClaimsAfterRestart() {
    const size_t before = master.hellos().size();
    master.Restart();
    EXPECT_TRUE(master.WaitFor([&] { return master.hellos().size() > before; }));
    const proto::Hello hello = master.hellos().back();
    std::string claims;
    for (const proto::FileLock& lock : hello.locks()) {
      claims += (lock.type() == proto::LOCK_SHARED ? "[r " : "[w ") + std::to_string(lock.start()) + "-" + std::to_string(lock.end()) + "]";
    }
    return claims;
  }

  int64_t rounds_ms = 3'600'000;  // in which requests expire
  Outcome downgrade;
  std::unique_ptr<ClientImpl> client;
  Handle first{}, second{};
};

TEST_F(FileLocksTest, OnlyTheFirstLockOfAFileAsksTheMaster) {
  EXPECT_EQ(Lock({.handle = first, .kind = LockKind::kExclusive, .owner = 1, .start = 0, .end = 9}),
            StatusCode::kOk);
  EXPECT_EQ(Lock({.handle = second, .kind = LockKind::kShared, .owner = 2, .start = 5, .end = 5}),
            StatusCode::kWouldBlock);
  EXPECT_EQ(Lock({.handle = first, .kind = LockKind::kUnlock, .owner = 1, .start = 0, .end = 9}),
            StatusCode::kOk);
  EXPECT_EQ(Lock({.handle = second, .kind = LockKind::kShared, .owner = 2, .start = 5, .end = 5}),
            StatusCode::kOk);
  EXPECT_EQ(master.Count(Op::kLock), 1);
}

TEST_F(FileLocksTest, ClosingAFileWithoutLocksAsksNobody) {
  ASSERT_TRUE(client->ReleaseRecordLocks(first, 1).ok());
  client->ReleaseHandleLocks(first, 0);
  EXPECT_EQ(Lock({.handle = first, .kind = LockKind::kUnlock, .owner = 1}), StatusCode::kOk);
  EXPECT_EQ(master.Count(Op::kLock), 0);
}

TEST_F(FileLocksTest, TwoAnswersAtOnceDoNotLeaveItDecidingWhatItGaveBack) {
  Outcome one, two;
  master.Hold(Op::kLock);
  client->RunLock(client->BeginLock({.handle = first, .kind = LockKind::kExclusive, .owner = 1, .start = 0, .end = 9}, one.Done()));
  client->RunLock(client->BeginLock({.handle = second, .kind = LockKind::kExclusive, .owner = 2, .start = 20, .end = 29}, two.Done()));
  ASSERT_TRUE(master.WaitFor([&] { return master.held_requests() == 2; }));
  master.ReleaseHeld();  // each answer lets the client decide from now on; with the first it gives that back, as the second is under way
  EXPECT_EQ(one.Wait(), StatusCode::kOk);
  EXPECT_EQ(two.Wait(), StatusCode::kOk);
  EXPECT_EQ(Lock({.handle = first, .kind = LockKind::kExclusive, .owner = 1, .start = 40, .end = 49}), StatusCode::kOk);
  EXPECT_EQ(master.Count(Op::kLock), 3) << "the master does not know of locks that are decided here";
}

TEST_F(FileLocksTest, ARequestThatMustWaitGivesTheRightToDecideBack) {
  EXPECT_EQ(Lock({.handle = first, .kind = LockKind::kExclusive, .owner = 1}), StatusCode::kOk);
  EXPECT_EQ(Lock({.handle = second, .kind = LockKind::kExclusive, .owner = 2, .wait = true}),
            StatusCode::kOk);
  EXPECT_EQ(master.Count(Op::kReturnLocks), 1);
  EXPECT_EQ(master.Count(Op::kLock), 2);
}

TEST_F(FileLocksTest, AnOpenFileThatIsBeingClosedRefusesNobody) {
  EXPECT_EQ(Lock({.handle = first, .flock = true, .kind = LockKind::kExclusive, .owner = 100}),
            StatusCode::kOk);
  ASSERT_TRUE(client->ReleaseRecordLocks(first, 7).ok());  // process 7 closes its descriptor
  Outcome outcome;
  client->RunLock(client->BeginLock(
      {.handle = second, .flock = true, .kind = LockKind::kExclusive, .owner = 200}, outcome.Done()));
  EXPECT_FALSE(outcome.Told());
  client->ReleaseHandleLocks(first, 100);  // and it was the last one
  EXPECT_EQ(outcome.Wait(), StatusCode::kOk);
}

TEST_F(FileLocksTest, AnOpenFileThatSomebodyElseHasStillRefuses) {
  EXPECT_EQ(Lock({.handle = first, .flock = true, .kind = LockKind::kExclusive, .owner = 100}),
            StatusCode::kOk);
  ASSERT_TRUE(client->ReleaseRecordLocks(first, 7).ok());
  EXPECT_EQ(Lock({.handle = second, .flock = true, .kind = LockKind::kExclusive, .owner = 200}),
            StatusCode::kWouldBlock);
}

TEST_F(FileLocksTest, ARestartedMasterIsToldOfEveryLock) {
  EXPECT_EQ(Lock({.handle = first, .kind = LockKind::kExclusive, .owner = 1, .start = 3, .end = 4}),
            StatusCode::kOk);
  EXPECT_EQ(Lock({.handle = second, .flock = true, .kind = LockKind::kShared, .owner = 9}), StatusCode::kOk);
  master.Restart();
  ASSERT_TRUE(master.WaitFor([&] { return master.hellos().size() >= 2; }));
  const proto::Hello hello = master.hellos().back();
  ASSERT_EQ(hello.locks_size(), 2);
  EXPECT_EQ(hello.locks(0).start(), 3u);
  EXPECT_EQ(hello.locks(1).space(), proto::LOCK_FLOCK);
  EXPECT_EQ(hello.delegated_locks_size(), 1);
}

TEST_F(FileLocksTest, DescriptorsWhoseLockWasLostAnswerEio) {
  EXPECT_EQ(Lock({.handle = first, .kind = LockKind::kExclusive, .owner = 1}), StatusCode::kOk);
  ASSERT_TRUE(client->Write(second, 0, Bytes("free")).ok());
  master.ForgetSessions();
  ASSERT_TRUE(master.WaitFor([&] { return master.hellos().size() >= 3; }));
  EXPECT_EQ(client->Write(first, 0, Bytes("mine")).code(), StatusCode::kIoError);
  EXPECT_EQ(Lock({.handle = first, .kind = LockKind::kShared, .owner = 1}), StatusCode::kIoError);
  EXPECT_EQ(Lock({.handle = second, .kind = LockKind::kShared, .owner = 2}), StatusCode::kOk);
}

TEST_F(FileLocksTest, ALockGrantedAfterAnotherCloseGoesWithItsProcess) {
  master.ContendLocks();
  Outcome outcome;
  const uint64_t ticket = client->BeginLock({.handle = first, .kind = LockKind::kExclusive, .owner = 1, .wait = true}, outcome.Done());
  client->RunLock(ticket);
  while (client->Stats().locks_waiting == 0) std::this_thread::yield();
  ASSERT_TRUE(client->ReleaseRecordLocks(second, 1).ok());
  proto::MasterMessage granted;
  granted.mutable_notice()->mutable_lock_decided()->set_ticket(ticket);
  master.Broadcast(granted);
  ASSERT_EQ(outcome.Wait(), StatusCode::kOk);
  ASSERT_TRUE(client->ReleaseRecordLocks(first, 1).ok());
  EXPECT_EQ(client->Stats().locks_held, 0u);
}

TEST_F(FileLocksTest, WhatIsBeingUnlockedIsNotClaimed) {
  master.ContendLocks();
  ASSERT_EQ(Lock({.handle = first, .kind = LockKind::kExclusive, .owner = 1}), StatusCode::kOk);
  master.Hold(Op::kLock);
  client->RunLock(client->BeginLock({.handle = first, .kind = LockKind::kUnlock, .owner = 1}, [](const Status&) {}));
  master.Restart();
  ASSERT_TRUE(master.WaitFor([&] { return master.hellos().size() >= 2; }));
  EXPECT_EQ(master.hellos().back().locks_size(), 0);
  master.ReleaseHeld();
}

TEST_F(FileLocksTest, WhatIsBeingDowngradedIsClaimedAsShared) {
  BeginDowngrade(/*wait=*/false);
  EXPECT_EQ(ClaimsAfterRestart(), "[w 0-4][r 5-9]");
  master.ReleaseHeld();
  EXPECT_EQ(downgrade.Wait(), StatusCode::kOk);
  EXPECT_EQ(ClaimsAfterRestart(), "[w 0-4][r 5-19]");
}

TEST_F(FileLocksTest, ADowngradeThatFailsAfterARestartTakesTheExclusiveLockBack) {
  const uint64_t ticket = BeginDowngrade(/*wait=*/true);
  EXPECT_EQ(ClaimsAfterRestart(), "[w 0-4][r 5-9]");
  ASSERT_TRUE(master.WaitFor([&] { return master.Count(Op::kLock) == 3; }));
  client->CancelLock(ticket, Cancelling::kAsk);
  EXPECT_EQ(downgrade.Wait(), StatusCode::kInterrupted);
  EXPECT_EQ(master.Count(Op::kLock), 4);
  EXPECT_EQ(ClaimsAfterRestart(), "[w 0-9]");
  EXPECT_TRUE(client->Write(first, 0, Bytes("mine")).ok());
}

TEST_F(FileLocksTest, AnExclusiveLockThatCannotBeTakenBackIsLost) {
  BeginDowngrade(/*wait=*/true);
  master.RefuseLocks();
  master.Restart();
  EXPECT_EQ(downgrade.Wait(), StatusCode::kIoError);
  EXPECT_EQ(client->Write(first, 0, Bytes("mine")).code(), StatusCode::kIoError);
  EXPECT_EQ(ClaimsAfterRestart(), "[w 0-4][r 5-9]") << "as the master has them, until the file is closed";
}

class AbandonedLocksTest : public FileLocksTest {
 protected:
  void SetUp() override {
    FileLocksTest::SetUp();
    master.ContendLocks();
    request.handle = first;
  }
  uint64_t BeginUnanswered(LockDone done = [](const Status&) {}) {
    master.Hold(Op::kLock);
    const uint64_t ticket = client->BeginLock(request, std::move(done));
    client->RunLock(ticket);
    EXPECT_TRUE(master.WaitFor([&] { return master.held_requests() > 0; }));
    return ticket;
  }

  LockRequest request{.flock = true, .kind = LockKind::kExclusive, .owner = 1, .end = 9};
  Outcome retry;
};

TEST_F(AbandonedLocksTest, ALateGrantDoesNotUnlockTheRetry) {
  client->CancelLock(BeginUnanswered(), Cancelling::kGiveUp);
  BeginUnanswered(retry.Done());
  master.ReleaseHeld();
  ASSERT_EQ(retry.Wait(), StatusCode::kOk);
  EXPECT_EQ(ClaimsAfterRestart(), "[w 0-9]");
}

TEST_F(AbandonedLocksTest, ALateGrantDoesNotUnlockAnotherUserOfTheDescriptor) {
  const uint64_t ticket = BeginUnanswered();
  BeginUnanswered(retry.Done());
  client->CancelLock(ticket, Cancelling::kGiveUp);
  master.ReleaseHeld();
  ASSERT_EQ(retry.Wait(), StatusCode::kOk);
  EXPECT_EQ(ClaimsAfterRestart(), "[w 0-9]");
}

TEST_F(AbandonedLocksTest, ALateGrantDoesNotUnlockWhatWasHeldBefore) {
  ASSERT_EQ(Lock(request), StatusCode::kOk);
  client->CancelLock(BeginUnanswered(), Cancelling::kGiveUp);
  master.ReleaseHeld();
  ASSERT_EQ(Lock({.handle = second, .owner = 2, .end = 0}), StatusCode::kOk);
  EXPECT_EQ(ClaimsAfterRestart(), "[r 0-0][w 0-9]");
}

class ImpatientFileLocksTest : public FileLocksTest {
 protected:
  ImpatientFileLocksTest() {
    request_timeout_ms = 2'000;
    rounds_ms = 20;
  }
};

TEST_F(ImpatientFileLocksTest, ADowngradeThatTimesOutCostsTheExclusiveLock) {
  BeginDowngrade(/*wait=*/false);
  EXPECT_EQ(downgrade.Wait(), StatusCode::kTimeout);
  EXPECT_EQ(client->Write(first, 0, Bytes("mine")).code(), StatusCode::kIoError) << "the master may let readers in at any moment";
  master.ReleaseHeld();
}

TEST_F(FileLocksTest, ARequestForAnotherRangeHidesNoLoss) {
  master.ContendLocks();
  ASSERT_EQ(Lock({.handle = first, .kind = LockKind::kExclusive, .owner = 1, .start = 0, .end = 9}), StatusCode::kOk);
  master.BreakLocks();
  master.DropNextReplies(1);
  Lock({.handle = first, .kind = LockKind::kExclusive, .owner = 1, .start = 20, .end = 29});
  EXPECT_EQ(client->Write(first, 0, Bytes("mine")).code(), StatusCode::kIoError);
}

}  // namespace
}  // namespace cairn::client::testing
