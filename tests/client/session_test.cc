// Reconnecting, exactly once, lost sessions, restarts of the master, and the leases' clock.
#include <thread>

#include "client/interrupt.h"
#include "client/session/recall_answers.h"
#include "tests/client/client_fixture.h"

namespace cairn::client::testing {
namespace {

using Op = proto::Request;
using SessionTest = ClientTest;

TEST_F(SessionTest, AMutationWhoseReplyWasLostIsCarriedOutOnce) {
  auto client = Connect();
  master.DropNextReplies(1);
  auto made = client->Mkdir(root, kRoot, "d", 0755);
  ASSERT_TRUE(made.ok()) << made.status().ToString();
  EXPECT_EQ(master.Repeats(), 1);  // the second time it was answered from the table of results
  EXPECT_TRUE(master.NameExists(1, "d"));
  ASSERT_GE(master.hellos().size(), 2u);
  EXPECT_EQ(master.hellos()[1].session(), 1u);
}

TEST_F(SessionTest, RequestsUnderWayAreSentAgainInOrderAfterABreak) {
  auto client = Connect();
  master.Hold(Op::kMkdir);
  std::vector<std::thread> threads;
  for (int i = 0; i < 4; ++i) {
    threads.emplace_back(
        [&, i] { EXPECT_TRUE(client->Mkdir(root, kRoot, "d" + std::to_string(i), 0755).ok()); });
  }
  client->session_for_tests().BreakStream();
  ASSERT_TRUE(master.WaitFor([&] { return master.hellos().size() >= 2; }));
  master.ReleaseHeld();
  for (auto& thread : threads) thread.join();
  for (int i = 0; i < 4; ++i) EXPECT_TRUE(master.NameExists(1, "d" + std::to_string(i)));
}

TEST(RecallAnswersTest, AreSentAgainInTheirPlacesUntilALaterRenewalIsAnswered) {
  RecallAnswers<std::string> answers;
  answers.Sent("a", 3, 4);
  answers.Sent("b", 5, 5);
  std::map<uint64_t, std::string> requests = {{2, "2"}, {3, "3"}, {4, "4"}, {6, "6"}};
  const auto resume = [&](uint64_t renewal) {
    std::string order;
    const auto add = [&](const std::string& message) { order += message; };
    answers.Resume(requests, renewal, add, add);
    return order;
  };
  EXPECT_EQ(resume(5), "2a34b6");
  answers.Confirmed(5);  // sent before they were sent again
  EXPECT_EQ(resume(5), "2a34b6");
  answers.Confirmed(6);
  EXPECT_EQ(resume(6), "2346");
}

TEST_F(SessionTest, ResumingClaimsTheLeasesHeldAndNamesOpenFiles) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  client->session_for_tests().BreakStream();
  ASSERT_TRUE(master.WaitFor([&] { return master.hellos().size() == 2; }));
  const proto::Hello hello = master.hellos()[1];
  bool claimed = false;
  for (const auto& claim : hello.claims()) {
    claimed |= claim.inode() == created->entry.attr.inode.value() && claim.mode() == proto::LEASE_WRITE;
  }
  EXPECT_TRUE(claimed);
}

TEST_F(SessionTest, AfterARestartOfTheMasterWritingGoesOn) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("one")).ok());
  master.Restart();
  ASSERT_TRUE(master.WaitFor([&] { return master.hellos().size() == 2; }));
  EXPECT_TRUE(client->Write(created->handle, 3, Bytes("two")).ok());
  EXPECT_TRUE(client->Fsync(created->handle, false).ok());
  EXPECT_TRUE(client->Close(created->handle).ok());
  EXPECT_EQ(replicas.files[created->entry.attr.inode.value()], "onetwo");
  client.reset();  // tells the master what it was not told yet
  EXPECT_EQ(master.AttrOf(created->entry.attr.inode.value()).size(), 6u);
}

TEST_F(SessionTest, ALostSessionLosesBufferedWritesAndSaysSoOncePerHandle) {
  RecordingListener listener;
  auto client = Connect(&listener);
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const InodeId inode = created->entry.attr.inode;
  auto second = client->Open(root, inode, {.write = true});
  ASSERT_TRUE(second.ok());
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("buffered")).ok());
  master.ForgetSessions();
  ASSERT_TRUE(master.WaitFor([&] { return replicas.CountOf("detach " + ToString(inode)) > 0; }) ||
              replicas.CountOf("detach " + ToString(inode)) > 0);
  EXPECT_FALSE(client->Flush(created->handle).ok());
  EXPECT_TRUE(client->Flush(created->handle).ok());
  EXPECT_FALSE(client->Close(*second).ok());
  // A new session goes on.
  EXPECT_TRUE(client->Write(created->handle, 0, Bytes("again")).ok());
  EXPECT_TRUE(client->Close(created->handle).ok());
}

