// Open files: handles, appends, truncation, times, errors, unlinked files.
#include "tests/client/client_fixture.h"

namespace cairn::client::testing {
namespace {

using Op = proto::Request;

class FileTest : public ClientTest {
 protected:
  std::string ReadAll(ClientImpl& client, Handle handle) {
    std::string text(1024, 0);
    auto got = client.Read(handle, 0, std::as_writable_bytes(std::span(text)));
    EXPECT_TRUE(got.ok()) << got.status().ToString();
    text.resize(got.ok() ? *got : 0);
    return text;
  }
};

TEST_F(FileTest, AppendsGoToTheEndWhateverTheOffset) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true, .append = true});
  ASSERT_TRUE(created.ok());
  EXPECT_EQ(*client->Write(created->handle, 0, Bytes("one")), 0u);
  EXPECT_EQ(*client->Write(created->handle, 0, Bytes("two")), 3u);
  EXPECT_EQ(ReadAll(*client, created->handle), "onetwo");
}

// Stops one thread for a while when it looks at the time for the nth time.
class StoppingClock final : public Clock {
 public:
  explicit StoppingClock(const Clock* clock) : clock_(*clock) {}
  int64_t NowNanos() const override {
    if (stops_at > 0 && --stops_at == 0) {
      std::unique_lock lock(mu_);
      stopped_ = true;
      changed_.notify_all();
      changed_.wait_for(lock, std::chrono::milliseconds(300), [this] { return !stopped_; });  // it may hold what the others need
      stopped_ = false;
    }
    return clock_.NowNanos();
  }
  int64_t WallNanos() const override { return clock_.WallNanos(); }
  void AwaitStop() {
    std::unique_lock lock(mu_);
    changed_.wait_for(lock, std::chrono::milliseconds(300), [this] { return stopped_; });  // it may not get that far
  }
  void GoOn() {
    std::lock_guard lock(mu_);
    stopped_ = false;
    changed_.notify_all();
  }
  static thread_local int stops_at;

 private:
  const Clock& clock_;
  mutable std::mutex mu_;
  mutable std::condition_variable changed_;
  mutable bool stopped_ = false;
};
thread_local int StoppingClock::stops_at = 0;

TEST_F(FileTest, AReaderThatSawAnOlderLeaseDoesNotTakeTheDataFromAWriter) {
  StoppingClock stopping(&clock);
  clock_in_use = &stopping;
  for (int looks = 1; looks <= 12; ++looks) {
    const InodeId inode(master.AddFile(1, "f" + std::to_string(looks), 0644, 0, 0, 3));
    replicas.files[inode.value()] = "old";
    auto client = Connect();
    const auto reads = client->Open(root, inode, {.read = true});
    const auto writes = client->Open(root, inode, {.write = true});
    ASSERT_TRUE(reads.ok() && writes.ok());
    std::thread reader([&] {
      StoppingClock::stops_at = looks;
      (void)ReadAll(*client, *reads);
      StoppingClock::stops_at = 0;
    });
    stopping.AwaitStop();
    EXPECT_TRUE(client->Write(*writes, 0, Bytes("new")).ok());
    stopping.GoOn();
    reader.join();
    EXPECT_TRUE(client->Fsync(*writes, false).ok());
    EXPECT_EQ(replicas.files[inode.value()], "new") << looks;
    EXPECT_EQ(ReadAll(*client, *reads), "new") << looks;
  }
}

// A client that is stopped in the middle of a read goes on when the file may be somebody else's.
TEST_F(FileTest, WhatWasReadUnderALeaseThatIsOverIsReadAgain) {
  const InodeId inode(master.AddFile(1, "a", 0644, 0, 0, 3));
  replicas.files[inode.value()] = "old";
  int reads = 0;
  replicas.after_read = [&](uint64_t) {
    if (reads++ > 0) return;
    clock.Advance(3600 * kNanosPerSecond);
    std::lock_guard lock(replicas.mu);
    replicas.files[inode.value()] = "new";
  };
  auto client = Connect();
  const auto handle = client->Open(root, inode, {});
  ASSERT_TRUE(handle.ok());
  EXPECT_EQ(ReadAll(*client, *handle), "new");
  EXPECT_EQ(reads, 2);
}

