// Files with more chunks than one round may touch. Here a slice has four.
#include "master/admin/impact.h"
#include "master/chunks/altered_chunks.h"
#include "master/service/abandonable_reader.h"
#include "master/state/chunks/cuts.h"
#include "master/state/fsck.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshots.h"
#include "master/store/feature_level.h"
#include "proto/cairn/snapshot_ops.pb.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

class LargeFileTest : public CoreFixture {
 protected:
  static constexpr uint64_t kChunks = 80;
  static constexpr uint64_t kChunkBytes = 64 << 20;
  static constexpr uint64_t kLength = 4096;

  void SetUp() override {
    h_.next_options().slice_chunks = 4;
    h_.RestartMaster();
    CoreFixture::SetUp();
    file_ = a_->Create(kRoot, "f", false).entry().attr().inode();
    ASSERT_EQ(CodeOf(a_->Call(WriteAll())), StatusCode::kOk);
  }

  // Returns the write-back that seals all chunks and returns the lease.
  proto::Request WriteAll() {
    const proto::Reply granted = a_->Wait(a_->SendLease(file_, proto::LEASE_WRITE, 0, kChunks));
    lease_ = granted.leases(0).number();
    proto::Request request;
    proto::InodeCommit* commit = request.mutable_write_back()->add_commits();
    for (const proto::ChunkLayout& layout : granted.layout().chunks()) {
      h_.Write(layout, 1, kLength);
      commit->MergeFrom(h_.SealCommit(file_, lease_, layout, 1, kLength, proto::LEASE_NONE));
    }
    return request;
  }
  static proto::Request Removal(const std::string& name = "f") {
    proto::Request request;
    request.mutable_unlink()->set_parent(kRoot);
    request.mutable_unlink()->set_name(name);
    return request;
  }
  // Under a write lease of a_.
  proto::Request Truncation(uint64_t chunks) {
    lease_ = a_->Wait(a_->SendLease(file_, proto::LEASE_WRITE)).leases(0).number();
    proto::Request request;
    request.mutable_set_attr()->set_inode(file_);
    request.mutable_set_attr()->set_size(chunks * kChunkBytes);
    return request;
  }
  static proto::Request Wrapped(const proto::SnapshotRequest& call) {
    proto::Request request;
    request.set_snapshot(call.SerializeAsString());
    return request;
  }
  static proto::Request Snapshot(char name) {
    proto::SnapshotRequest call;
    call.set_root(kRoot);
    call.mutable_create()->set_name(std::string(1, name));
    call.mutable_create()->set_guid(std::string(16, name));
    return Wrapped(call);
  }
  void Clone(uint64_t source, uint64_t target) {
    proto::SnapshotRequest call;
    call.mutable_clone()->set_source(source);
    call.mutable_clone()->set_target(target);
    ASSERT_EQ(CodeOf(a_->Call(Wrapped(call))), StatusCode::kOk);
  }