TEST_F(SessionTest, ListingTheTrashIsAskedAgainInANewSession) {
  auto client = Connect();
  master.Hold(Op::kTrashList);
  std::thread lister([&] { EXPECT_NE(client->ListTrash(root, InodeId()).code(), StatusCode::kMayHaveCommitted); });
  EXPECT_TRUE(master.WaitFor([&] { return master.held_requests() == 1; }));
  master.ForgetSessions();
  master.ReleaseHeld();
  lister.join();
  EXPECT_EQ(master.Count(Op::kTrashList), 1);
}

TEST_F(SessionTest, ATruncationInDoubtIsNotRepeatedInANewSession) {
  for (const uint64_t size : {0u, 4u}) {
    const InodeId inode(master.AddFile(1, std::to_string(size), 0644, 0, 0, 10));
    auto client = Connect();
    ASSERT_TRUE(client->GetAttr(root, inode).ok());
    master.Hold(Op::kLease);
    std::thread cut([&] { EXPECT_EQ(client->SetAttr(root, inode, {.size = size}).code(), StatusCode::kMayHaveCommitted); });
    EXPECT_TRUE(master.WaitFor([&] { return master.held_requests() == 1; }));
    master.ForgetSessions();
    master.ReleaseHeld();
    cut.join();
    EXPECT_EQ(master.AttrOf(inode.value()).size(), 10u);
  }
}

TEST_F(SessionTest, AnAppendFollowsATruncationThatWasGivenUpAndAnsweredOnAnotherStream) {
  const InodeId inode(master.AddFile(1, "a", 0644, 0, 0, 10));
  auto client = Connect();
  const Handle log = client->Open(root, inode, {.write = true, .append = true}).value();
  master.Hold(Op::kLease);
  {
    const InterruptScope scope([] { return true; });
    ASSERT_EQ(client->SetAttr(root, inode, {.size = 0}).code(), StatusCode::kInterrupted);
  }
  ASSERT_TRUE(master.WaitFor([&] { return master.held_requests() == 1; }));
  master.DropNextReplies(1);
  master.ReleaseHeld();
  ASSERT_TRUE(client->FsyncInode(kRoot).ok());  // answered behind the repetition
  ASSERT_EQ(master.AttrOf(inode.value()).size(), 0u);
  EXPECT_EQ(client->Write(log, 0, Bytes("line")).value(), 0u);
}

TEST_F(SessionTest, ALoggedTruncationIsNotRepeatedWhenItsLeaseIsLost) {
  int tries = 0;
  replicas.before_truncate = [&](FileData& data) {
    if (++tries > 1) return;
    data.Detach();
    master.ForgetSessions();
  };
  for (const uint64_t size : {0u, 4u}) {
    tries = 0;
    const InodeId inode(master.AddFile(1, std::to_string(size), 0644, 0, 0, 10));
    EXPECT_TRUE(Connect()->SetAttr(root, inode, {.size = size}).ok());
    EXPECT_EQ(tries, 1);
    EXPECT_EQ(master.AttrOf(inode.value()).size(), size);
  }
}

TEST_F(SessionTest, ALongWriteIsRepeatedOnlyIfItLostNothingWithItsLease) {
  const std::vector<std::byte> bytes(2 << 20);  // two pieces
  for (const bool begun : {false, true}) {
    int calls = 0;
    replicas.before_write = [&](FileData& data) {
      if (++calls != (begun ? 2 : 1)) return;
      data.Detach();
      master.ForgetSessions();
    };
    auto client = Connect();
    const auto handle = client->Open(root, InodeId(master.AddFile(1, begun ? "a" : "b")), {.write = true});
    EXPECT_EQ(client->Write(*handle, 0, bytes).ok(), !begun);
    EXPECT_TRUE(client->Close(*handle).ok()) << "the loss is told once";
  }
}