TEST_F(FileTest, ACopyWithoutExactNamesGoesThroughTheClient) {
  auto client = Connect();
  auto from = client->Create(root, kRoot, "a", {}, {.write = true});
  auto to = client->Create(root, kRoot, "b", {}, {.write = true});
  ASSERT_TRUE(from.ok() && to.ok());
  ASSERT_TRUE(client->Write(from->handle, 0, Bytes("0123456789")).ok());
  ASSERT_TRUE(client->Write(to->handle, 0, Bytes("abcdefghij")).ok());
  EXPECT_EQ(*client->CopyRange(from->handle, 2, to->handle, 5, 3), 3u);
  EXPECT_EQ(ReadAll(*client, to->handle), "abcde234ij");
  EXPECT_EQ(*client->CopyRange(from->handle, 7, to->handle, 9, 100), 3u) << "the source ends";
  EXPECT_EQ(ReadAll(*client, to->handle), "abcde234i789");
  EXPECT_EQ(*client->CopyRange(from->handle, 10, to->handle, 0, 100), 0u);
  EXPECT_EQ(*client->CopyRange(from->handle, 0, from->handle, 10, 4), 4u) << "within one file";
  EXPECT_EQ(ReadAll(*client, from->handle), "01234567890123");
  EXPECT_EQ(client->Stats().bytes_copied_here, 10u);
  EXPECT_EQ(client->Stats().bytes_copied, 0u);
}

TEST_F(FileTest, CopiesThatMakeNoSenseAreRefused) {
  auto client = Connect();
  auto file = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(file.ok());
  const InodeId inode = file->entry.attr.inode;
  ASSERT_TRUE(client->Write(file->handle, 0, Bytes("0123456789")).ok());
  auto other = client->Create(root, kRoot, "b", {}, {.write = true});
  const auto reader = client->Open(root, inode, {});
  const auto writer = client->Open(root, inode, {.read = false, .write = true});
  ASSERT_TRUE(other.ok() && reader.ok() && writer.ok());
  EXPECT_EQ(client->CopyRange(*writer, 0, other->handle, 0, 5).code(), StatusCode::kBadHandle);
  EXPECT_EQ(client->CopyRange(other->handle, 0, *reader, 0, 5).code(), StatusCode::kBadHandle);
  EXPECT_EQ(client->CopyRange(file->handle, 0, static_cast<Handle>(999), 0, 5).code(), StatusCode::kBadHandle);
  EXPECT_EQ(client->CopyRange(file->handle, 0, *writer, 4, 5).code(), StatusCode::kInvalidArgument) << "overlap";
  EXPECT_EQ(client->CopyRange(file->handle, UINT64_MAX, other->handle, 0, 5).code(), StatusCode::kOverflow);
  EXPECT_EQ(*client->CopyRange(file->handle, 0, other->handle, 0, 0), 0u);
}

TEST_F(FileTest, ShrinkingIsLoggedAtTheMasterFirstAndGrowingIsNot) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const InodeId inode = created->entry.attr.inode;
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->SetAttr(root, inode, {.size = 10}).ok());
  EXPECT_EQ(master.Count(Op::kSetAttr), 0);
  EXPECT_EQ(client->GetAttr(root, inode)->attr.size, 10u);
  ASSERT_TRUE(client->SetAttr(root, inode, {.size = 2}).ok());
  EXPECT_EQ(master.Count(Op::kSetAttr), 1);
  EXPECT_EQ(ReadAll(*client, created->handle), "he");
}

