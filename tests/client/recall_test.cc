// Leases that are recalled: what is flushed, what the kernel is told, in which order, and that nothing
// deadlocks.
#include <atomic>
#include <future>
#include <thread>

#include "client/interrupt.h"
#include "tests/client/client_fixture.h"

namespace cairn::client::testing {
namespace {

using Op = proto::Request;

class RecallTest : public ClientTest {
 protected:
  RecordingListener listener;
};

TEST_F(RecallTest, WhatIsBufferedIsOnTheReplicasBeforeTheAnswer) {
  auto client = Connect(&listener);
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE));
  const proto::RecallReply reply = master.AwaitRecallReply(inode);
  ASSERT_EQ(reply.inode(), inode);
  EXPECT_TRUE(reply.still_open());
  EXPECT_EQ(reply.commit().size(), 5u);
  EXPECT_TRUE(reply.commit().has_mtime());
  EXPECT_EQ(replicas.files[inode], "hello");
  EXPECT_TRUE(listener.Saw("inode " + std::to_string(inode) + " data"));
  // The handle works on, under a new lease.
  ASSERT_TRUE(client->Write(created->handle, 5, Bytes(" again")).ok());
  EXPECT_TRUE(client->Close(created->handle).ok());
  EXPECT_EQ(replicas.files[inode], "hello again");
}

TEST_F(RecallTest, TimesThatWereSetUnderTheLeaseGoBackWithIt) {
  auto client = Connect(&listener);
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->Close(created->handle).ok());
  ASSERT_TRUE(client->SetAttr(root, InodeId(inode), {.atime = TimeSpec{7, 0}, .mtime = TimeSpec{9, 0}}).ok());
  EXPECT_EQ(master.Count(Op::kSetAttr), 0);
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE));
  const proto::RecallReply reply = master.AwaitRecallReply(inode);
  EXPECT_EQ(reply.commit().atime().seconds(), 7);
  EXPECT_EQ(reply.commit().mtime().seconds(), 9);
  EXPECT_GT(reply.commit().ctime().seconds(), 9);
}

// Another mount removes the name, but is refused in the end, or somebody else has the file open.
TEST_F(RecallTest, AfterARemovalThatMayNotHappenTheFileIsAsAnyOther) {
  auto client = Connect(&listener);
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE, /*deleting=*/true));
  EXPECT_TRUE(master.AwaitRecallReply(inode).still_open());
  ASSERT_TRUE(client->Write(created->handle, 5, Bytes(" again")).ok());
  EXPECT_TRUE(client->Close(created->handle).ok());
  EXPECT_EQ(client->GetAttr(root, InodeId(inode))->attr.size, 11u);
  // The same when it is closed already and not flushed.
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE, /*deleting=*/true));
  const proto::RecallReply reply = master.AwaitRecallReply(inode);
  EXPECT_FALSE(reply.still_open());
  EXPECT_EQ(reply.commit().size(), 11u);
  EXPECT_EQ(replicas.files[inode], "hello again");
}

TEST_F(RecallTest, TheKernelIsInvalidatedBeforeTheAnswer) {
  const InodeId file(master.AddFile(1, "a"));
  auto client = Connect(&listener);
  ASSERT_TRUE(client->GetAttr(root, kRoot).ok());
  ASSERT_TRUE(client->Lookup(root, kRoot, "a").ok());
  bool answered_early = false;
  listener.on_names = [&] { answered_early |= !master.Holds(1); };
  ASSERT_TRUE(master.Recall(1, proto::LEASE_NONE));
  EXPECT_EQ(master.AwaitRecallReply(1).inode(), 1u);
  EXPECT_TRUE(listener.Saw("names 1"));
  EXPECT_FALSE(answered_early);
  const int before = master.Total();
  ASSERT_TRUE(client->Lookup(root, kRoot, "a").ok());
  EXPECT_EQ(master.Total(), before + 1);
}