TEST_F(SessionTest, LostCommandsFailTheNextSyncOfEveryFileWithUnsyncedData) {
  auto client = Connect();
  std::vector<Handle> handles;
  for (const char* name : {"a", "b", "synced"}) {
    handles.push_back(*client->Open(root, InodeId(master.AddFile(1, name)), {.write = true}));
    ASSERT_TRUE(client->Write(handles.back(), 0, std::vector<std::byte>(10)).ok());
  }
  ASSERT_TRUE(client->Fsync(handles[2], false).ok());
  master.lost_commands = 1;
  master.BreakStreams();
  ASSERT_TRUE(client->GetAttr(root, InodeId(master.AddFile(1, "uncached"))).ok());
  for (const Handle handle : handles) {
    EXPECT_EQ(client->Fsync(handle, false).ok(), handle == handles[2]);
    EXPECT_TRUE(client->Fsync(handle, false).ok());
  }
}

// The lease is lost when the first half of a long write is on the replicas. `meanwhile` is another client's work.
class HalfWrittenTest : public SessionTest {
 protected:
  static constexpr size_t kHalf = 1 << 20;

  Status Write(bool append, const std::function<void(std::string&)>& meanwhile) {
    int calls = 0;
    replicas.before_write = [&](FileData& data) {
      if (++calls != 2) return;
      EXPECT_TRUE(data.Flush().ok());
      data.Detach();
      meanwhile(stored());
      master.RecoverSize(inode_, stored().size());
      master.ForgetSessions();
    };
    auto client = Connect();
    const Handle handle = client->Open(root, InodeId(inode_), {.write = true, .append = append}).value();
    const Status status = client->Write(handle, 0, Bytes(std::string(2 * kHalf, 'a'))).status();
    EXPECT_TRUE(client->Close(handle).ok());
    return status;
  }
  std::string& stored() { return replicas.files[inode_]; }

  const uint64_t inode_ = master.AddFile(1, "a");
};

TEST_F(HalfWrittenTest, AWriteDoesNotUndoWhatReplacedItsFirstPart) {
  EXPECT_TRUE(Write(/*append=*/false, [](std::string& file) { file[0] = 'b'; }).ok());
  EXPECT_TRUE(stored() == 'b' + std::string(2 * kHalf - 1, 'a'));
}

TEST_F(HalfWrittenTest, AnAppendGoesOnWhereItStopped) {
  EXPECT_TRUE(Write(/*append=*/true, [](std::string&) {}).ok());
  EXPECT_TRUE(stored() == std::string(2 * kHalf, 'a')) << stored().size();
}

TEST_F(HalfWrittenTest, AnAppendFailsIfAnotherOneFollowsItsFirstPart) {
  EXPECT_EQ(Write(/*append=*/true, [](std::string& file) { file += 'b'; }).code(), StatusCode::kIoError);
  EXPECT_TRUE(stored() == std::string(kHalf, 'a') + 'b') << stored().size();
}

TEST_F(SessionTest, AZeroRangeThatLosesItsLeaseDoesNotUndoWhatReplacedItsZeros) {
  const uint64_t inode = master.AddFile(1, "a");
  auto client = Connect();
  const Handle handle = client->Open(root, InodeId(inode), {.write = true}).value();
  ASSERT_TRUE(client->Write(handle, 0, Bytes("aa")).ok());
  std::string expected(4, '\0');
  replicas.before_truncate = [&, first = true](FileData& data) mutable {
    if (!std::exchange(first, false)) return;
    EXPECT_TRUE(data.Flush().ok());
    data.Detach();
    if (char& seen = replicas.files[inode].at(0); seen == 0) expected[0] = seen = 'b';  // by another client
    master.RecoverSize(inode, 2);
    master.ForgetSessions();
  };
  EXPECT_TRUE(client->Zero(handle, 0, 4, /*keep_size=*/false).ok());
  EXPECT_TRUE(client->Close(handle).ok());
  EXPECT_EQ(replicas.files[inode], expected);
}

TEST_F(SessionTest, ANewSessionSaysWhatIsOpen) {
  const uint64_t inode = master.AddFile(1, "a");
  auto client = Connect();
  auto handle = client->Open(root, InodeId(inode), {});
  ASSERT_TRUE(handle.ok());
  master.ForgetSessions();
  ASSERT_TRUE(master.WaitFor([&] { return master.hellos().size() >= 3; }));
  const proto::Hello hello = master.hellos().back();
  EXPECT_EQ(hello.session(), 0u);
  EXPECT_EQ(std::vector<uint64_t>(hello.open_inodes().begin(), hello.open_inodes().end()), std::vector<uint64_t>{inode});
  EXPECT_TRUE(client->Close(*handle).ok());
}

