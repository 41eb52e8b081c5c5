#include "master/restore.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "common/wire/frame.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshots.h"
#include "master/store/rocksdb_store.h"
#include "proto/cairn/snapshot_ops.pb.h"
#include "tests/master/fakes.h"
#include "tests/master/test_master.h"

namespace cairn::master {
namespace {

namespace fs = std::filesystem;

class RestoreTest : public ::testing::Test {
 protected:
  void SetUp() override {
    std::string pattern = fs::temp_directory_path() / "cairn-restore-XXXXXX";
    ASSERT_NE(mkdtemp(pattern.data()), nullptr);
    directory_ = pattern;
  }
  void TearDown() override { fs::remove_all(directory_); }
  std::unique_ptr<MetaStore> Open(const std::string& name, bool create) {
    RocksdbStoreOptions options;
    options.directory = directory_ + "/" + name;
    options.create_if_missing = create;
    auto store = OpenRocksdbStore(options);
    EXPECT_TRUE(store.ok()) << store.status().ToString();
    return store.ok() ? *std::move(store) : nullptr;
  }

  std::string Backup() {
    auto store = Open("original", true);
    ManualClock clock;
    TestMaster core({}, store.get(), &clock);
    EXPECT_TRUE(core.Start().ok());
    EXPECT_TRUE(store->Checkpoint(directory_ + "/backup").ok());
    return directory_ + "/backup";
  }