// Absent names as well, also in a directory of which every name is known, so that none was ever asked for.
TEST_F(RecallTest, AbsentNamesAreTakenFromTheKernelToo) {
  auto client = Connect(&listener);
  ASSERT_TRUE(client->GetAttr(root, kRoot).ok());
  const InodeId asked = client->Mkdir(root, kRoot, "asked", 0755)->attr.inode;
  const InodeId unasked = client->Mkdir(root, kRoot, "unasked", 0755)->attr.inode;
  EXPECT_EQ(client->Lookup(root, asked, "x").code(), StatusCode::kNotFound);
  ASSERT_GT(client->NegativeValidNanos(asked), 0);
  ASSERT_TRUE(master.Recall(asked.value(), proto::LEASE_NONE));
  ASSERT_EQ(master.AwaitRecallReply(asked.value()).inode(), asked.value());
  EXPECT_TRUE(listener.Saw("names " + ToString(asked)));
  ASSERT_TRUE(master.Recall(unasked.value(), proto::LEASE_NONE));
  ASSERT_EQ(master.AwaitRecallReply(unasked.value()).inode(), unasked.value());
  EXPECT_FALSE(listener.Saw("names " + ToString(unasked))) << "the kernel was given none";
}

TEST_F(RecallTest, AContendedDirectoryGivesTheKernelNoNames) {
  master.AddFile(1, "a");
  auto client = Connect(&listener);
  EXPECT_GT(client->Lookup(root, kRoot, "a")->entry_valid_ns, 0);
  ASSERT_TRUE(master.Recall(1, proto::LEASE_NONE));
  EXPECT_EQ(master.AwaitRecallReply(1).inode(), 1u);
  EXPECT_EQ(client->Lookup(root, kRoot, "a")->entry_valid_ns, 0);
}

TEST_F(RecallTest, NamesThatChangeAfterTheirCallerGaveUpAreTakenFromTheKernel) {
  master.AddFile(1, "a");
  auto client = Connect(&listener);
  ASSERT_GT(client->Lookup(root, kRoot, "a")->entry_valid_ns, 0);
  ASSERT_TRUE(client->Mkdir(root, kRoot, "awaited", 0755).ok());
  master.Hold(Op::kMkdir);
  {
    const InterruptScope scope([&] { return master.WaitFor([&] { return master.held_requests() == 1; }); });
    ASSERT_EQ(client->Mkdir(root, kRoot, "late", 0755).code(), StatusCode::kInterrupted);
  }
  EXPECT_EQ(listener.events(), std::vector<std::string>());
  master.ReleaseHeld();
  for (int i = 0; i < 2000 && !listener.Saw("inode 1"); ++i) std::this_thread::sleep_for(std::chrono::milliseconds(10));
  EXPECT_TRUE(listener.Saw("names 1"));
  EXPECT_TRUE(listener.Saw("inode 1")) << "its times and its count of links";
}

TEST_F(RecallTest, AnOperationThatWaitsForTheLeaseDoesNotBlockTheRecallOfTheOldOne) {
  const uint64_t inode = master.AddFile(1, "a");
  auto client = Connect(&listener);
  auto handle = client->Open(root, InodeId(inode), {.write = true});
  ASSERT_TRUE(handle.ok());
  master.Hold(Op::kLease);  // another client is before us
  // The page being written is locked until the write is done: the kernel cannot drop it earlier.
  std::mutex mu;
  std::condition_variable changed;
  bool written = false;
  listener.on_inode = [&](InodeId) {
    std::unique_lock lock(mu);
    EXPECT_TRUE(changed.wait_for(lock, std::chrono::seconds(20), [&] { return written; }));
  };
  std::thread writer([&] {
    EXPECT_TRUE(client->Write(*handle, 10'000, Bytes("x")).ok());
    std::lock_guard lock(mu);
    written = true;
    changed.notify_all();
  });
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE));
  EXPECT_EQ(master.AwaitRecallReply(inode).inode(), inode);
  // The kernel stops at that page: the others are dropped around it.
  EXPECT_TRUE(listener.Saw("inode " + std::to_string(inode) + " pages 0 to 8192"));
  EXPECT_TRUE(listener.Saw("inode " + std::to_string(inode) + " pages 12288"));
  master.ReleaseHeld();
  writer.join();
  EXPECT_TRUE(client->Close(*handle).ok());
}