// A greeting has room for so many leases. The master takes back those that are not named, and recalls them no more.
TEST_F(SessionTest, LeasesThatWereNotClaimedAreNotBelieved) {
  constexpr int kFiles = 100'500;
  for (int i = 0; i < kFiles; ++i) master.AddFile(1, "f" + std::to_string(i));
  auto client = Connect(nullptr, 200'000);
  std::vector<InodeId> files;
  for (int i = 0; i < kFiles; ++i) files.push_back(client->Lookup(root, kRoot, "f" + std::to_string(i))->attr.inode);
  const auto open = client->Open(root, files[0], {});
  ASSERT_TRUE(open.ok());
  for (int i = 1; i < kFiles; ++i) ASSERT_TRUE(client->GetAttr(root, files[static_cast<size_t>(i)]).ok());  // used since
  const int before = master.Total();
  master.BreakStreams();
  ASSERT_TRUE(master.WaitFor([&] { return master.hellos().size() >= 2; }));
  const proto::Hello hello = master.hellos().back();
  ASSERT_LT(hello.claims_size(), kFiles);
  EXPECT_EQ(hello.open_inodes_size(), 1) << "its lease is not among the claims";
  for (const InodeId file : files) ASSERT_TRUE(client->GetAttr(root, file).ok());
  EXPECT_GE(master.Total() - before, kFiles - hello.claims_size());
  EXPECT_TRUE(client->Close(*open).ok());
}

TEST_F(SessionTest, NothingCachedIsUsedAfterTheLeaseTimeOnTheClientsOwnClock) {
  const InodeId file(master.AddFile(1, "a"));
  auto client = Connect();
  ASSERT_TRUE(client->GetAttr(root, file).ok());
  const int before = master.Total();
  ASSERT_TRUE(client->GetAttr(root, file).ok());
  ASSERT_EQ(master.Total(), before);
  clock.Advance(9 * kNanosPerSecond);  // below 95 % of the ten seconds
  auto entry = client->GetAttr(root, file);
  ASSERT_TRUE(entry.ok());
  EXPECT_EQ(master.Total(), before);
  EXPECT_LE(entry->valid_ns, kNanosPerSecond);
  master.SilenceRenewals(true);
  clock.Advance(kNanosPerSecond);
  ASSERT_TRUE(client->GetAttr(root, file).ok());
  EXPECT_EQ(master.Total(), before + 1);
}

TEST_F(SessionTest, AWriteWaitsForARenewalWhenTheLeaseTimeIsOver) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  clock.Advance(60 * kNanosPerSecond);  // a suspended machine
  // The renewal is asked for at once; until it is answered nothing is written under the old time.
  EXPECT_TRUE(client->Write(created->handle, 0, Bytes("x")).ok());
  EXPECT_TRUE(client->session_for_tests().LeasesValid());
  EXPECT_TRUE(client->Close(created->handle).ok());
}

TEST_F(SessionTest, AnInterruptedCallerLeavesAndItsRequestStillCounts) {
  auto client = Connect();
  master.Hold(Op::kMkdir);
  std::atomic<bool> interrupted{false};
  Status status;
  std::thread caller([&] {
    InterruptScope scope([&] { return interrupted.load(); });
    status = client->Mkdir(root, kRoot, "d", 0755).status();
  });
  interrupted = true;
  caller.join();
  EXPECT_EQ(status.code(), StatusCode::kInterrupted);
  master.ReleaseHeld();
  EXPECT_TRUE(client->Lookup(root, kRoot, "d").ok());
}

TEST_F(SessionTest, FirstContactFailsWithTheReason) {
  master.RefuseConnections(true);
  ClientParts parts;
  parts.options.masters = {"fake:1"};
  parts.options.connect_timeout_ms = 2000;
  parts.connector = master.Connector();
  parts.make_data_path = [](const std::string&, MasterPort*, int64_t) { return nullptr; };
  auto client = ClientImpl::Start(std::move(parts));
  ASSERT_FALSE(client.ok());
  EXPECT_EQ(client.code(), StatusCode::kUnavailable);
  EXPECT_NE(client.status().message().find("refuses"), std::string::npos);
}

}  // namespace
}  // namespace cairn::client::testing