// Nobody waits for the answer any more, and the master carries it out all the same: what is written here now must not lie beyond an end that
// only the master knows.
TEST_F(FileTest, ATruncationWhoseCallerLeftIsCarriedOutOnBothSides) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const InodeId inode = created->entry.attr.inode;
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello world")).ok());
  ASSERT_TRUE(client->Flush(created->handle).ok());
  master.Hold(Op::kSetAttr);
  std::atomic<bool> interrupted{false};
  Status status;
  std::thread caller([&] {
    InterruptScope scope([&] { return interrupted.load(); });
    status = client->SetAttr(root, inode, {.size = 2}).status();
  });
  interrupted = true;
  caller.join();
  EXPECT_EQ(status.code(), StatusCode::kInterrupted);
  master.ReleaseHeld();
  ASSERT_TRUE(client->Write(created->handle, 8, Bytes("!")).ok());
  EXPECT_EQ(ReadAll(*client, created->handle), std::string("he\0\0\0\0\0\0!", 9));
}

TEST_F(FileTest, AGrowingSizeNeverCutsOff) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->SetAttr(root, created->entry.attr.inode, {.size = 2, .by_handle = created->handle, .only_grow = true}).ok());
  EXPECT_EQ(ReadAll(*client, created->handle), "hello");
}

TEST_F(FileTest, OpeningWithTruncateIsOneRequest) {
  const InodeId inode(master.AddFile(1, "a", 0644, 0, 0, 100));
  auto client = Connect();
  ASSERT_TRUE(client->GetAttr(root, inode).ok());
  const int before = master.Total();
  auto handle = client->Open(root, inode, {.write = true, .truncate = true});
  ASSERT_TRUE(handle.ok()) << handle.status().ToString();
  EXPECT_EQ(master.Total(), before + 1);
  EXPECT_EQ(client->GetAttr(root, inode)->attr.size, 0u);
}

TEST_F(FileTest, ATimeSetAfterAWriteIsNotMovedByItsCommit) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const InodeId inode = created->entry.attr.inode;
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  const TimeSpec old{.seconds = 1000, .nanos = 5};
  ASSERT_TRUE(client->SetAttr(root, inode, {.mtime = old}).ok());
  EXPECT_EQ(client->GetAttr(root, inode)->attr.mtime, old);
  ASSERT_TRUE(client->Fsync(created->handle, false).ok());
  ASSERT_EQ(master.commits().size(), 1u);
  EXPECT_EQ(master.commits()[0].size(), 5u);
  EXPECT_EQ(master.commits()[0].mtime().seconds(), old.seconds);
  EXPECT_EQ(client->GetAttr(root, inode)->attr.mtime, old);
  // A write that comes later moves it again, and its commit says so.
  clock.Advance(kNanosPerSecond);
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("again")).ok());
  const TimeSpec written = client->GetAttr(root, inode)->attr.mtime;
  EXPECT_GT(written, old);
  ASSERT_TRUE(client->Fsync(created->handle, false).ok());
  ASSERT_EQ(master.commits().size(), 2u);
  EXPECT_EQ(master.commits()[1].mtime().seconds(), written.seconds);
  EXPECT_EQ(client->GetAttr(root, inode)->attr.mtime, written);
}