TEST_F(RecallTest, LoweringToReadKeepsTheKernelsPagesAndTheAttributes) {
  auto client = Connect(&listener);
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_READ));
  EXPECT_EQ(master.AwaitRecallReply(inode).keep(), proto::LEASE_READ);
  const int before = master.Total();
  EXPECT_EQ(client->GetAttr(root, InodeId(inode))->attr.size, 5u);
  std::string text(5, 0);
  EXPECT_EQ(*client->Read(created->handle, 0, std::as_writable_bytes(std::span(text))), 5u);
  EXPECT_EQ(text, "hello");
  EXPECT_EQ(master.Total(), before);
  EXPECT_FALSE(listener.Saw("inode " + std::to_string(inode) + " data"));
}

// The last change went to the master with the lease, and no answer says when it is on its disk.
TEST_F(RecallTest, AnFsyncAfterTheLeaseWasLoweredWaitsForTheMastersDisk) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->Fsync(created->handle, false).ok());
  ASSERT_TRUE(client->SetAttr(root, InodeId(inode), {.size = 1'000'000}).ok());
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_READ));
  EXPECT_EQ(master.AwaitRecallReply(inode).commit().size(), 1'000'000u);
  const int before = master.Count(Op::kSync);
  ASSERT_TRUE(client->Fsync(created->handle, false).ok());
  EXPECT_EQ(master.Count(Op::kSync), before + 1);
}

// Else the size of before comes to the master behind the smaller one, and the file has it again.
TEST_F(RecallTest, ATruncationUnderTheLeaseIsWaitedFor) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello world")).ok());
  master.Hold(Op::kSetAttr);
  std::thread caller([&] { EXPECT_TRUE(client->SetAttr(root, InodeId(inode), {.size = 2}).ok()); });
  EXPECT_TRUE(master.WaitFor([&] { return master.held_requests() > 0; }));
  EXPECT_TRUE(master.Recall(inode, proto::LEASE_NONE));
  std::this_thread::sleep_for(std::chrono::milliseconds(100));  // time enough for a wrong answer
  master.ReleaseHeld();
  caller.join();
  EXPECT_LE(master.AwaitRecallReply(inode).commit().size(), 2u);
}

// Found by the simulator: the master truncates a file with the write lease that it gives out, and recalls that before its answer went out.
// What the client has in its cache is of the time before.
TEST_F(RecallTest, NothingIsKeptOfALeaseWhoseGrantHasNotArrived) {
  const uint64_t looked_at = master.AddFile(1, "a", 0644, 0, 0, 100);
  const uint64_t open = master.AddFile(1, "b");
  auto client = Connect(&listener);
  ASSERT_TRUE(client->GetAttr(root, InodeId(looked_at)).ok());
  auto handle = client->Open(root, InodeId(open), {});
  ASSERT_TRUE(handle.ok());
  std::string text(5, 0);
  ASSERT_TRUE(client->Read(*handle, 0, std::as_writable_bytes(std::span(text))).ok());
  for (const uint64_t inode : {looked_at, open}) {
    proto::MasterMessage message;
    proto::RecallItem* item = message.mutable_recall()->add_items();
    item->set_inode(inode);
    item->set_number(1'000'000);
    item->set_keep(proto::LEASE_READ);
    master.Broadcast(message);
    EXPECT_EQ(master.AwaitRecallReply(inode).keep(), proto::LEASE_NONE);
    const int before = master.Total();
    EXPECT_TRUE(client->GetAttr(root, InodeId(inode)).ok());
    EXPECT_EQ(master.Total(), before + 1);
  }
  EXPECT_TRUE(listener.Saw("inode " + std::to_string(open) + " data"));
  EXPECT_TRUE(client->Close(*handle).ok());
}

