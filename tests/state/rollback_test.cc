// The size and the record of a file whose chunks a power cut has rolled back.
#include <gtest/gtest.h>

#include "master/state/chunks/power_cuts.h"
#include "master/state/chunks/rollback_list.h"
#include "master/store/feature_level.h"
#include "tests/state/chunk_fixture.h"

namespace cairn::master {
namespace {

class RollbackTest : public ChunkTest {
 protected:
  RollbackTest() { SetFeatureLevel(&fs_.txn(), kPowerCutFeatureLevel); }

  proto::InodeCommit Written(uint64_t size, proto::LeaseMode keep = proto::LEASE_NONE) {
    proto::InodeCommit commit = CommitOf(keep);
    commit.set_size(size);
    commit.set_preallocated_bytes(0);
    return commit;
  }
  // Seals every open chunk at five mutations and 900 bytes.
  void Close(proto::InodeCommit commit) {
    for (const ChunkId chunk : OpenChunksOf(fs_.txn(), file_))
      AddSeal(&commit, chunk, MakeStamp(Record(chunk).epoch(), 5), 900, {1, 2, 3});
    ASSERT_TRUE(fs_.WriteBack({commit}).ok());
  }
  void Recover(ChunkId chunk, uint64_t length, bool sealed = true) {
    const proto::Stamp base = MakeStamp(Record(chunk).epoch(), 1);
    proto::ActivateConfigurationCmd op = Activation(chunk, Begin(chunk), base, length, sealed);
    op.set_below_seal(true);
    op.set_vanished_writer(Record(chunk).writer_lease() != 0);
    ASSERT_TRUE(Activate(op).ok());
  }
  ChunkId AddChunk(uint64_t index) {
    return ChunkId(fs_.Announce(file_, lease_, index, 1).reply.layout().chunks(0).chunk());
  }
  void CutPower(const std::vector<uint32_t>& servers) {
    const Epoch floor(fs_.Command(SessionId()).new_epoch());
    for (const uint32_t server : servers) SavePowerCut(&fs_.txn(), ServerId(server), {floor});
  }
  void LeaseAgain() {
    proto::LogCommand grant = fs_.Command(kSession);
    grant.mutable_grant_write_lease()->set_inode(file_.value());
    grant.mutable_grant_write_lease()->set_session(kSession.value());
    ASSERT_TRUE(fs_.Apply(grant).ok());
    lease_ = grant.new_epoch();
  }
  uint64_t Size() { return fs_.Attr(file_).size(); }
  uint64_t Listed() {
    EXPECT_EQ(RolledBackFiles(fs_.txn(), kRootInode, {}).files.size(), CountRolledBackFiles(fs_.txn()));
    return CountRolledBackFiles(fs_.txn());
  }

