// Configurations that follow one whose servers were removed, or whose policy is not in force any more.
#include <algorithm>

#include "tests/master/core_admin_fixture.h"

namespace cairn::master {
namespace {

class NextMembersTest : public CoreAdminTest {
 protected:
  void SetPolicy(FakeClient& client, uint32_t replicas, uint32_t write_quorum) {
    proto::Request set;
    set.mutable_set_policy()->set_inode(kRootInode.value());
    *set.mutable_set_policy()->mutable_policy() = DefaultPolicy();
    set.mutable_set_policy()->mutable_policy()->set_replicas(replicas);
    set.mutable_set_policy()->mutable_policy()->set_write_quorum(write_quorum);
    ASSERT_EQ(client.Call(set).status().code(), 0u);
  }
  // Begun and written on all members, and not sealed.
  proto::ChunkLayout OpenFile(FakeClient& client, const std::string& name = "f") {
    const proto::Reply created = client.Create(kRootInode.value(), name);
    EXPECT_EQ(created.entry().layout_size(), 1) << created.status().message();
    inode_ = created.entry().attr().inode();
    h_.Write(created.entry().layout(0), 3, 3000);
    return created.entry().layout(0);
  }
  proto::ChunkRecord Record(uint64_t chunk) { return ChunkRecordOf(h_.core().txn(), ChunkId(chunk)).value_or(proto::ChunkRecord()); }