TEST_F(RecallTest, NothingIsKeptOfAWriteLeaseThatCameWithoutTheSize) {
  auto client = Connect();
  master.DropNextReplies(1);
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  ASSERT_EQ(master.Repeats(), 1);
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_READ));
  const proto::RecallReply reply = master.AwaitRecallReply(inode);
  EXPECT_TRUE(reply.still_open());
  EXPECT_FALSE(reply.has_commit());
  EXPECT_EQ(reply.keep(), proto::LEASE_NONE);
  EXPECT_TRUE(client->Close(created->handle).ok());
}

TEST_F(RecallTest, AWriteLeaseThatCameWithoutTheSizeIsReleasedUnasked) {
  auto client = Connect();
  master.DropNextReplies(1);
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  ASSERT_EQ(master.Repeats(), 1);
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(master.Holds(inode));
  {
    const auto limit = std::chrono::steady_clock::now() + std::chrono::seconds(10);
    const InterruptScope scope([&] { return std::chrono::steady_clock::now() > limit; });
    client->Suspend();
  }
  EXPECT_FALSE(master.Holds(inode));
  EXPECT_TRUE(master.commits().empty());
  client->Resume();
  EXPECT_TRUE(client->Write(created->handle, 0, Bytes("x")).ok());
  EXPECT_TRUE(client->Close(created->handle).ok());
  EXPECT_EQ(replicas.files[inode], "x");
}

// Leases are returned from a list of open files. Meanwhile a file on it is closed, and opened for writing.
TEST_F(RecallTest, ALeaseIsNotReturnedWithoutWhatWasWrittenAfterReopening) {
  const InodeId before(master.AddFile(1, "before")), after(master.AddFile(1, "after"));
  std::promise<void> go_on;
  std::atomic<bool> sealing{false};
  replicas.before_seal = [&](uint64_t) {
    if (!sealing.exchange(true)) go_on.get_future().wait();
  };
  write_back_files = 1;
  auto client = Connect();
  std::map<InodeId, Handle> handles;  // one of the two follows the slow file on the list
  handles[before] = client->Open(root, before, {.read = true}).value();
  ASSERT_TRUE(client->Create(root, kRoot, "slow", {}, {.write = true}).ok());
  handles[after] = client->Open(root, after, {.read = true}).value();
  {
    const InterruptScope scope([&] { return sealing.load(); });
    client->Suspend();
  }
  client->Resume();
  for (auto& [inode, handle] : handles) {
    EXPECT_TRUE(client->Close(handle).ok());
    handle = client->Open(root, inode, {.write = true}).value();
    EXPECT_TRUE(client->Write(handle, 0, Bytes("hello")).ok());
  }
  go_on.set_value();
  client->Suspend();
  client->Resume();

  for (const auto& [inode, handle] : handles) {
    EXPECT_EQ(replicas.CountOf("seal " + ToString(inode)), 1);
    EXPECT_TRUE(client->Close(handle).ok());
    EXPECT_EQ(client->GetAttr(root, inode).value().attr.size, 5u);
  }
}

TEST_F(RecallTest, ARepeatedRecallIsAnsweredAgainWithTheSameCommit) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE));
  const proto::RecallReply first = master.AwaitRecallReply(inode);
  ASSERT_EQ(first.commit().size(), 5u);
  // The stream broke before the answer arrived: the master asks again when the session is resumed.
  proto::MasterMessage again;
  proto::RecallItem* item = again.mutable_recall()->add_items();
  item->set_inode(inode);
  item->set_number(first.number());
  master.Broadcast(again);
  const proto::RecallReply second = master.AwaitRecallReply(inode);
  EXPECT_EQ(second.commit().size(), 5u);
}