  const MetaReader& meta() { return h_.core().txn(); }
  size_t Slots() { return ChunksOfInode(meta(), InodeId(file_), 0, SIZE_MAX).size(); }
  bool Cutting() { return !FilesWithCuts(meta()).empty(); }
  size_t Tombstones(uint32_t server) {
    return static_cast<size_t>(std::ranges::count_if(
        h_.replicas(server).all(), [](const auto& each) { return each.second.state.tombstone != Epoch(); }));
  }
  // One round at a time, with a check of the metadata after each.
  void RunUntil(const std::function<bool()>& done) {
    for (int round = 0; !done(); ++round) {
      ASSERT_LT(round, 1000);
      ASSERT_TRUE(h_.core().RunOnce(0).ok());
      if (h_.publish_durable) h_.SyncLog();
      const proto::FsckResponse check = *CheckPage(meta(), kRootInode, "", 100'000);
      ASSERT_EQ(check.problems_size(), 0) << check.problems(0).ShortDebugString();
    }
  }
  void FailOver() {
    h_.RestartMaster();
    for (uint32_t server = 1; server <= 3; ++server) h_.StartServer(server);
    for (auto* client : {&a_, &b_}) {
      const auto before = std::exchange(*client, h_.NewClient());
      (*client)->next_number = before->next_number;
      (*client)->Hello(before->session);
    }
  }
  void ExpectChunksLeft(size_t count) {
    h_.Advance(10'000);
    EXPECT_FALSE(Cutting());
    EXPECT_EQ(CountersOf(meta()).chunks, count);
    EXPECT_EQ(h_.replicas(1).all().size(), count);
    EXPECT_EQ(Tombstones(1), 0U);
    EXPECT_EQ(CheckPage(meta(), kRootInode, "", 100'000)->problems_size(), 0);
  }

  uint64_t file_ = 0;
  uint64_t lease_ = 0;
};

TEST_F(LargeFileTest, ADeleteIsCommittedAfterEveryChunksQuorumAndSurvivesAFailover) {
  const uint64_t asked = a_->Enqueue(Removal());
  RunUntil([&] { return a_->HasReply(asked); });
  EXPECT_EQ(Tombstones(1), kChunks);
  EXPECT_FALSE(a_->replies[asked].remove().orphaned());
  ASSERT_GT(Slots(), kChunks / 2);
  FailOver();
  EXPECT_EQ(CodeOf(b_->GetAttr(file_)), StatusCode::kStaleHandle);
  ExpectChunksLeft(0);
}

TEST_F(LargeFileTest, NoCopyWithoutATombstoneJoinsADeletedFile) {
  const ChunkId last = ChunksOfInode(meta(), InodeId(file_), kChunks - 1, 1).at(0).chunk;
  const uint64_t asked = a_->Enqueue(Removal());
  RunUntil([&] { return a_->HasReply(asked); });
  const proto::ChunkRecord record = ChunkRecordOf(meta(), last).value_or(proto::ChunkRecord());
  ASSERT_EQ(record.state(), proto::CHUNK_SEALED);
  for (const auto kind :
       {proto::ChangeFormCmd::COOL, proto::ChangeFormCmd::WARM, proto::ChangeFormCmd::PLACE}) {
    proto::ChangeFormCmd change;
    change.set_kind(kind);
    change.set_chunk(last.value());
    EXPECT_EQ(LogFormChange(h_.core().parts().pipeline, change).message(),
              "chunk " + ToString(last) + " is being deleted");
  }
  ExpectChunksLeft(0);
}

TEST_F(LargeFileTest, ADeleteAndItsWaitersOutlastTheTimeoutWhileServersAnswer) {
  for (uint32_t server = 1; server <= 3; ++server) h_.server(server).mute = true;
  const uint64_t asked = a_->Send(Removal());
  const uint64_t waiting = b_->SendLease(file_, proto::LEASE_READ);
  int seconds = 0;
  for (; !a_->HasReply(asked); seconds += 6) {
    h_.Advance(6000);
    for (uint32_t server = 1; server <= 3; ++server) {
      h_.server(server).AnswerHeld();
      h_.server(server).mute = true;
    }
    h_.Settle();
  }
  EXPECT_GE(seconds, 30);
  EXPECT_EQ(CodeOf(a_->Wait(asked)), StatusCode::kOk);
  EXPECT_EQ(CodeOf(b_->Wait(waiting)), StatusCode::kStaleHandle);
}

TEST_F(LargeFileTest, ADeleteThatLosesItsQuorumMidwayLeavesTheFileWhole) {
  const uint64_t asked = a_->Enqueue(Removal());
  RunUntil([this] { return Tombstones(1) >= kChunks / 2; });
  h_.server(2).mute = h_.server(3).mute = true;
  h_.Advance(11'000);
  EXPECT_EQ(CodeOf(a_->Wait(asked)), StatusCode::kNoQuorum);
  h_.server(2).AnswerHeld();
  h_.server(3).AnswerHeld();
  EXPECT_EQ(CodeOf(a_->Call(WriteAll())), StatusCode::kOk);
  ExpectChunksLeft(kChunks);
}

TEST_F(LargeFileTest, AFailoverBeforeTheCommitLeavesTheFileWhole) {
  a_->Enqueue(Removal());
  RunUntil([this] { return Tombstones(1) >= kChunks / 2; });
  FailOver();
  ExpectChunksLeft(kChunks);
}

TEST_F(LargeFileTest, ASnapshotDuringThePreparationKeepsAllChunksWithoutTombstones) {
  const uint64_t asked = a_->Enqueue(Removal());
  RunUntil([this] { return Tombstones(1) > 0; });
  b_->Send(Snapshot('s'));
  ExpectChunksLeft(kChunks);
  EXPECT_EQ(CodeOf(a_->Wait(asked)), StatusCode::kOk);
}

TEST_F(LargeFileTest, ASnapshotAfterTheCommitKeepsNothing) {
  a_->Enqueue(Removal());
  RunUntil([this] { return Cutting(); });
  b_->Send(Snapshot('s'));
  ExpectChunksLeft(0);
  EXPECT_NE(NewestSnapshot(meta(), 0), 0U);
}

TEST_F(LargeFileTest, ClonesThatAreDeletedTogetherStillGetTheirTombstones) {
  Clone(file_, a_->Create(kRoot, "g", false).entry().attr().inode());
  a_->Enqueue(Removal("f"));
  b_->Send(Removal("g"));
  h_.Advance(1500);
  EXPECT_EQ(Tombstones(1), kChunks);
  ExpectChunksLeft(0);
}

TEST_F(LargeFileTest, ACloneReplacesIt) {
  Clone(h_.SealedFile(*a_, "small", 1000).first, file_);
  EXPECT_EQ(b_->GetAttr(file_).entry().attr().size(), 1000U);
  EXPECT_EQ(Slots(), 1U);
  ExpectChunksLeft(1);
}

TEST_F(LargeFileTest, NobodySeesATruncationHalfDone) {
  const uint64_t asked = a_->Enqueue(Truncation(2));
  RunUntil([this] { return Cutting(); });
  proto::LayoutOp all;
  all.set_inode(file_);
  EXPECT_EQ(Layout(meta(), all)->chunks_size(), 2);
  proto::Request stat;
  stat.mutable_get_attr()->set_inode(file_);
  const uint64_t looked = a_->Enqueue(stat);
  stat.mutable_get_attr()->set_inode(kRoot);
  const uint64_t elsewhere = b_->Enqueue(stat);
  RunUntil([&] { return b_->HasReply(elsewhere); });
  EXPECT_TRUE(Cutting());
  RunUntil([&] { return a_->HasReply(asked); });
  for (const uint64_t number : {asked, looked})
    EXPECT_EQ(a_->Wait(number).entry().attr().blocks_512(), 2 * kLength / 512);
  ExpectChunksLeft(2);
}

TEST_F(LargeFileTest, ATruncationOfOpenChunksSurvivesAFailoverAndTheirSeals) {
  proto::Request seals = WriteAll();
  a_->Enqueue(Truncation(2));
  RunUntil([this] { return Cutting(); });
  proto::LogCommand late;
  late.set_session(a_->session);
  *late.mutable_write_back() = seals.write_back();
  ASSERT_TRUE(h_.core().Apply(late).ok());
  RunUntil([this] { return Slots() < kChunks / 2; });
  FailOver();
  EXPECT_EQ(b_->GetAttr(file_).entry().attr().size(), 2 * kChunkBytes);
  ExpectChunksLeft(2);
}

TEST_F(LargeFileTest, WritingGoesOnWhenTheLastSliceIsOnDisk) {
  const proto::Request truncation = Truncation(0);
  h_.publish_durable = false;
  const uint64_t asked = a_->Send(truncation);
  EXPECT_EQ(Slots(), 0U);
  EXPECT_FALSE(a_->HasReply(asked));
  h_.SyncLog();
  EXPECT_EQ(CodeOf(a_->Wait(asked)), StatusCode::kOk);
  EXPECT_EQ(a_->Wait(a_->SendAnnounce(file_, lease_, 5)).layout().chunks(0).sealed().epoch(), 0U);
}

TEST_F(LargeFileTest, ALowerFeatureLevelStoresNoCut) {
  h_.core().parts().pipeline.Write([](MetaTxn* txn) { SetFeatureLevel(txn, kScaleFeatureLevel - 1); });
  a_->Enqueue(Truncation(0));
  RunUntil([this] { return Cutting() || Slots() < kChunks; });
  EXPECT_EQ(Slots(), 0U);
  EXPECT_FALSE(Cutting());
}

TEST_F(LargeFileTest, ManySealsAreRecordedInSlicesAndLaterRequestsWaitBehindThem) {
  proto::Request seals = WriteAll();
  seals.mutable_write_back()->mutable_commits(0)->set_keep(proto::LEASE_WRITE);
  const uint64_t asked = a_->Enqueue(seals);
  const auto open = [this] { return OpenChunksOf(meta(), InodeId(file_)).size(); };
  RunUntil([&] { return open() < kChunks; });
  EXPECT_GT(open(), kChunks / 2);
  EXPECT_EQ(a_->Wait(a_->SendAnnounce(file_, lease_, kChunks - 1)).layout().chunks(0).base().seq(), 2U);
  EXPECT_EQ(CodeOf(a_->Wait(asked)), StatusCode::kOk);
  EXPECT_EQ(open(), 1U);
}

TEST_F(LargeFileTest, AFullCacheIsReclaimedWithinOneRoundsLimit) {
  std::vector<proto::LeaseClaim> claims(50'000);
  for (size_t i = 0; i < claims.size(); ++i) {
    claims[i].set_inode(file_ + i);
    claims[i].set_mode(proto::LEASE_READ);
    claims[i].set_number(1);
  }
  WriteAll();
  h_.RestartMaster();
  const auto reader = h_.NewClient();
  reader->Hello(b_->session, claims);
  EXPECT_EQ(h_.core().leases().ReadLeases(SessionId(b_->session)).size(), claims.size() - 1);
  ASSERT_EQ(reader->recalls.size(), 1U);
  EXPECT_EQ(reader->recalls[0].inode(), file_) << "it has a writer";
}

TEST_F(LargeFileTest, VersionsMoveTogetherAlthoughOneOfThemFailsAtFirst) {
  // Each chunk gets three forks. Only these are long enough to share blocks.
  for (const char name : {'1', '2', '3'}) {
    b_->Send(Snapshot(name));
    h_.Advance(3000);
    lease_ = a_->Wait(a_->SendLease(file_, proto::LEASE_WRITE)).leases(0).number();
    proto::Request request;
    proto::InodeCommit* commit = request.mutable_write_back()->add_commits();
    for (uint64_t index = 0; index < kChunks; ++index) {
      const proto::ChunkLayout layout = a_->Wait(a_->SendAnnounce(file_, lease_, index)).layout().chunks(0);
      h_.Write(layout, 1, kChunkBytes);
      commit->MergeFrom(h_.SealCommit(file_, lease_, layout, 1, kChunkBytes, proto::LEASE_NONE));
    }
    ASSERT_EQ(CodeOf(a_->Call(request)), StatusCode::kOk);
  }
  h_.on_register = [](uint32_t index, proto::Register* own) {
    own->mutable_disks(0)->set_used_bytes(index <= 3 ? kChunks * kChunkBytes : 0);
  };
  FailOver();
  for (uint32_t server = 4; server <= 6; ++server) h_.StartServer(server);
  h_.Advance(5000);
  proto::RebalanceRequest apply;
  apply.set_action(proto::REBALANCE_APPLY);
  apply.set_threshold_percent(0);
  ASSERT_TRUE(h_.core().rebalancer().Change(apply, 0).ok());
  RunUntil([this] {
    h_.clock().Advance(kNanosPerMilli);
    FakeReplicas& target = h_.replicas(4);
    const auto versions = std::ranges::count(target.all(), kChunkBytes,
                                             [](const auto& each) { return each.second.state.length; });
    target.full = versions % 3 != 0;
    return target.refused_syncs > 0;
  });
  apply.set_action(proto::REBALANCE_PAUSE);  // or a new move might happen to reunite the family
  ASSERT_TRUE(h_.core().rebalancer().Change(apply, 0).ok());
  h_.replicas(4).full = false;
  h_.Advance(60'000);
  std::map<uint64_t, std::set<std::set<uint32_t>>> places;
  for (const ChunkId chunk : AllChunks(meta(), {}, 1000)) {
    const proto::ChunkRecord record = Record(chunk.value());
    places[record.lineage().family()].emplace(record.members().begin(), record.members().end());
  }
  places.erase(0);
  ASSERT_EQ(places.size(), kChunks);
  for (const auto& [family, members] : places) EXPECT_EQ(members.size(), 1U) << family;
}

TEST_F(LargeFileTest, AnAbandonedWalkEnds) {
  bool abandoned = false;
  const AbandonableReader view(h_.core().store().Snapshot(), [&] { return abandoned; });
  EXPECT_EQ(ComputeImpact(view, h_.core().servers(), {ServerId(1)}, 0).chunks(), kChunks);
  abandoned = true;
  EXPECT_EQ(ComputeImpact(view, h_.core().servers(), {ServerId(1)}, 0).chunks(), 0U);
}

TEST_F(LargeFileTest, ASnapshotNeedsAQuorumOnlyForWhatChangedSinceTheLast) {
  const auto ready_after = [this](char name) {
    b_->Send(Snapshot(name));
    h_.Advance(3000);
    return SnapshotsOf(meta(), 0).back().state() == proto::SNAPSHOT_READY;
  };
  ASSERT_TRUE(ready_after('1'));
  h_.server(2).mute = h_.server(3).mute = true;
  EXPECT_TRUE(ready_after('2'));
  h_.SealedFile(*a_, "new");
  EXPECT_FALSE(ready_after('3'));
}

}  // namespace
}  // namespace cairn::master