// Whoever set times sees them at once, whatever the master, who was not told yet, says of the file meanwhile.
TEST_F(FileTest, TimesSetUnderTheLeaseAreShownAndKeepWhenTheMasterIsTold) {
  auto client = Connect();
  ASSERT_TRUE(client->GetAttr(root, kRoot).ok());
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const InodeId inode = created->entry.attr.inode;
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  const TimeSpec atime{.seconds = 2000}, mtime{.seconds = 1000, .nanos = 5};
  auto set = client->SetAttr(root, inode, {.atime = atime, .mtime = mtime});
  ASSERT_TRUE(set.ok());
  EXPECT_EQ(set->attr.atime, atime);
  EXPECT_EQ(set->attr.mtime, mtime);
  const TimeSpec ctime = set->attr.ctime;
  EXPECT_GT(ctime, mtime) << "the time of the change itself";
  const auto shown = [&](const char* when) {
    const auto entry = client->GetAttr(root, inode);
    ASSERT_TRUE(entry.ok());
    EXPECT_EQ(entry->attr.atime, atime) << when;
    EXPECT_EQ(entry->attr.mtime, mtime) << when;
    EXPECT_EQ(entry->attr.ctime, ctime) << when;
    EXPECT_EQ(entry->attr.size, 5u) << when;
  };
  shown("at once");
  ASSERT_TRUE(client->ReadDirectory(root, kRoot, 0, 100, true).ok());
  shown("after a listing with older attributes");
  ASSERT_TRUE(client->Fsync(created->handle, false).ok());
  shown("after an fsync");
  ASSERT_EQ(master.commits().size(), 1u);
  EXPECT_EQ(master.commits()[0].atime().seconds(), 2000);
  EXPECT_EQ(master.commits()[0].mtime().seconds(), 1000);
  EXPECT_EQ(master.commits()[0].ctime().seconds(), ctime.seconds);
  ASSERT_TRUE(client->ReadDirectory(root, kRoot, 0, 100, true).ok());
  shown("after a listing with what the master was told");
}

TEST_F(FileTest, WhatTheMasterSetsComesAfterTimesThatAreHeld) {
  const Caller owner{.uid = 7, .gid = 7};
  const Caller writer{.uid = 8, .gid = 8};
  const InodeId inode(master.AddFile(1, "a", 0666, 7, 7, 0));
  auto client = Connect();
  auto handle = client->Open(owner, inode, {.write = true});
  ASSERT_TRUE(handle.ok());
  ASSERT_TRUE(client->Write(*handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->SetAttr(owner, inode, {.mtime = TimeSpec{.seconds = 1000}}).ok());
  EXPECT_EQ(master.Count(Op::kSetAttr), 0);
  // Not the owner: whether that is allowed is the master's to say, and the older time is not behind it.
  ASSERT_TRUE(client->SetAttr(writer, inode, {.mtime = TimeSpec{.seconds = 3000}}).ok());
  EXPECT_EQ(master.Count(Op::kSetAttr), 1);
  ASSERT_EQ(master.commits().size(), 1u);
  EXPECT_EQ(master.commits()[0].mtime().seconds(), 1000);
  ASSERT_TRUE(client->Fsync(*handle, false).ok());
  EXPECT_EQ(client->GetAttr(owner, inode)->attr.mtime.seconds, 3000);
  for (size_t i = 1; i < master.commits().size(); ++i) EXPECT_FALSE(master.commits()[i].has_mtime());
}

// Whoever asks for the file elsewhere gets its lease recalled first: the rights come with the answer.
TEST_F(FileTest, RightsThatAreHeldAreToldWithTheLeaseAndBeforeTheMasterChecksThem) {
  const Caller owner{.uid = 7, .gid = 7};
  const Caller other{.uid = 8, .gid = 8};
  const InodeId inode(master.AddFile(1, "a", 0600, 7, 7, 0));
  auto client = Connect();
  auto handle = client->Open(owner, inode, {.write = true});
  ASSERT_TRUE(handle.ok());
  ASSERT_TRUE(client->Write(*handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->SetAttr(owner, inode, {.mode = 0604}).ok());
  EXPECT_EQ(master.AttrOf(inode.value()).mode(), 0600u) << "not told yet: this test shows nothing";
  EXPECT_TRUE(client->Access(other, inode, kMayRead).ok());
  // The master checks whether an attribute may be set.
  (void)client->SetXattr(other, inode, "user.a", "b", 0);
  EXPECT_EQ(master.AttrOf(inode.value()).mode(), 0604u);
  ASSERT_TRUE(client->SetAttr(owner, inode, {.mode = 0606}).ok());
  EXPECT_EQ(master.AttrOf(inode.value()).mode(), 0604u);
  ASSERT_TRUE(master.Recall(inode.value(), proto::LEASE_NONE));
  EXPECT_EQ(master.AwaitRecallReply(inode.value()).commit().add_mode(), 0002u);
}

// What is given and taken away again must not come back: the commit with it has left, and is not answered yet.
TEST_F(FileTest, ARightThatIsTakenAwayDoesNotOvertakeItsGift) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {.mode = 0644}, {.write = true});
  ASSERT_TRUE(created.ok());
  const InodeId inode = created->entry.attr.inode;
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->SetAttr(root, inode, {.mode = 0755}).ok());
  master.Hold(Op::kWriteBack);
  std::thread sync([&] { EXPECT_TRUE(client->Fsync(created->handle, false).ok()); });
  ASSERT_TRUE(master.WaitFor([&] { return master.held_requests() > 0; }));
  // Its leases may not be used just now, so nothing else orders the two.
  master.SilenceRenewals(true);
  clock.Advance(60 * kNanosPerSecond);
  std::thread forbid([&] { EXPECT_TRUE(client->SetAttr(root, inode, {.mode = 0600}).ok()); });
  std::this_thread::sleep_for(std::chrono::milliseconds(100));
  EXPECT_EQ(master.Count(Op::kSetAttr), 0) << "it would be undone";
  master.SilenceRenewals(false);
  master.ReleaseHeld();
  sync.join();
  forbid.join();
  EXPECT_EQ(master.AttrOf(inode.value()).mode(), 0600u);
  EXPECT_EQ(client->GetAttr(root, inode)->attr.mode, 0600u);
}