// Found by the simulator: a master that had lost power in between knew of no recall, and gave the same lease out again.
TEST_F(RecallTest, AnAnswerThatWasLostWithItsStreamIsSentAgainUnasked) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  master.LoseNextRecallReply();
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE));
  EXPECT_EQ(master.AwaitRecallReply(inode).commit().size(), 5u);
  EXPECT_EQ(master.hellos().size(), 2u);
  EXPECT_FALSE(master.Holds(inode));
}

TEST_F(RecallTest, ALaterLeaseIsNotTouchedByARecallOfAnEarlierOne) {
  const uint64_t inode = master.AddFile(1, "a");
  auto client = Connect();
  ASSERT_TRUE(client->GetAttr(root, InodeId(inode)).ok());
  proto::MasterMessage stale;
  proto::RecallItem* item = stale.mutable_recall()->add_items();
  item->set_inode(inode);
  item->set_number(1);
  master.Broadcast(stale);
  EXPECT_EQ(master.AwaitRecallReply(inode).number(), 1u);
  const int before = master.Total();
  ASSERT_TRUE(client->GetAttr(root, InodeId(inode)).ok());
  EXPECT_EQ(master.Total(), before);
}

TEST_F(RecallTest, ARepeatedAnswerDoesNotKeepAFileThatWasClosedSince) {
  const uint64_t inode = master.AddFile(1, "a");
  auto client = Connect(nullptr, 10'000, 3'600'000, /*write_back_ms=*/10);
  const Handle handle = client->Open(root, InodeId(inode), {}).value();
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE));
  proto::MasterMessage again;
  proto::RecallItem* item = again.mutable_recall()->add_items();
  item->set_inode(inode);
  item->set_number(master.AwaitRecallReply(inode).number());
  ASSERT_TRUE(client->Close(handle).ok());
  ASSERT_TRUE(master.WaitFor([&] { return master.closed_orphans().size() == 1; }));
  master.Broadcast(again);
  EXPECT_TRUE(master.AwaitRecallReply(inode).still_open());
  EXPECT_TRUE(master.WaitFor([&] { return master.closed_orphans().size() == 2; }));
}

