// What a chunkserver has to list when its replicas are compared by digests, and what goes on meanwhile.
#include "master/repair/range_comparison.h"

#include <gtest/gtest.h>

#include "common/metrics/metrics.h"
#include "common/replication/range_digest.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

// Three servers with three ranges each. Server 1 is stopped.
class RangeComparisonTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kRange = RangeComparison::kRangeChunks;
  static constexpr size_t kMiddle = kRange + 7;
  static constexpr ServerId kServer{1};
  struct Counts {
    uint64_t matching = 0;
    uint64_t differing = 0;
    uint64_t listed = 0;
    bool operator==(const Counts&) const = default;
  };

  CoreOptions Options() {
    CoreOptions options = Harness::DefaultOptions();
    options.metrics = &registry_;
    return options;
  }
  void SetUp() override {
    for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
    client_ = h_.NewClient();
    client_->Hello();
    AddFiles(kMiddle);
    unused_ = h_.core().ids().NextChunk();
    AddFiles(kRange);
    chunk_ = chunks_[kMiddle];
    h_.StopServer(1);
    h_.servers_use_digests = true;
  }
  void AddFiles(size_t count) {
    for (size_t i = 0; i < count; ++i)
      chunks_.emplace_back(h_.SealedFile(*client_, std::to_string(chunks_.size())).second.chunk());
  }
  Counts Counted() {
    const auto ranges = [this](const char* result) {
      return registry_.GetCounter("cairn_master_replica_ranges_total", "", {{"result", result}}).Value();
    };
    return {ranges("matching"), ranges("differing"),
            registry_.GetCounter("cairn_master_replicas_listed_total", "").Value()};
  }
  Counts Compare() {
    h_.StartServer(1);
    return Finish();
  }
  void StartHeld() {
    h_.replicas(1).holds_ranges = true;
    h_.StartServer(1);
  }
  void AnswerOneRangeLate(uint32_t server) {
    h_.Advance(1'000);
    h_.server(server).AnswerHeld();
    h_.Advance(400);
  }
  Counts Finish() {
    h_.replicas(1).holds_ranges = false;
    h_.server(1).AnswerHeld();
    h_.Advance(10'000);
    EXPECT_TRUE(h_.core().audit().Audited(kServer));
    return Counted();
  }
  FakeReplicas::Replica& Replica() { return h_.replicas(1).all().at(chunk_); }
  proto::ChunkRecord Record(ChunkId chunk) {
    return ChunkRecordOf(h_.core().txn(), chunk).value_or(proto::ChunkRecord());
  }

  metrics::Registry registry_;
  Harness h_{Options()};
  std::shared_ptr<FakeClient> client_;
  std::vector<ChunkId> chunks_;
  ChunkId chunk_;   // in the second range
  ChunkId unused_;  // likewise
};

TEST_F(RangeComparisonTest, NothingIsListedOrAskedWhenAllIsEqual) {
  h_.RestartMaster();
  h_.StartServer(2);
  h_.StartServer(3);
  Replica().state.promised = h_.core().ids().NextEpoch();  // as after an epoch floor
  EXPECT_EQ(Compare(), (Counts{9, 0, 0}));
  EXPECT_EQ(h_.server(1).commands.size(), 3U);
}

TEST_F(RangeComparisonTest, AMissingReplicaListsOneRange) {
  h_.replicas(1).all().erase(chunk_);
  EXPECT_EQ(Compare(), (Counts{2, 1, kRange - 1}));
  EXPECT_TRUE(h_.replicas(1).Find(chunk_));
}

TEST_F(RangeComparisonTest, AStaleReplicaListsOneRange) {
  --Replica().state.accepted.seq;
  EXPECT_EQ(Compare(), (Counts{2, 1, kRange}));
  EXPECT_EQ(Replica().state.accepted, FromProto(Record(chunk_).sealed()));
}

TEST_F(RangeComparisonTest, ANewerReplicaListsOneRange) {
  const Epoch newer = h_.core().ids().NextEpoch();
  Replica().state.promised = Replica().state.accepted.epoch = newer;
  EXPECT_EQ(Compare(), (Counts{2, 1, kRange}));
  EXPECT_GT(Record(chunk_).epoch(), newer.value());
}

TEST_F(RangeComparisonTest, ACorruptReplicaListsOneRange) {
  Replica().corrupt = true;
  EXPECT_EQ(Compare(), (Counts{2, 1, kRange}));
  EXPECT_FALSE(Replica().corrupt);
}

TEST_F(RangeComparisonTest, ATombstoneListsOneRange) {
  Replica().state.promised = Replica().state.tombstone = h_.core().ids().NextEpoch();
  EXPECT_EQ(Compare(), (Counts{2, 1, kRange}));
  EXPECT_FALSE(Replica().state.tombstone);
}

TEST_F(RangeComparisonTest, AnUnknownReplicaListsOneRange) {
  h_.replicas(1).all()[unused_] = Replica();
  EXPECT_EQ(Compare(), (Counts{2, 1, kRange + 1}));
  EXPECT_EQ(h_.replicas(1).quarantined, std::vector{unused_});
}

TEST_F(RangeComparisonTest, OpenAndDeletedChunksAreListedWithoutTheirRanges) {
  ASSERT_EQ(CodeOf(client_->Unlink(kRoot, "0")), StatusCode::kOk);
  ASSERT_EQ(CodeOf(client_->Unlink(kRoot, "1")), StatusCode::kOk);
  h_.replicas(1).all().erase(chunks_[1]);
  h_.Advance(5'000);
  client_->answer_recalls = false;
  client_->Wait(client_->SendLease(Record(chunk_).inode(), proto::LEASE_WRITE, 0, 1));
  ASSERT_EQ(Record(chunk_).state(), proto::CHUNK_OPEN);
  EXPECT_EQ(Compare(), (Counts{3, 0, 2}));
  EXPECT_FALSE(h_.replicas(1).Find(chunks_[0]));
  EXPECT_FALSE(ChunkRecordOf(h_.core().txn(), chunks_[1]));
}

TEST_F(RangeComparisonTest, AListingThatWasCutShortIsContinued) {
  constexpr uint64_t kStrays = 5 * kRange;
  FakeReplicas::Replica stray = Replica();
  stray.state.tombstone = stray.state.promised;
  for (uint64_t i = 0; i < kStrays; ++i) h_.replicas(1).all()[h_.core().ids().NextChunk()] = stray;
  EXPECT_EQ(Compare(), (Counts{2, 3, kStrays + chunks_.size() % kRange}));
  EXPECT_EQ(h_.replicas(1).all().size(), chunks_.size());
}

TEST_F(RangeComparisonTest, ChangesWhileARangeIsInFlightCauseNoRepair) {
  StartHeld();
  ASSERT_EQ(CodeOf(client_->Unlink(kRoot, "0")), StatusCode::kOk);
  const uint64_t inode = Record(chunks_[1]).inode();
  const proto::Reply opened = client_->Wait(client_->SendLease(inode, proto::LEASE_WRITE, 0, 1));
  ASSERT_EQ(opened.layout().chunks_size(), 1);
  const proto::ChunkLayout& layout = opened.layout().chunks(0);
  h_.Write(layout, 2, 2000);
  proto::Request seal;
  *seal.mutable_write_back()->add_commits() =
      h_.SealCommit(inode, opened.leases(0).number(), layout, 2, 2000, proto::LEASE_NONE);
  ASSERT_EQ(CodeOf(client_->Call(seal)), StatusCode::kOk);

  EXPECT_EQ(Finish(), (Counts{2, 1, kRange}));
  EXPECT_TRUE(h_.copied.empty());
  EXPECT_EQ(h_.replicas(1).erased, std::vector{chunks_[0]});
  EXPECT_EQ(Record(chunks_[1]).epoch(), layout.epoch());
}

TEST_F(RangeComparisonTest, NewFilesDoNotProlongIt) {
  StartHeld();
  AddFiles(4 * kRange);
  EXPECT_EQ(Finish(), (Counts{4, 0, 0}));
}

TEST_F(RangeComparisonTest, ANewRegistrationStartsOver) {
  StartHeld();
  AnswerOneRangeLate(1);
  h_.StopServer(1);
  h_.replicas(1).all().erase(chunks_[0]);
  EXPECT_EQ(Compare(), (Counts{3, 1, kRange - 1}));
  EXPECT_TRUE(h_.replicas(1).Find(chunks_[0]));
}

TEST_F(RangeComparisonTest, ARefusedRangeIsAskedAgainAndItsServerStaysInUse) {
  h_.replicas(1).refuse_lists = Status(StatusCode::kUnavailable, "a disk is hung");
  Replica().corrupt = true;
  h_.StartServer(1);
  h_.Advance(5'000);
  EXPECT_FALSE(h_.core().audit().Audited(kServer));
  EXPECT_EQ(h_.core().repair().counters().below_policy, 0U);
  h_.replicas(1).refuse_lists.reset();
  EXPECT_EQ(Finish(), (Counts{2, 1, kRange}));
}

TEST_F(RangeComparisonTest, RepairDoesNotWaitForTheEnd) {
  h_.replicas(1).all().erase(chunks_[0]);
  client_->Goodbye();
  h_.Settle();
  h_.RestartMaster();
  h_.StartServer(2);
  h_.StartServer(3);
  StartHeld();
  AnswerOneRangeLate(1);
  h_.Advance(1'000);
  EXPECT_TRUE(h_.replicas(1).Find(chunks_[0]));
  EXPECT_EQ(h_.core().repair().counters().below_policy, 0U);
  EXPECT_TRUE(h_.core().parts().health.awaiting_scan()) << "status must not call it healthy yet";
  Finish();
  EXPECT_FALSE(h_.core().parts().health.awaiting_scan());
}

TEST_F(RangeComparisonTest, ASurplusCopyStaysUntilTheMembersAreCompared) {
  StartHeld();
  AnswerOneRangeLate(1);
  h_.StartServer(4);
  h_.replicas(4).all()[chunk_] = Replica();
  h_.core().audit().LookForSurplus(chunk_, ServerId(4));
  h_.Advance(3'000);
  EXPECT_TRUE(h_.replicas(4).Find(chunk_));
  Finish();
  EXPECT_FALSE(h_.replicas(4).Find(chunk_));
}

TEST_F(RangeComparisonTest, TheLastCopyIsFoundOnAServerThatIsNotComparedYet) {
  h_.StartServer(4);
  h_.StopServer(4);
  h_.replicas(4).all()[chunk_] = Replica();
  h_.replicas(4).holds_ranges = true;
  h_.StartServer(4);
  const uint64_t seq = Replica().state.accepted.seq;
  for (uint32_t i = 1; i <= 3; ++i) h_.replicas(i).all().erase(chunk_);
  h_.core().audit().Query(chunk_, ServerId(2));
  h_.core().audit().Query(chunk_, ServerId(3));
  Compare();
  h_.Advance(20'000);
  EXPECT_EQ(Record(chunk_).state(), proto::CHUNK_SEALED);
  EXPECT_EQ(Record(chunk_).sealed().seq(), seq);
  EXPECT_GE(h_.copied.size(), 2U);
}

// Both sides of a mixed cluster must compute the same bytes.
TEST(RangeDigest, HasTheDocumentedFormat) {
  const std::vector<replication::ReplicaInfo> replicas{
      {.chunk = ChunkId(1), .accepted = {Epoch(2), 3}, .tombstone = Epoch(9)},
      {.chunk = ChunkId(4), .accepted = {Epoch(5), 6}, .corrupt = true}};
  EXPECT_EQ(replication::RangeDigest(replicas),
            std::string("\xd2\xb6\x15\x82\xff\xfd\x3a\x58\x76\xb2\x07\x2f\xd3\xc4\x6f\x90"
                        "\xbc\x44\xdd\x3d\x8f\xcf\xd6\x89\x2f\x6d\x0d\x21\x9d\x87\xfd\x27",
                        32));
}

using TermStartTest = CoreFixture;

TEST_F(TermStartTest, UnfinishedDeletesAreTakenUpAfterTheStart) {
  constexpr size_t kOrphans = 600;
  a_->still_open = true;
  for (size_t i = 0; i < kOrphans; ++i) {
    const uint64_t inode = h_.SealedFile(*a_, "open").first;
    a_->GetAttr(inode, /*want_lease=*/true);
    ASSERT_EQ(CodeOf(b_->Unlink(kRoot, "open")), StatusCode::kOk);
  }
  h_.SealedFile(*b_, "closed");
  ASSERT_EQ(CodeOf(b_->Unlink(kRoot, "closed")), StatusCode::kOk);
  for (uint32_t i = 1; i <= 3; ++i) h_.StopServer(i);
  a_->Goodbye();
  h_.Settle();
  ASSERT_EQ(Orphans(h_.core().txn(), {}, SIZE_MAX).size(), kOrphans);

  h_.RestartMaster();
  EXPECT_LT(h_.core().parts().reclaims.size(), kOrphans / 2);
  EXPECT_EQ(h_.core().erasure().queued(), 0U);
  for (uint32_t i = 1; i <= 3; ++i) h_.StartServer(i);
  h_.Advance(30'000);
  EXPECT_TRUE(AllChunks(h_.core().txn(), {}, 1).empty());
}

}  // namespace
}  // namespace cairn::master