TEST_F(FileTest, FsyncMakesDataAndMetadataDurableAndLeavesTheSizeToRecovery) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->Fsync(created->handle, true).ok());
  EXPECT_EQ(replicas.CountOf("durable " + ToString(created->entry.attr.inode)), 1);
  EXPECT_EQ(master.Count(Op::kSync), 1) << "the file, its lease and its chunk";
  EXPECT_EQ(master.Count(Op::kWriteBack), 0);
}

TEST_F(FileTest, FsyncTellsASizeThatNoChunkHas) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->SetAttr(root, created->entry.attr.inode, {.size = 9000}).ok());
  ASSERT_TRUE(client->Fsync(created->handle, true).ok());
  EXPECT_EQ(master.AttrOf(created->entry.attr.inode.value()).size(), 9000u);
}

TEST_F(FileTest, PagesGoWhenAnAppendLandsElsewhereThanTheKernelBelieved) {
  RecordingListener listener;
  auto client = Connect(&listener);
  auto created = client->Create(root, kRoot, "a", {}, {.write = true, .append = true});
  ASSERT_TRUE(created.ok());
  const std::string dropped = "inode " + ToString(created->entry.attr.inode) + " data";
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  EXPECT_FALSE(listener.Saw(dropped));
  const auto written = client->Write(created->handle, 2, Bytes(" world"));
  ASSERT_TRUE(written.ok());
  EXPECT_EQ(*written, 5u);
  client.reset();  // waits for what is under way
  EXPECT_TRUE(listener.Saw(dropped));
}

TEST_F(FileTest, FsyncReachesTheDisksAlsoWhenTheLeaseWasGivenBack) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE));
  ASSERT_EQ(master.AwaitRecallReply(inode).inode(), inode);
  ASSERT_TRUE(client->Fsync(created->handle, false).ok());
  EXPECT_EQ(replicas.CountOf("durable " + std::to_string(inode)), 1);
}