  const uint64_t chunk_bytes_ = fs_.Attr(file_).chunk_bytes();
};

TEST_F(RollbackTest, ALostEndIsCutOffAcrossAHugeHole) {
  const uint64_t far = uint64_t{1} << 30;
  const ChunkId middle = AddChunk(7);
  const ChunkId last = AddChunk(far);
  Close(Written(far * chunk_bytes_ + 900));
  Recover(middle, 0);
  EXPECT_EQ(Size(), far * chunk_bytes_ + 900) << "surviving bytes stay";
  EXPECT_EQ(Listed(), 1U);
  Recover(last, 0);
  EXPECT_EQ(Size(), 900U);
  Recover(chunk_, 300);
  EXPECT_EQ(Size(), 300U);
  EXPECT_EQ(Listed(), 1U);
}

TEST_F(RollbackTest, APreallocatedSizeStays) {
  proto::InodeCommit commit = Written(900);
  commit.set_preallocated_bytes(600);
  Close(commit);
  Recover(chunk_, 300);
  EXPECT_EQ(Size(), 600U);
}

TEST_F(RollbackTest, TheSizeOfAnOlderClientStaysButItsFileIsListed) {
  ASSERT_TRUE(SealAt(5, 900, proto::LEASE_NONE).ok());
  Recover(chunk_, 300);
  EXPECT_EQ(Size(), 900U);
  EXPECT_EQ(Listed(), 1U);
}

TEST_F(RollbackTest, NothingNewIsStoredBelowItsFeatureLevel) {
  SetFeatureLevel(&fs_.txn(), kPowerCutFeatureLevel - 1);
  Close(Written(900));
  Recover(chunk_, 300);
  EXPECT_EQ(InodeRecordOf(fs_.txn(), file_).value_or(proto::InodeRecord()).appended_end(), 0U);
  EXPECT_EQ(Size(), 900U);
  EXPECT_EQ(Listed(), 0U);
}

TEST_F(RollbackTest, AnAcceptedLossKeepsTheSizeAlsoInALaterRollback) {
  const ChunkId last = AddChunk(1);
  Close(Written(chunk_bytes_ + 900));
  proto::LogCommand accept = fs_.Command(SessionId());
  accept.mutable_accept_loss()->set_chunk(last.value());
  accept.mutable_accept_loss()->set_reason("burnt");
  ASSERT_TRUE(fs_.Apply(accept).ok());
  Recover(last, 0);
  EXPECT_EQ(Listed(), 0U);
  Recover(chunk_, 300);
  EXPECT_EQ(Size(), chunk_bytes_ + 900);
}

TEST_F(RollbackTest, ASurvivingWriterCannotBringTheSizeBack) {
  Close(Written(900, proto::LEASE_WRITE));
  Recover(chunk_, 300);
  proto::InodeCommit late = Written(900);
  late.set_rewritten_bytes(900);
  Close(late);
  EXPECT_EQ(Size(), 300U);
  EXPECT_EQ(Listed(), 1U);
}

TEST_F(RollbackTest, ADeadWritersFileIsListedOnlyIfAQuorumLostPower) {
  CutPower({1});
  const ChunkId later = AddChunk(1);
  CutPower({2});
  fs_.CloseSession(kSession);
  Recover(later, 0);
  EXPECT_EQ(Listed(), 0U);
  Recover(chunk_, 300);
  EXPECT_EQ(Listed(), 1U);
}

TEST_F(RollbackTest, AReconfigurationUnderTheWriterDoesNotHideTheCut) {
  ASSERT_TRUE(fs_.WriteBack({Written(900, proto::LEASE_WRITE)}).ok());
  CutPower({1, 2, 3});
  Recover(chunk_, 300, /*sealed=*/false);
  EXPECT_TRUE(QuorumLostPower(fs_.txn(), Record(chunk_))) << "or the search would not recall its writer";
  fs_.CloseSession(kSession);
  Recover(chunk_, 300);
  EXPECT_EQ(Size(), 300U);
  EXPECT_EQ(Listed(), 1U);
}

TEST_F(RollbackTest, OnlyAWholeRewriteTakesItOffTheList) {
  Close(Written(900));
  Recover(chunk_, 300);
  for (const uint64_t rewritten : {899, 900}) {
    LeaseAgain();
    proto::InodeCommit commit = Written(rewritten);
    commit.set_rewritten_bytes(rewritten);
    Close(commit);
    EXPECT_EQ(Listed(), rewritten < 900 ? 1U : 0U);
  }
}

TEST_F(RollbackTest, ItIsFoundUnderEachNameAndGoesWithTheLast) {
  Close(Written(900));
  Recover(chunk_, 300);
  const InodeId other = FileSystem::InodeOf(fs_.Mkdir(kRootInode, "other"));
  EXPECT_TRUE(RolledBackFiles(fs_.txn(), other, {}).files.empty());
  ASSERT_TRUE(fs_.Link(file_, other, "g").ok());
  EXPECT_EQ(RolledBackFiles(fs_.txn(), other, {}).files.size(), 1U);
  ASSERT_TRUE(fs_.Unlink(kRootInode, "f").ok());
  EXPECT_EQ(Listed(), 1U);
  ASSERT_TRUE(fs_.Unlink(other, "g").ok());
  EXPECT_EQ(Listed(), 0U);
}

}  // namespace
}  // namespace cairn::master