TEST_F(RecallTest, AClaimedWriteLeaseDoesNotKeepAClosedFileWithoutAName) {
  auto other = Connect();
  const InodeId inode = other->Create(root, kRoot, "a", {}, {})->entry.attr.inode;
  ASSERT_TRUE(other->Unlink(root, kRoot, "a").ok());
  auto client = Connect(nullptr, 10'000, 3'600'000, /*write_back_ms=*/10);
  const Handle handle = client->Open(root, inode, {.write = true}).value();
  ASSERT_TRUE(client->Write(handle, 0, Bytes("late")).ok());
  ASSERT_TRUE(client->Close(handle).ok());
  ASSERT_TRUE(master.WaitFor([&] { return master.closed_orphans().size() == 1; }));
  master.Restart();
  EXPECT_TRUE(master.WaitFor([&] { return master.closed_orphans().size() == 2; }));
}

TEST_F(RecallTest, ARestoredMasterIsToldOfTheCloseOfAFileThatWasClaimedAsOpen) {
  auto client = Connect(nullptr, 10'000, 3'600'000, /*write_back_ms=*/10);
  const auto created = client->Create(root, kRoot, "a", {}, {.write = true}).value();
  master.forgot = true;
  master.Restart();
  ASSERT_TRUE(client->Mkdir(root, kRoot, "resumed", 0755).ok());
  ASSERT_TRUE(client->Close(created.handle).ok());
  EXPECT_TRUE(master.WaitFor([&] { return master.closed_orphans().size() == 1; }));
}

TEST_F(RecallTest, AWriteLeaseOnAFileWithoutANameDoesNotKeepItAfterTheClose) {
  auto other = Connect();
  const InodeId inode = other->Create(root, kRoot, "a", {}, {})->entry.attr.inode;
  ASSERT_TRUE(other->Unlink(root, kRoot, "a").ok());
  auto client = Connect(nullptr, 10'000, 3'600'000, /*write_back_ms=*/10);
  const Handle handle = client->Open(root, inode, {.write = true}).value();
  ASSERT_TRUE(client->Write(handle, 0, Bytes("late")).ok());
  ASSERT_TRUE(client->Close(handle).ok());
  EXPECT_TRUE(master.WaitFor([&] { return master.closed_orphans() == std::vector<uint64_t>{inode.value()}; }));
}

TEST_F(RecallTest, DeletingAnOpenFileElsewhereKeepsItUntilTheLastClose) {
  const uint64_t inode = master.AddFile(1, "a");
  auto client = Connect(nullptr, 10'000, 3'600'000, /*write_back_ms=*/10);
  auto handle = client->Open(root, InodeId(inode), {});
  ASSERT_TRUE(handle.ok());
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE, true));
  EXPECT_TRUE(master.AwaitRecallReply(inode).still_open());
  EXPECT_TRUE(master.closed_orphans().empty());
  EXPECT_TRUE(client->Close(*handle).ok());
  EXPECT_TRUE(master.WaitFor([&] { return master.closed_orphans() == std::vector<uint64_t>{inode}; }));
}

// The answer said that it is open. Nobody else would tell the master that it is not, which kept the space of deleted files.
TEST_F(RecallTest, AFileThatIsClosedWhileItsLeaseGoesIsNotKeptOpenAtTheMaster) {
  auto client = Connect(nullptr, 10'000, 3'600'000, /*write_back_ms=*/10);
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  auto reader = client->Open(root, InodeId(inode), {});
  ASSERT_TRUE(reader.ok());
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->Close(created->handle).ok());
  replicas.before_seal = [&](uint64_t) { EXPECT_TRUE(client->Close(*reader).ok()); };
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE));
  EXPECT_TRUE(master.AwaitRecallReply(inode).still_open());
  EXPECT_TRUE(master.WaitFor([&] { return master.closed_orphans() == std::vector<uint64_t>{inode}; }));
}

// The close overtakes a commit which says that the file is open.
TEST_F(RecallTest, NorIsAnOrphanThatIsClosedWhileItsLeaseIsReturned) {
  auto client = Connect(nullptr, 10'000, 3'600'000, /*write_back_ms=*/10);
  const auto created = client->Create(root, kRoot, "a", {}, {.write = true}).value();
  const Handle reader = client->Open(root, created.entry.attr.inode, {}).value();
  ASSERT_TRUE(client->Write(created.handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->Close(created.handle).ok());
  ASSERT_TRUE(client->Unlink(root, kRoot, "a").ok());
  replicas.before_seal = [&](uint64_t) { EXPECT_TRUE(client->Close(reader).ok()); };
  client->Suspend();
  client->Resume();
  ASSERT_TRUE(master.commits().back().still_open());
  EXPECT_TRUE(master.WaitFor([&] { return master.closed_orphans().size() == 2; }));
}

TEST_F(RecallTest, EvictedLeasesAreReleasedInBatches) {
  for (int i = 0; i < 400; ++i) master.AddFile(1, "f" + std::to_string(i));
  auto client = Connect(&listener, 100);
  for (int i = 0; i < 400; ++i) ASSERT_TRUE(client->Lookup(root, kRoot, "f" + std::to_string(i)).ok());
  ASSERT_TRUE(master.WaitFor([&] { return master.released().size() >= 250; }));
  EXPECT_LT(master.Count(Op::kRelease), static_cast<int>(master.released().size()));
  for (const auto& item : master.released()) EXPECT_FALSE(item.still_open());
}

}  // namespace
}  // namespace cairn::client::testing
