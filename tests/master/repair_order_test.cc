// What the repair loop looks at, in which order, and what it leaves alone.
#include <gtest/gtest.h>

#include <algorithm>

#include "master/chunks/altered_chunks.h"
#include "master/servers/cold_placement.h"
#include "master/state/chunk_ops.h"
#include "master/state/context.h"
#include "master/state/records.h"
#include "master/state/snapshots/snapshots.h"
#include "tests/master/fakes.h"

namespace cairn::master {
namespace {

class RepairOrderTest : public testing::Test {
 protected:
  static constexpr uint64_t kCopyBytes = 64 << 20;

  void Start(uint32_t servers = 6) {
    h_.RestartMaster();
    for (uint32_t i = 1; i <= servers; ++i) h_.StartServer(i);
    client_ = h_.NewClient();
    client_->Hello();
    h_.Advance(1000);
  }
  Components& parts() { return h_.core().parts(); }
  proto::Reply Call(const proto::Request& request) {
    proto::Reply reply = client_->Call(request);
    EXPECT_EQ(reply.status().message(), "");
    return reply;
  }
  uint64_t Mkdir(const std::string& name, uint64_t parent = 1) {
    proto::Request request;
    request.mutable_mkdir()->set_parent(parent);
    request.mutable_mkdir()->set_name(name);
    return Call(request).entry().attr().inode();
  }
  void SetPolicy(uint64_t directory, uint32_t replicas, uint64_t trash_seconds = 0) {
    proto::Request request;
    request.mutable_set_policy()->set_inode(directory);
    request.mutable_set_policy()->mutable_policy()->set_replicas(replicas);
    request.mutable_set_policy()->mutable_policy()->set_trash_seconds(trash_seconds);
    Call(request);
  }
  void Rename(uint64_t from, const std::string& name, uint64_t to) {
    proto::Request request;
    request.mutable_rename()->set_parent(from);
    request.mutable_rename()->set_name(name);
    request.mutable_rename()->set_new_parent(to);
    request.mutable_rename()->set_new_name(name);
    Call(request);
  }
  // Written straight into the metadata, on exactly these servers.
  std::set<ChunkId> File(const std::string& name, uint64_t count, const std::vector<uint32_t>& members,
                         uint64_t directory = 1) {
    const InodeId inode(client_->Create(directory, name, false).entry().attr().inode());
    std::set<ChunkId> chunks;
    for (uint64_t index = 0; index < count; ++index) chunks.insert(AddChunk(inode, index, members));
    EXPECT_TRUE(parts().pipeline.Commit().ok());
    return chunks;
  }
  ChunkId AddChunk(InodeId inode, uint64_t index, const std::vector<uint32_t>& members) {
    parts().id_reserver.EnsureIds();
    const ChunkId chunk = parts().ids.NextChunk();
    const Stamp stamp{parts().ids.NextEpoch(), 1};
    proto::ChunkRecord record;
    record.set_inode(inode.value());
    record.set_index(index);
    record.set_state(proto::CHUNK_SEALED);
    record.set_replicas(members.size());
    record.set_write_quorum(members.size() / 2 + 1);
    record.set_epoch(stamp.epoch.value());
    record.set_length(kCopyBytes);
    *record.mutable_sealed() = *record.mutable_durable() = ToProto(stamp);
    for (const uint32_t member : members) {
      record.add_members(member);
      record.add_carriers(member);
      EXPECT_TRUE(h_.replicas(member).Mutate(chunk, stamp.epoch, 1, Stamp{}, kCopyBytes).ok());
      EXPECT_TRUE(h_.replicas(member).Seal(chunk, stamp).ok());
    }
    parts().pipeline.Write([&](MetaTxn* txn) {
      const proto::LogCommand command;
      ApplyResult result;
      Context c(command, txn, &result, /*preview=*/false);
      UpdateChunk(c, chunk, nullptr, record);
      txn->Put(Family::kInodeChunks, keys::InodeChunk(inode, index), keys::Chunk(chunk));
      c.ChangeCounters(0, +1, 0, 0);
      proto::InodeRecord file = *LoadInode(*txn, inode);
      file.set_size(file.size() + kCopyBytes);
      file.set_allocated_bytes(file.size());
      SaveInode(txn, inode, file);
    });
    return chunk;
  }
  // A scan of server 1 takes more than a second for these.
  void OlderChunks() { File("older", 15'000, {1, 3, 4}); }
  size_t Copied(const std::set<ChunkId>& chunks) {
    return std::ranges::count_if(chunks, [&](ChunkId chunk) {
      return std::ranges::count(h_.copied, chunk, &std::pair<uint32_t, ChunkId>::second) > 0;
    });
  }
  uint64_t KeysDuring(int64_t ms) {
    const uint64_t before = parts().pipeline.keys_touched();
    h_.Advance(ms);
    return parts().pipeline.keys_touched() - before;
  }
  proto::LossesResponse Losses() {
    proto::LossesResponse all;
    proto::LossesRequest request;
    do {
      proto::LossesResponse page = parts().loss_admin.AnswerLosses(request);
      EXPECT_EQ(page.status().message(), "");
      request.set_after(page.next());
      page.set_chunks_checked(page.chunks_checked() + all.chunks_checked());
      all.MergeFrom(page);
    } while (request.after() != 0);
    return all;
  }
  void LoseDisk(uint32_t server, const std::set<ChunkId>& chunks) {
    for (const ChunkId chunk : chunks) h_.replicas(server).all().erase(chunk);
    parts().servers.Find(ServerId(server))->disks.emplace_back().set_failed(true);
    parts().audit.OnDiskFailed(ServerId(server));
  }
  // Beyond what the trash needs.
  void LeaveRoom(uint32_t id, uint64_t copies) {
    ServerInfo& server = *parts().servers.Find(ServerId(id));
    server.disks[0].set_free_bytes(server.disks[0].reserve_bytes() + TrashMarginBytes(server) +
                                   copies * kCopyBytes);
  }

  Harness h_;
  std::shared_ptr<FakeClient> client_;
};

TEST_F(RepairOrderTest, LastCopiesOfTwoLostServersDoNotWaitForTheScan) {
  Start();
  OlderChunks();
  File("others", 15'000, {2, 3, 4});
  const auto last = File("last", 3, {1, 2, 3});
  h_.StopServer(1);
  h_.StopServer(2);
  h_.Advance(1000);
  EXPECT_EQ(Copied(last), 3U);
}

TEST_F(RepairOrderTest, NorDoThoseOfServersThatANewLeaderNeverMet) {
  Start();
  OlderChunks();
  File("others", 15'000, {2, 3, 4});
  const auto last = File("last", 3, {1, 2, 3});
  h_.servers_use_digests = true;
  h_.RestartMaster();
  for (uint32_t i = 3; i <= 6; ++i) h_.StartServer(i);
  while (!parts().repair.settled()) h_.Advance(100);
  h_.Advance(1000);
  EXPECT_EQ(Copied(last), 3U);
}

TEST_F(RepairOrderTest, NorDoThoseOfAPolicyWithTwoReplicas) {
  Start();
  const uint64_t scratch = Mkdir("scratch");
  SetPolicy(scratch, 2);
  h_.Advance(1000);
  OlderChunks();
  const auto last = File("last", 3, {1, 2}, scratch);
  h_.StopServer(1);
  h_.Advance(600);
  EXPECT_EQ(Copied(last), 3U);
}

TEST_F(RepairOrderTest, NorDoThoseOfALostDiskBesideALostServer) {
  Start();
  File("older", 30'000, {1, 3, 4});
  const auto last = File("last", 3, {1, 2, 3});
  LoseDisk(1, last);
  h_.StopServer(2);
  h_.Advance(1000);
  EXPECT_EQ(Copied(last), 3U);
  EXPECT_NE(Losses().incomplete(), "");
}

TEST_F(RepairOrderTest, FragmentsAreMatchedAcrossTheirPositions) {
  Start();
  const auto list = [&](uint32_t server, ChunkId stored) {
    parts().pipeline.Put(Family::kServerChunks, keys::ServerChunk(ServerId(server), stored), "");
  };
  list(1, ChunkId(5));
  list(1, FragmentId(ChunkId(9), 0));
  list(1, FragmentId(ChunkId(7), 15));
  list(2, FragmentId(ChunkId(7), 3));
  list(3, FragmentId(ChunkId(9), 1));
  ListMerge merge;
  for (const uint32_t server : {1, 2}) merge.AddFragmentsOf(ServerId(server));
  std::map<uint64_t, size_t> found;
  while (!merge.done()) {
    if (const auto entry = merge.Next(parts().meta); entry.chunk) found[entry.chunk.value()] = entry.servers;
  }
  EXPECT_EQ(found, (std::map<uint64_t, size_t>{{7, 2}, {9, 1}}));
}

// A restored backup has adopted a stripe. cs3 has replaced its fragment by one of a later conversion.
TEST_F(RepairOrderTest, ALaterFragmentGivesWayOnceTheRecordedStripeCanBeRead) {
  Start(3);
  const ChunkId chunk = *File("f", 1, {1, 2, 3}).begin();
  const Stamp recorded{Epoch(1000), 1};
  proto::ChangeFormCmd change =
      FormChange(proto::ChangeFormCmd::ADOPT_STRIPE, chunk, *ChunkRecordOf(parts().meta, chunk),
                 {ServerId(1), ServerId(2), ServerId()});
  *change.mutable_stamp() = ToProto(recorded);
  change.mutable_stripe()->set_data_fragments(2);
  change.mutable_stripe()->set_parity_fragments(1);
  change.mutable_stripe()->set_length(kCopyBytes);
  for (int i = 0; i < 3; ++i) change.mutable_stripe()->add_hashes(std::string(16, 'h'));
  ASSERT_EQ(LogFormChange(parts().pipeline, change).ToString(), "ok");
  for (uint32_t i = 1; i <= 3; ++i) {
    h_.StopServer(i);
    const Epoch epoch = i == 3 ? Epoch(1001) : recorded.epoch;
    ASSERT_TRUE(h_.replicas(i).Mutate(FragmentId(chunk, i - 1), epoch, 1, Stamp{}, 4096).ok());
  }
  for (const uint32_t i : {1, 3}) h_.StartServer(i);
  h_.Advance(30'000);
  EXPECT_TRUE(h_.replicas(3).erased.empty());
  h_.StartServer(2);
  h_.Advance(30'000);
  EXPECT_EQ(h_.replicas(3).erased, std::vector{FragmentId(chunk, 2)})
      << "the replica waits for a whole stripe";
}

TEST_F(RepairOrderTest, LastCopiesThatAFullQueueDroppedComeBackFirst) {
  h_.next_options().repair_queue_capacity = 20;
  Start();
  File("older", 300, {1, 3, 4});
  const auto last = File("last", 200, {1, 2, 3});
  h_.StopServer(1);
  h_.Advance(1000);
  h_.StopServer(2);
  h_.Advance(10'000);
  EXPECT_EQ(Copied(last), 200U);
}

TEST_F(RepairOrderTest, ChunksThatWaitCostNothingUntilTheirTimeHasCome) {
  h_.next_options().repair_queue_capacity = 20;
  h_.next_options().repair_grace_ms = 40'000;
  Start();
  const auto chunks = File("older", 500, {1, 3, 4});
  const uint64_t at_rest = KeysDuring(10'000);
  h_.StopServer(1);
  h_.Advance(2000);
  EXPECT_LT(KeysDuring(10'000), at_rest + 500);
  EXPECT_NE(parts().repair.NextAttempt(*chunks.rbegin()), "");
  h_.Advance(36'000);
  EXPECT_EQ(Copied(chunks), 500U);
}

TEST(RepairBacklogTest, AShortWaitEndsAlthoughTheQueueStaysFullOfLongOnes) {
  RepairBacklog backlog;
  backlog.Add(ChunkId(1), RepairQueue::kWaits, 3600 * kNanosPerSecond, 0);
  backlog.Add(ChunkId(2), RepairQueue::kWaits, 30 * kNanosPerSecond, 0);
  backlog.Add(ChunkId(3), RepairQueue::kStuck, 100 * kNanosPerSecond, 0);
  EXPECT_FALSE(backlog.TakeDue(29 * kNanosPerSecond));
  EXPECT_EQ(backlog.TakeDue(38 * kNanosPerSecond), ChunkId(2));
  backlog.WakeStuck();
  EXPECT_EQ(backlog.TakeDue(38 * kNanosPerSecond), ChunkId(3));
  EXPECT_FALSE(backlog.TakeDue(38 * kNanosPerSecond));
}

TEST_F(RepairOrderTest, LossesAreListedAtAnyMomentAndThenWithoutAScan) {
  Start();
  File("older", 3000, {1, 3, 4});
  File("lost", 300, {1, 2, 5});
  EXPECT_EQ(Losses().chunks_checked(), 0U);
  for (const uint32_t server : {1, 2, 5}) h_.StopServer(server);
  for (int i = 0; i < 15; ++i, h_.Advance(100)) EXPECT_EQ(Losses().ranges_size(), 300) << i;
  EXPECT_EQ(Losses().chunks_checked(), 300U);
}

TEST_F(RepairOrderTest, APolicyChangeAndItsCheckVisitOnlyTheSubtree) {
  Start(3);
  File("older", 10'000, {1, 2, 3});
  parts().pipeline.Put(Family::kMeta, kColdUsedKey, "");
  h_.Advance(4000);
  const uint64_t small = Mkdir("small");
  File("few", 300, {1, 2, 3}, small);
  h_.StartServer(4).copies_slowly = true;
  SetPolicy(small, 4);
  EXPECT_LT(KeysDuring(1000), 10'000U);
  EXPECT_EQ(parts().repair.counters().below_policy, 300U);

  proto::FsckPolicyRequest request;
  request.set_inode(small);
  uint64_t read = 0;
  int problems = 0;
  for (request.set_walk(1); request.walk() != 0;) {
    parts().policy_checker.CheckChunkPolicies(request, [&](const proto::FsckPolicyResponse& page) {
      read += page.chunks_read();
      problems += page.problems_size();
      request.set_walk(page.walk());
    });
  }
  EXPECT_EQ(read, 300U);
  EXPECT_EQ(problems, 300);
}

// The oracle is what PolicyOfChunk makes of the change.
TEST_F(RepairOrderTest, TheWalkReachesEveryChunkWhosePolicyChanges) {
  Start();
  const uint64_t top = Mkdir("top");
  const uint64_t outer = Mkdir("outer", top);
  const uint64_t inner = Mkdir("inner", outer);
  const uint64_t elsewhere = Mkdir("elsewhere");
  for (const char* name : {"stays", "leaves", "deleted", "trashed", "cut"}) File(name, 2, {1, 2, 3}, inner);
  for (const char* name : {"comes", "unrelated"}) File(name, 2, {1, 2, 3}, elsewhere);
  proto::SnapshotRecord snapshot;
  snapshot.set_state(proto::SNAPSHOT_READY);
  parts().pipeline.Write([&](MetaTxn* txn) { AddSnapshot(txn, snapshot); });
  Rename(inner, "leaves", elsewhere);
  Rename(elsewhere, "comes", inner);
  client_->Unlink(inner, "deleted");
  proto::Request cut;
  cut.mutable_lease()->set_inode(client_->Lookup(inner, "cut").entry().attr().inode());
  cut.mutable_lease()->set_mode(proto::LEASE_WRITE);
  cut.mutable_lease()->set_truncate_to_zero(true);
  Call(cut);
  SetPolicy(top, 3, 3600);
  client_->Unlink(inner, "trashed");
  File("late", 2, {1, 2, 3}, top);
  client_->Unlink(top, "late");
  Rename(outer, "inner", elsewhere);  // now each of the two has been inside the other
  Rename(top, "outer", inner);
  h_.Advance(1000);
  SetPolicy(top, 4);

  std::set<ChunkId> changed;
  for (const ChunkId chunk : AllChunks(parts().meta, {}, 100)) {
    if (parts().repair.FactsOf(chunk, *ChunkRecordOf(parts().meta, chunk)).replicas == 4)
      changed.insert(chunk);
  }
  EXPECT_EQ(changed.size(), 12U);
  for (const size_t work : {1, 3, 100}) {
    std::multiset<ChunkId> walked;
    for (GovernedChunks walk{InodeId(top)}; !walk.done();)
      std::ranges::copy(walk.NextPage(parts().meta, work), std::inserter(walked, walked.end()));
    EXPECT_TRUE(std::ranges::includes(walked, changed));
    EXPECT_LE(walked.size(), 14U);
  }
}

TEST_F(RepairOrderTest, ADrainCountsItsSlowCopiesWaitsForRoomAndGoesOn) {
  Start(4);
  SetPolicy(1, 3, 3600);
  const auto chunks = File("data", 6, {1, 2, 3});
  h_.Advance(3000);
  LeaveRoom(4, 2);
  h_.server(4).copies_slowly = true;
  ASSERT_TRUE(parts().server_keeper.SetMode(ServerId(1), proto::SERVER_DRAINING, 0, "", "", 0).ok());
  h_.Advance(8000);
  EXPECT_EQ(parts().repair.counters().running, 2U);
  EXPECT_NE(parts().repair.NextAttempt(*chunks.rbegin()).find("waits for room"), std::string::npos);
  LeaveRoom(4, 6);
  h_.server(4).copies_slowly = false;
  h_.server(4).AnswerHeld();
  h_.Advance(1500);
  EXPECT_EQ(Copied(chunks), 6U);
}

TEST_F(RepairOrderTest, EveryReplicaThatAPolicyAddsWaitsForRoomButALostOneDoesNot) {
  Start(5);
  File("data", 1, {1, 2, 3});
  LeaveRoom(5, 0);
  SetPolicy(1, 5, 3600);
  h_.Advance(5000);
  EXPECT_EQ(h_.replicas(4).syncs, 1U);
  EXPECT_EQ(h_.replicas(5).syncs, 0U);
  h_.StopServer(1);
  h_.Advance(35'000);
  EXPECT_EQ(h_.replicas(5).syncs, 1U);
}

}  // namespace
}  // namespace cairn::master