  std::string directory_;
};

TEST_F(RestoreTest, ABackupComesBackWithIdsFarAheadOfEverythingHandedOut) {
  proto::IdLimits before;
  Uuid cluster;
  {
    auto store = Open("original", true);
    ASSERT_NE(store, nullptr);
    cluster = store->cluster();
    ManualClock clock;
    TestMaster core({}, store.get(), &clock);
    ASSERT_TRUE(core.Start().ok());
    before = ReservedIds(core.txn());
    ASSERT_GT(before.epochs_below(), 0u);
    ASSERT_TRUE(store->Checkpoint(directory_ + "/backup").ok());
  }
  ASSERT_TRUE(RestoreBackup(directory_ + "/backup", directory_ + "/restored").ok());
  auto store = Open("restored", false);
  ASSERT_NE(store, nullptr);
  EXPECT_EQ(store->cluster(), cluster);
  ManualClock clock;
  TestMaster core({}, store.get(), &clock);
  ASSERT_TRUE(core.Start().ok());
  EXPECT_GT(core.ids().NextEpoch().value(), before.epochs_below() + (1ull << 39));
  EXPECT_GT(core.ids().NextChunk().value(), before.chunks_below() + (1ull << 39));
}

TEST_F(RestoreTest, AWriterDoesNotGetTheOpenChunksOfTheBackupAgain) {
  Harness harness;
  for (uint32_t i = 1; i <= 3; ++i) harness.StartServer(i);
  const auto writer = harness.NewClient();
  writer->Hello();
  const proto::Lease lease = writer->Create(kRootInode.value(), "f").leases(0);
  ASSERT_TRUE(MoveIdsAhead(&harness.core().store()).ok());
  harness.RestartMaster();
  proto::LeaseClaim claim;
  claim.set_inode(lease.inode());
  claim.set_mode(lease.mode());
  claim.set_number(lease.number());
  EXPECT_EQ(harness.NewClient()->Hello(writer->session, {claim}).rejected_claims_size(), 1);
}

TEST_F(RestoreTest, AWriteLeaseFromAfterTheBackupEndsToo) {
  Harness harness;
  for (uint32_t i = 1; i <= 3; ++i) harness.StartServer(i);
  const auto writer = harness.NewClient();
  writer->Hello();
  proto::LeaseClaim claim;
  claim.set_inode(harness.SealedFile(*writer, "f").first);
  claim.set_mode(proto::LEASE_WRITE);
  claim.set_number(harness.core().ids().epochs_below().value() + 5);
  ASSERT_TRUE(MoveIdsAhead(&harness.core().store()).ok());
  harness.RestartMaster();
  EXPECT_EQ(harness.NewClient()->Hello(writer->session, {claim}).rejected_claims_size(), 1);
}

TEST_F(RestoreTest, ANewSnapshotDoesNotGetTheIdOfAForgottenOne) {
  Harness harness;
  const auto next_id = [&harness] {
    MetaTxn txn(harness.core().store().Latest());
    return AddSnapshot(&txn, {}).id();
  };
  EXPECT_EQ(next_id(), 1u);
  ASSERT_TRUE(MoveIdsAhead(&harness.core().store()).ok());
  EXPECT_GT(next_id(), 1ull << 28);
}

TEST_F(RestoreTest, WhatIsRestoredAgainBeginsAboveTheFirstOne) {
  const std::string backup = Backup();
  proto::IdLimits limits[2];
  for (int i = 0; i < 2; ++i) {
    const std::string name = "restored" + std::to_string(i);
    ASSERT_TRUE(RestoreBackup(backup, directory_ + "/" + name).ok());
    limits[i] = ReservedIds(*Open(name, false)->Latest());
  }
  EXPECT_GT(limits[1].inodes_below(), limits[0].inodes_below());
  EXPECT_GT(limits[1].chunks_below(), limits[0].chunks_below());
  EXPECT_GT(limits[1].epochs_below(), limits[0].epochs_below());
  EXPECT_GT(limits[1].sessions_below(), limits[0].sessions_below());
  EXPECT_LT(limits[1].inodes_below(), 1ull << 53) << "stat().ino is a double in some languages";
  EXPECT_LT(limits[1].chunks_below(), 1ull << 53);
}

TEST_F(RestoreTest, WhatIsNotFinishedIsNoStore) {
  const std::string target = directory_ + "/restored";
  ASSERT_TRUE(Open("nothing in it", true)->Checkpoint(directory_ + "/of nothing").ok());
  EXPECT_EQ(RestoreBackup(directory_ + "/of nothing", target).code(), StatusCode::kFailedPrecondition);
  EXPECT_FALSE(fs::exists(target));
  EXPECT_TRUE(fs::exists(UnfinishedRestore(target)));
  std::ofstream(UnfinishedRestore(target) + "/half a file") << "data";
  const Status again = RestoreBackup(Backup(), target);
  ASSERT_TRUE(again.ok()) << again.ToString();
  EXPECT_FALSE(fs::exists(target + "/half a file"));
  EXPECT_FALSE(fs::exists(UnfinishedRestore(target)));
}

TEST_F(RestoreTest, WhatCameAfterTheBackupIsMissingHoweverTheLogIsSynced) {
  ASSERT_TRUE(RestoreBackup(Backup(), directory_ + "/restored").ok());
  auto store = Open("restored", false);
  ManualClock clock;
  CoreOptions options;
  options.metadata_sync_always = true;
  TestMaster core(options, store.get(), &clock);
  ASSERT_TRUE(core.Start().ok());
  EXPECT_TRUE(core.tail().MayHaveBeenLost());
}

TEST(RestoredHolds, OnlyDeletedFilesThatAreStillOpenAreKept) {
  auto owned = NewMemoryStore(Uuid::Random());
  MetaStore* store = owned.get();
  Harness h(Harness::DefaultOptions(), std::move(owned));
  for (uint32_t i = 1; i <= 3; ++i) h.StartServer(i);
  const auto reader = h.NewClient(), remover = h.NewClient();
  reader->Hello();
  remover->Hello();
  const auto orphan = [&](const std::string& name) {
    const auto [inode, layout] = h.SealedFile(*reader, name);
    reader->GetAttr(inode, true);
    reader->still_open = true;
    EXPECT_TRUE(remover->Unlink(kRootInode.value(), name).remove().orphaned());
    return InodeId(inode);
  };
  const InodeId open = orphan("open"), closed = orphan("closed after the backup");
  remover->Goodbye();

  ASSERT_TRUE(MoveIdsAhead(store).ok());
  h.RestartMaster();
  for (uint32_t i = 1; i <= 3; ++i) h.StartServer(i);
  h.Advance(2'000);
  auto hello = std::make_shared<proto::ClientMessage>();
  hello->mutable_hello()->set_wire_version(wire::kWireVersion);
  hello->mutable_hello()->set_session(reader->session);
  hello->mutable_hello()->add_open_inodes(open.value());
  const auto resumed = h.NewClient();
  resumed->session = reader->session;
  h.core().inbox().Push(SessionMessageEvent{resumed, hello});
  h.Advance(60'000);
  EXPECT_TRUE(InodeExists(h.core().txn(), open));
  EXPECT_FALSE(InodeExists(h.core().txn(), closed));
}

TEST(AdoptedChunks, NoSnapshotOrCloneSharesOneBeforeItsWriterIsFenced) {
  for (const bool clone : {false, true}) {
    SCOPED_TRACE(clone ? "clone" : "snapshot");
    Harness h;
    for (uint32_t i = 1; i <= 3; ++i) h.StartServer(i);
    auto client = h.NewClient();
    client->Hello();
    const auto [inode, layout] = h.SealedFile(*client, "f");
    const uint64_t target = client->Create(kRootInode.value(), "g", false).entry().attr().inode();
    client->Goodbye();
    ASSERT_TRUE(MoveIdsAhead(&h.core().store()).ok());
    h.RestartMaster();
    h.servers_scan_forever = true;
    for (uint32_t i = 1; i <= 3; ++i) h.StartServer(i);
    h.servers_scan_forever = false;
    proto::WrittenInRequest all;
    all.add_epochs()->set_below(UINT64_MAX);
    const ChunkId fork(layout.chunk() + 100);
    const Stamp reported{Epoch(layout.epoch() + 100), 10};
    for (uint32_t i = 1; i <= 3; ++i) {
      h.replicas(i).all()[fork] = {.state = {.promised = reported.epoch, .accepted = reported, .length = 2000},
                                   .durable = reported,
                                   .forked_for = InodeId(inode)};
      h.server(i).TellWrittenIn(all);
      h.server(i).mute = true;
      ASSERT_TRUE(h.replicas(i).Mutate(fork, reported.epoch, 11, std::nullopt, 3000).ok());
    }
    for (int step = 0; step < 1000 && !ChunkRecordOf(h.core().txn(), fork); ++step) h.Advance(100);
    ASSERT_TRUE(ChunkRecordOf(h.core().txn(), fork));
    proto::Request request;
    *request.mutable_credentials() = Root();
    proto::SnapshotRequest share;
    share.set_root(kRootInode.value());
    if (clone) {
      share.mutable_clone()->set_source(inode);
      share.mutable_clone()->set_target(target);
    } else {
      share.mutable_create()->set_name("s");
      share.mutable_create()->set_guid(std::string(16, 'g'));
    }
    request.set_snapshot(share.SerializeAsString());
    client = h.NewClient();
    client->Hello();
    const uint64_t number = client->Send(request);
    h.Advance(300);
    for (uint32_t i = 1; i <= 3; ++i) h.server(i).AnswerHeld();
    h.Advance(3'000);
    EXPECT_EQ(client->Wait(number).status().message(), "");
    const proto::ChunkRecord record = *ChunkRecordOf(h.core().txn(), fork);
    EXPECT_EQ(record.detail(), "");
    EXPECT_EQ(record.length(), 3000u);
  }
}

TEST_F(RestoreTest, ADirectoryWithDataIsLeftAlone) {
  fs::create_directories(directory_ + "/backup");
  fs::create_directories(directory_ + "/target");
  std::ofstream(directory_ + "/target/precious") << "data";
  EXPECT_EQ(RestoreBackup(directory_ + "/backup", directory_ + "/target").code(),
            StatusCode::kFailedPrecondition);
  EXPECT_TRUE(fs::exists(directory_ + "/target/precious"));
  EXPECT_EQ(RestoreBackup(directory_ + "/nothing", directory_ + "/other").code(), StatusCode::kNotFound);
}

}  // namespace
}  // namespace cairn::master