  uint64_t inode_ = 0;
};

// It would never come, and W is N: the file was shut for ever.
TEST_F(NextMembersTest, AnotherServerTakesThePlaceOfARemovedOneInARecovery) {
  StartServers(4);
  for (const bool removed_first : {true, false}) {
    SCOPED_TRACE(removed_first);
    auto client = h_.NewClient();
    client->Hello();
    SetPolicy(*client, 2, 2);
    const proto::ChunkLayout layout = OpenFile(*client, removed_first ? "f" : "g");
    ASSERT_EQ(layout.members_size(), 2);
    h_.StopServer(h_.IndexOf(layout.members(0)));
    if (removed_first) {
      ASSERT_TRUE(Change(proto::SERVER_REMOVE, layout.members(0)).ok());
    }
    client->Disconnect();
    AdvanceSeconds(30);
    if (!removed_first) {
      EXPECT_EQ(Record(layout.chunk()).state(), proto::CHUNK_SEALED) << "no operator is needed";
      ASSERT_TRUE(Change(proto::SERVER_REMOVE, layout.members(0)).ok());
      AdvanceSeconds(5);
    }
    const proto::ChunkRecord record = Record(layout.chunk());
    EXPECT_EQ(record.state(), proto::CHUNK_SEALED);
    EXPECT_EQ(record.sealed().seq(), 3u);
    EXPECT_EQ(record.carriers_size(), 2);
    EXPECT_EQ(record.write_quorum(), 2u);
    EXPECT_EQ(std::count(record.members().begin(), record.members().end(), layout.members(0)), 0);
  }
}

// A move that was never activated leaves its targets with the sealed bytes under a newer epoch, and they refuse copies of the seal.
class AbandonedMoveTest : public NextMembersTest, public ::testing::WithParamInterface<uint32_t> {};

TEST_P(AbandonedMoveTest, ItsTargetsDoNotBlockTheRepairOfTheLastReplica) {
  const uint32_t replicas = GetParam();
  StartServers(replicas);
  auto client = h_.NewClient();
  client->Hello();
  SetPolicy(*client, replicas, replicas);
  const ChunkId chunk(h_.SealedFile(*client, "f").second.chunk());
  const Epoch begun = h_.core().ids().NextEpoch();
  for (uint32_t lost = 1; lost < replicas; ++lost) {
    h_.StartServer(replicas + lost);
    auto& copy = h_.replicas(replicas + lost).all()[chunk] = *h_.replicas(lost).Find(chunk);
    copy.state.accepted.epoch = copy.state.promised = begun;
  }
  for (uint32_t lost = 1; lost < replicas; ++lost) h_.StopServer(lost);
  AdvanceSeconds(90);
  const proto::ChunkRecord record = Record(chunk.value());
  EXPECT_EQ(record.carriers_size(), static_cast<int>(replicas));
  for (const uint32_t server : record.carriers()) EXPECT_GE(server, replicas);
}

INSTANTIATE_TEST_SUITE_P(Replicas, AbandonedMoveTest, ::testing::Values(2, 3, 5));

TEST_F(NextMembersTest, ARecoveryGoesOnWhenThereIsAServerToTakeThePlace) {
  StartServers(2);
  auto client = h_.NewClient();
  client->Hello();
  SetPolicy(*client, 2, 2);
  const proto::ChunkLayout layout = OpenFile(*client);
  h_.StopServer(1);
  ASSERT_TRUE(Change(proto::SERVER_REMOVE, 1).ok());
  client->Disconnect();
  AdvanceSeconds(30);
  EXPECT_EQ(Record(layout.chunk()).state(), proto::CHUNK_OPEN) << "one copy is not what the policy promises";
  h_.StartServer(3);
  AdvanceSeconds(5);
  EXPECT_EQ(Record(layout.chunk()).state(), proto::CHUNK_SEALED);
  EXPECT_EQ(MembersOf(layout.chunk()), (std::vector<uint32_t>{2, 3}));
}

TEST_F(NextMembersTest, ARecoveryAsksForTheWriteQuorumThatIsInForce) {
  StartServers(3);
  auto client = h_.NewClient();
  client->Hello();
  SetPolicy(*client, 3, 3);
  const proto::ChunkLayout layout = OpenFile(*client);
  h_.StopServer(3);
  auto other = h_.NewClient();
  other->Hello();
  SetPolicy(*other, 3, 2);
  client->Disconnect();
  AdvanceSeconds(30);
  EXPECT_EQ(Record(layout.chunk()).state(), proto::CHUNK_SEALED);
  EXPECT_EQ(Record(layout.chunk()).write_quorum(), 2u);
}

// Which is what an administrator does about a recovery that waits for the third of three.
TEST_F(NextMembersTest, ARecoveryThatWaitsGoesOnWhenTheWriteQuorumIsLowered) {
  StartServers(3);
  auto client = h_.NewClient();
  client->Hello();
  SetPolicy(*client, 3, 3);
  const proto::ChunkLayout layout = OpenFile(*client);
  h_.StopServer(3);
  client->Disconnect();
  AdvanceSeconds(30);
  ASSERT_EQ(Record(layout.chunk()).state(), proto::CHUNK_OPEN);
  auto other = h_.NewClient();
  other->Hello();
  SetPolicy(*other, 3, 2);
  AdvanceSeconds(5);
  EXPECT_EQ(Record(layout.chunk()).state(), proto::CHUNK_SEALED);
  EXPECT_EQ(Record(layout.chunk()).sealed().seq(), 3u);
}

TEST_F(NextMembersTest, AWriterGoesOnWithTheWriteQuorumThatIsInForce) {
  StartServers(3);
  auto client = h_.NewClient();
  client->Hello();
  SetPolicy(*client, 3, 3);
  const proto::ChunkLayout layout = OpenFile(*client);
  h_.StopServer(3);
  SetPolicy(*client, 3, 2);
  proto::Request trouble;
  trouble.mutable_chunk_trouble()->set_inode(inode_);
  trouble.mutable_chunk_trouble()->set_chunk(layout.chunk());
  trouble.mutable_chunk_trouble()->set_epoch(layout.epoch());
  trouble.mutable_chunk_trouble()->set_need_replacement(true);
  const uint64_t number = client->Send(trouble);
  AdvanceSeconds(1);
  ASSERT_TRUE(client->HasReply(number));
  const proto::Reply reply = client->Wait(number);
  ASSERT_EQ(reply.layout().chunks_size(), 1) << reply.status().message();
  EXPECT_EQ(reply.layout().chunks(0).write_quorum(), 2u);
  EXPECT_EQ(reply.layout().chunks(0).base().seq(), 3u);
}

// The file was made, and nothing of it was written. With W = N one silent member made it undeletable.
TEST_F(NextMembersTest, AFileThatWasNeverWrittenIsDeletedWithoutAllItsMembers) {
  StartServers(2);
  auto client = h_.NewClient();
  client->Hello();
  SetPolicy(*client, 2, 2);
  ASSERT_EQ(client->Create(kRootInode.value(), "f").entry().layout_size(), 1);
  h_.server(1).mute = true;
  const uint64_t unlink = client->SendUnlink(kRootInode.value(), "f");
  h_.Advance(500);
  ASSERT_TRUE(client->HasReply(unlink));
  EXPECT_EQ(client->Wait(unlink).status().code(), 0u);
  // What was written may be there where nobody answers.
  (void)OpenFile(*client, "g");
  const uint64_t refused = client->SendUnlink(kRootInode.value(), "g");
  AdvanceSeconds(11);
  EXPECT_EQ(client->Wait(refused).status().code(), static_cast<uint32_t>(StatusCode::kNoQuorum));
}

// Copies that no configuration has a place for.
using LeftOverTest = NextMembersTest;

TEST_F(LeftOverTest, AMemberThatItsWriterReplacedKeepsNoCopy) {
  StartServers(4);
  auto client = h_.NewClient();
  client->Hello();
  const proto::ChunkLayout layout = OpenFile(*client);
  const uint32_t out = layout.members(0);
  proto::Request trouble;
  trouble.mutable_chunk_trouble()->set_inode(inode_);
  trouble.mutable_chunk_trouble()->set_chunk(layout.chunk());
  trouble.mutable_chunk_trouble()->set_epoch(layout.epoch());
  trouble.mutable_chunk_trouble()->set_need_replacement(true);
  trouble.mutable_chunk_trouble()->add_members()->set_server(out);
  *trouble.mutable_chunk_trouble()->mutable_members(0)->mutable_status() = ToProto(Status(StatusCode::kTimeout, "no answer"));
  ASSERT_EQ(client->Call(trouble).status().code(), 0u);
  client->Disconnect();  // recovered, and whole
  AdvanceSeconds(40);
  ASSERT_EQ(Record(layout.chunk()).carriers_size(), 3);
  const auto members = MembersOf(layout.chunk());
  ASSERT_EQ(std::count(members.begin(), members.end(), out), 0);
  EXPECT_EQ(h_.replicas(h_.IndexOf(out)).Find(ChunkId(layout.chunk())), nullptr);
}

TEST_F(LeftOverTest, ACopyForAConfigurationThatFailedIsErased) {
  StartServers(4);
  auto client = h_.NewClient();
  client->Hello();
  const proto::ChunkLayout layout = h_.SealedFile(*client, "f").second;
  const ChunkId chunk(layout.chunk());
  uint32_t spare = 1;
  while (h_.replicas(spare).Find(chunk) != nullptr) ++spare;
  const uint32_t away = h_.IndexOf(layout.members(0));
  h_.StopServer(away);
  // The copy is there when the members that have to agree do not answer any more.
  for (int i = 0; i < 600 && h_.replicas(spare).syncs == 0; ++i) {
    h_.Advance(100);
    if (i == 290) {
      for (int member : {1, 2}) h_.server(h_.IndexOf(layout.members(member))).mute = true;
    }
  }
  ASSERT_EQ(h_.replicas(spare).syncs, 1u);
  AdvanceSeconds(15);
  for (int member : {1, 2}) h_.server(h_.IndexOf(layout.members(member))).AnswerHeld();
  h_.StartServer(away);
  AdvanceSeconds(60);
  EXPECT_EQ(Record(chunk.value()).carriers_size(), 3);
  const auto members = MembersOf(chunk.value());
  size_t copies = 0;
  for (uint32_t i = 1; i <= 4; ++i) copies += h_.replicas(i).Find(chunk) != nullptr;
  EXPECT_EQ(copies, 3u);
}

// Found by the simulator (--focus 10 --seed 1332 of the first version with files of several chunks). With W = N one answer says that nothing
// was confirmed, and the chunk is dropped; what a silent member has of it was asked for by nobody.
TEST_F(LeftOverTest, WhoWasSilentWhenAChunkWasDroppedKeepsNoBytes) {
  StartServers(3);
  auto client = h_.NewClient();
  client->Hello();
  SetPolicy(*client, 3, 3);
  const proto::ChunkLayout layout = client->Create(kRootInode.value(), "f").entry().layout(0);
  const uint32_t silent = h_.IndexOf(layout.members(0));
  h_.Write(layout, 4, 9000, {layout.members(0)});
  h_.server(silent).mute = true;
  client->Disconnect();
  AdvanceSeconds(15);
  ASSERT_FALSE(ChunkRecordOf(h_.core().txn(), ChunkId(layout.chunk())));
  h_.server(silent).AnswerHeld();
  AdvanceSeconds(30);
  EXPECT_EQ(h_.replicas(silent).Find(ChunkId(layout.chunk())), nullptr);
  EXPECT_TRUE(h_.replicas(h_.IndexOf(layout.members(1))).Find(ChunkId(layout.chunk()))) << "its promise keeps out what the writer may still send";
}

// Two servers were up when it was made, so a lower N changed nothing in its configuration.
TEST_F(LeftOverTest, ALowerNIsWhatCountsForAChunkThatNeverHadMore) {
  StartServers(2);
  auto client = h_.NewClient();
  client->Hello();
  const proto::ChunkLayout layout = h_.SealedFile(*client, "f").second;
  ASSERT_EQ(Record(layout.chunk()).replicas(), 3u);
  SetPolicy(*client, 2, 2);
  AdvanceSeconds(5);
  h_.StartServer(3);
  h_.StopServer(3);
  h_.replicas(3).all()[ChunkId(layout.chunk())] = *h_.replicas(1).Find(ChunkId(layout.chunk()));
  h_.StartServer(3);
  AdvanceSeconds(10);
  EXPECT_EQ(h_.replicas(3).Find(ChunkId(layout.chunk())), nullptr);
}

TEST_F(LeftOverTest, ADeletedFilesSurplusCopyGoesToo) {
  StartServers(4);
  auto client = h_.NewClient();
  client->Hello();
  const proto::ChunkLayout layout = h_.SealedFile(*client, "f").second;
  const ChunkId chunk(layout.chunk());
  uint32_t spare = 1;
  while (h_.replicas(spare).Find(chunk) != nullptr) ++spare;
  h_.StopServer(spare);
  h_.replicas(spare).all()[chunk] = *h_.replicas(h_.IndexOf(layout.members(0))).Find(chunk);
  const uint32_t away = h_.IndexOf(layout.members(2));
  h_.StopServer(away);  // so that the record stays for a while
  ASSERT_EQ(client->Unlink(kRootInode.value(), "f").status().code(), 0u);
  h_.StartServer(spare);
  AdvanceSeconds(5);
  h_.StartServer(away);
  AdvanceSeconds(60);
  for (uint32_t i = 1; i <= 4; ++i) EXPECT_EQ(h_.replicas(i).Find(chunk), nullptr) << i;
}

}  // namespace
}  // namespace cairn::master