// PostgreSQL's checkpoints, dpkg, `sync FILE`: who syncs is not who wrote.
TEST_F(FileTest, FsyncReachesTheDisksAlsoForWhatOthersWrote) {
  const uint64_t inode = master.AddFile(1, "a", 0644, 0, 0, 5);
  const std::string durable = "durable " + std::to_string(inode);
  auto client = Connect();
  for (int opened = 1; opened <= 2; ++opened) {
    auto handle = client->Open(root, InodeId(inode), {});
    ASSERT_TRUE(handle.ok());
    for (int again = 0; again < 2; ++again) ASSERT_TRUE(client->Fsync(*handle, false).ok());
    EXPECT_EQ(replicas.CountOf(durable), opened) << "nobody can have written between the two";
    ASSERT_TRUE(client->Close(*handle).ok());
    ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE));  // and forgotten here
    ASSERT_EQ(master.AwaitRecallReply(inode).inode(), inode);
  }
  auto handle = client->Open(root, InodeId(inode), {});
  ASSERT_TRUE(client->Fsync(*handle, false).ok());
  ASSERT_TRUE(master.Recall(inode, proto::LEASE_NONE));  // for another mount, which writes
  ASSERT_EQ(master.AwaitRecallReply(inode).inode(), inode);
  ASSERT_TRUE(client->Fsync(*handle, false).ok());
  EXPECT_EQ(replicas.CountOf(durable), 4);
}

TEST_F(FileTest, AFailedFlushIsReportedOncePerHandle) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  auto other = client->Open(root, created->entry.attr.inode, {.write = true});
  ASSERT_TRUE(other.ok());
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  {
    std::lock_guard lock(replicas.mu);
    replicas.flush_error = Status(StatusCode::kNoQuorum, "1 of the 2 confirmations required");
  }
  EXPECT_EQ(client->Flush(created->handle).code(), StatusCode::kNoQuorum);
  {
    std::lock_guard lock(replicas.mu);
    replicas.flush_error = Status::Ok();
  }
  EXPECT_TRUE(client->Flush(created->handle).ok());
  EXPECT_EQ(client->Write(*other, 0, Bytes("x")).code(), StatusCode::kNoQuorum);
  EXPECT_TRUE(client->Write(*other, 0, Bytes("x")).ok());
  EXPECT_TRUE(client->Close(*other).ok());
  EXPECT_TRUE(client->Close(created->handle).ok());
}

// The status that a call without a waiting thread comes to.
Status AwaitConfirmed(const std::function<void(Confirmed)>& call) {
  Status status(StatusCode::kTimeout, "never told");
  call([&](const Remainder& rest) { status = rest ? rest() : Status::Ok(); });
  return status;
}

TEST_F(FileTest, AConfirmationDoesNotHideALossBeforeIt) {
  bool lose = false;
  replicas.flush_then = [&](FileData& data, const std::function<void(bool)>& done) {
    if (lose) {  // and the quorum has what was written under the next lease: nothing
      data.Detach();
      data.AttachWrite(Epoch(1), 0, {});
    }
    done(data.Flush().ok());
  };
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const Handle handle = created->handle;
  auto other = client->Open(root, created->entry.attr.inode, {.write = true});
  ASSERT_TRUE(other.ok());
  const auto flush = [&](Handle which) { return AwaitConfirmed([&](Confirmed done) { client->FlushThen(which, std::move(done)); }).code(); };
  const auto write = [&] { return AwaitConfirmed([&](Confirmed done) { client->WriteThen(handle, 0, Bytes("direct"), std::move(done)); }).code(); };
  for (const StatusCode expected : {StatusCode::kOk, StatusCode::kIoError}) {
    lose = expected != StatusCode::kOk;
    EXPECT_EQ(write(), expected);
    ASSERT_TRUE(client->Write(handle, 0, Bytes("buffered")).ok());
    EXPECT_EQ(flush(handle), expected);
    EXPECT_EQ(flush(*other), expected) << "nothing is buffered any more";
    EXPECT_EQ(flush(*other), StatusCode::kOk) << "told once";
  }
  EXPECT_TRUE(client->Close(*other).ok());
  EXPECT_TRUE(client->Close(handle).ok());
}

// A handle hears of a loss once, but a direct write must not be acknowledged for that.
TEST_F(FileTest, DirectWritesThatAreLostTogetherAllFail) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true, .direct = true});
  ASSERT_TRUE(created.ok());
  const auto set_flush_error = [&](Status error) {
    std::lock_guard lock(replicas.mu);
    replicas.flush_error = std::move(error);
  };
  Remainder first, second;
  client->WriteThen(created->handle, 0, Bytes("one"), [&](Remainder rest) { first = std::move(rest); });
  client->WriteThen(created->handle, 3, Bytes("two"), [&](Remainder rest) { second = std::move(rest); });
  ASSERT_TRUE(first && second);
  set_flush_error(Status(StatusCode::kNoQuorum, "1 of the 2 confirmations required"));
  EXPECT_EQ(first().code(), StatusCode::kNoQuorum);
  set_flush_error(Status::Ok());
  EXPECT_EQ(second().code(), StatusCode::kNoQuorum);
  EXPECT_TRUE(client->Write(created->handle, 0, Bytes("again")).ok());
  EXPECT_TRUE(client->Close(created->handle).ok());
}

TEST_F(FileTest, AFileUnlinkedWhileOpenStaysUsableAndIsGivenUpAtTheLastClose) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->Unlink(root, kRoot, "a").ok());
  EXPECT_EQ(ReadAll(*client, created->handle), "hello");
  ASSERT_TRUE(client->Write(created->handle, 5, Bytes("!")).ok());
  EXPECT_EQ(ReadAll(*client, created->handle), "hello!");
  EXPECT_TRUE(client->Close(created->handle).ok());
  EXPECT_EQ(master.closed_orphans(), std::vector<uint64_t>{inode});
  EXPECT_EQ(replicas.CountOf("discard " + std::to_string(inode)), 0) << "others may have it open";
  EXPECT_FALSE(master.Exists(inode));
}

TEST_F(FileTest, RenamingOverAnOpenFileKeepsItUntilTheLastClose) {
  const uint64_t target = master.AddFile(1, "target");
  master.AddFile(1, "source");
  auto client = Connect();
  ASSERT_TRUE(client->Lookup(root, kRoot, "target").ok());
  auto handle = client->Open(root, InodeId(target), {});
  ASSERT_TRUE(handle.ok());
  ASSERT_TRUE(client->Rename(root, kRoot, "source", kRoot, "target", 0).ok());
  EXPECT_TRUE(master.closed_orphans().empty());
  EXPECT_TRUE(client->Close(*handle).ok());
  EXPECT_EQ(master.closed_orphans(), std::vector<uint64_t>{target});
}

TEST_F(FileTest, UnlinkingAClosedFileDropsWhatIsLeftOfIt) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  ASSERT_TRUE(client->Close(created->handle).ok());
  ASSERT_TRUE(client->Unlink(root, kRoot, "a").ok());
  ASSERT_TRUE(client->SyncAll().ok());
  EXPECT_EQ(replicas.CountOf("discard " + ToString(created->entry.attr.inode)), 1);
  EXPECT_TRUE(master.commits().empty());
}

TEST_F(FileTest, WhatIsBufferedIsSealedWhenTheClientEnds) {
  auto client = Connect();
  auto created = client->Create(root, kRoot, "a", {}, {.write = true});
  ASSERT_TRUE(created.ok());
  const uint64_t inode = created->entry.attr.inode.value();
  ASSERT_TRUE(client->Write(created->handle, 0, Bytes("hello")).ok());
  client.reset();
  EXPECT_EQ(replicas.files[inode], "hello");
  EXPECT_EQ(replicas.CountOf("seal " + std::to_string(inode)), 1);
  ASSERT_FALSE(master.commits().empty());
  EXPECT_EQ(master.commits().back().keep(), proto::LEASE_NONE);
  EXPECT_FALSE(master.Holds(inode));
}

}  // namespace
}  // namespace cairn::client::testing
