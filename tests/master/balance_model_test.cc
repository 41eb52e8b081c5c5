// Rebalancing and drains in the model of balance_world.h.
#include <numeric>

#include "master/servers/spare_room.h"
#include "tests/master/balance_world.h"

namespace cairn::master {
namespace {

TEST_P(BalanceWorld, RebalancingEndsAsEvenAsItCanBeAndSaysSo) {
  Build(0.7, 0);
  AddMachine();
  ExpectTrue(Rebalance(Below(2) * files_.size() / 3));
  ExpectCountersAgreeWithChunks();
}

TEST_P(BalanceWorld, RebalancingMovesLittleMoreThanItMustAndNothingBack) {
  racks_ = 0;
  tags_ = {""};
  Build(0.6, 0);
  AddMachine();
  ASSERT_THAT(Rebalance(files_.size() / 3), testing::StartsWith("balanced"));
  Bytes unmoved = Usage("");
  for (auto& [index, bytes] : unmoved) bytes = 0;
  for (const auto& [chunk, file] : files_) {
    for (const uint32_t member : placed_[chunk])
      unmoved[member] += file.name.empty() ? 0 : static_cast<double>(file.bytes);
  }
  double excess = 0;
  double lack = 0;
  for (const auto& [index, bytes] : unmoved) {
    excess += std::max(0.0, bytes - (Mean(unmoved, "") + kModelThreshold) * Capacity(index, ""));
    lack += std::max(0.0, (Mean(unmoved, "") - kModelThreshold) * Capacity(index, "") - bytes);
  }
  double moved = 0;
  for (const auto& [target, chunk] : h_.copied) {
    moved += static_cast<double>(files_[chunk].bytes);
    EXPECT_TRUE(placed_[chunk].insert(target).second) << "a chunk went back to cs" << target;
  }
  RecordProperty("moved_of_least", std::to_string(moved / std::max(excess, lack)));
  EXPECT_LE(moved, 1.2 * std::max(excess, lack) + 2 * kModelMib);
}

TEST_P(BalanceWorld, AGrantedDrainEndsAndNoDrainTakesTheTrashOrTheRoomForWrites) {
  Build(0.6 + 0.01 * static_cast<double>(Below(28)), 86'400);
  DeleteSome(20);
  AdvanceSeconds(2);
  const auto leaving = static_cast<uint32_t>(1 + Below(machines_.size()));
  const proto::Impact impact = Impact({leaving});
  const bool granted = Refusals(proto::SERVER_DRAIN, ServerId(leaving), true, impact).empty();
  const auto counted =
      QuickImpact(h_.core().txn(), h_.core().servers(), {ServerId(leaving)}, 0, {}, 0).value_or(impact);
  ASSERT_TRUE(Change(proto::SERVER_DRAIN, leaving).ok());
  h_.Advance(100);
  FailOver();
  DeleteSome(5);
  for (int second = 0; second < 90 && !HasEvent("drain.finished"); ++second) AdvanceSeconds(1);
  RecordProperty("drain", granted ? "granted" : impact.missing_bytes() != 0 ? "no room" : "no server");
  if (HasEvent("drain.finished")) {
    EXPECT_LE(impact.missing_bytes(), impact.bytes() / 5) << "it was refused by far, and did fit";
  } else {
    EXPECT_FALSE(granted) << ListedOn(leaving) << " chunks are left";
    EXPECT_GT(counted.chunks_homeless(), 0U);
    proto::StatusResponse status;
    h_.core().parts().status_admin.FillStatus(&status);
    EXPECT_THAT(status.warnings(), testing::Contains(testing::HasSubstr(" waits: ")));
  }
  EXPECT_FALSE(HasEvent("trash.purged-early"));
  for (const auto& [id, server] : h_.core().servers().all())
    EXPECT_TRUE(std::ranges::all_of(server.disks, TakesNewChunks));
}

TEST_P(BalanceWorld, ARunOutlastsAnAbsenceAndItsTotalFollowsNewServers) {
  Build(0.7, 0);
  AddMachine();
  const auto filled = static_cast<uint32_t>(machines_.size());
  const auto leaves_at = static_cast<int>(1 + Below(12));
  const bool maintenance = Below(2) == 0;
  ExpectTrue(Rebalance(0, [&](int second) {
    if (second == leaves_at)
      maintenance ? (void)Change(proto::SERVER_MAINTENANCE, filled, 600) : Leave(filled);
    if (second == leaves_at + 20) {
      EXPECT_THAT(Shown().rebalance().yielding(),
                  testing::HasSubstr("waits for cs" + std::to_string(filled)));
    }
    if (second == leaves_at + 21) maintenance ? (void)Change(proto::SERVER_UNDRAIN, filled) : Return();
    if (second == leaves_at + 22) AddMachine();
  }));
  EXPECT_EQ(away_, 0U);
}

TEST_P(BalanceWorld, ARunGoesOnBesideAServerThatIsDownForMaintenance) {
  racks_ = 0;
  tags_ = {""};
  Build(0.6, 0);
  AddMachine();
  ASSERT_TRUE(Change(proto::SERVER_MAINTENANCE, 4, 600).ok());
  Leave(4);
  Rebalance(0, [&](int second) {
    if (second != 7) return;
    EXPECT_GT(Shown().rebalance().moved_bytes(), 0U) << Shown().rebalance().yielding();
    Return();
  });
}

TEST_P(BalanceWorld, ARunThatEndsWithoutAServerNamesIt) {
  Build(0.3, 0);
  AddMachine();
  const auto filled = static_cast<uint32_t>(machines_.size());
  EXPECT_THAT(
      Rebalance(0, [&](int second) { second == 2 ? Leave(filled) : void(); }),
      testing::StartsWith("as even as it gets, because it ended without cs" + std::to_string(filled)));
}

TEST_P(BalanceWorld, TheTimeLeftIsRightBesideWritesAndDeletes) {
  Build(0.7, 0);
  AddMachine();
  AdvanceSeconds(2);
  proto::RebalanceRequest request;
  request.set_action(proto::REBALANCE_APPLY);
  request.set_threshold_percent(100 * kModelThreshold);
  request.set_bytes_per_second(kModelMib / 2);
  ASSERT_TRUE(h_.core().rebalancer().Change(request, 0).ok());
  std::vector<double> said;
  for (; Shown().rebalance().state() != "idle" && said.size() < 5000; AdvanceSeconds(1)) {
    said.push_back(static_cast<double>(Shown().rebalance().progress().seconds_left()));
    if (said.size() % 10 != 0) continue;
    Write(tags_[Below(tags_.size())]);
    DeleteSome(1);
  }
  // Towards the end, seconds for the reports and the last passes count for more than the moves.
  std::vector<double> errors{0};
  for (size_t second = said.size() / 10; second < said.size() * 3 / 4 && said.size() > 100; ++second)
    errors.push_back(std::abs(said[second] / static_cast<double>(said.size() - second) - 1));
  RecordProperty("worst_error", std::to_string(std::ranges::max(errors)));
  // The goals come from a sample, which the next survey corrects.
  EXPECT_LE(std::reduce(errors.begin(), errors.end()) / static_cast<double>(errors.size()), 0.25);
  EXPECT_LT(std::ranges::max(errors), 1);
}

TEST_P(BalanceWorld, AServerThatReturnsAfterARepairKeepsItsReplicas) {
  Build(0.5, 0);
  ExpectTrue(Rebalance(0));
  const auto index = static_cast<uint32_t>(4 + Below(2));
  std::set<ChunkId> held;
  for (const auto& [chunk, replica] : h_.replicas(index).all()) held.insert(chunk);
  Leave(index);
  AdvanceSeconds(60);
  ASSERT_LT(ListedOn(index), 10U);  // deleted chunks wait for it
  h_.copied.clear();
  Return();
  AdvanceSeconds(1);
  if (Below(2) == 0) FailOver();
  AdvanceSeconds(40);
  EXPECT_THAT(h_.copied, testing::IsEmpty());
  EXPECT_EQ(Shown().health(), "healthy");
  for (const auto& [server, machine] : machines_) {
    for (const auto& [chunk, replica] : h_.replicas(server).all())
      EXPECT_THAT(MembersOf(chunk.value()), testing::Contains(server)) << "a surplus replica stays";
  }
  ExpectTrue(Rebalance(0));
  RecordProperty("copied_of_held", std::to_string(h_.copied.size()) + " of " + std::to_string(held.size()));
  EXPECT_LE(h_.copied.size(), held.size() / 10 + 5);
}

TEST_P(BalanceWorld, ARefusedWriteHadNoRoom) {
  Build(0.8, 86'400);
  DeleteSome(files_.size() / 4);
  if (Below(2) == 0) Leave(static_cast<uint32_t>(4 + Below(2)));
  AdvanceSeconds(2);
  const uint64_t trash_before = TrashUseOf(h_.core().txn()).bytes;
  Status refusal;
  for (int written = 1; refusal.ok(); ++written) {
    refusal = TryWrite(tags_.back());
    if (written % 4 == 0) AdvanceSeconds(1);
    if (!HasEvent("trash.purged-early") || written % 4 != 0) continue;
    // Between a purge and the next, some server is near its floor.
    const auto near_floor = [](const auto& each) {
      return each.second.up && each.second.free_bytes("") < TrashFloorBytes(each.second) + 8 * kModelMib;
    };
    EXPECT_TRUE(TrashUseOf(h_.core().txn()).bytes == trash_before ||
                std::ranges::any_of(h_.core().servers().all(), near_floor));
  }
  ASSERT_EQ(refusal.code(), StatusCode::kNoSpace) << refusal.message();
  // With all of the trash gone that can be deleted, the write must still fail.
  proto::LogCommand purge;
  for (const InodeId inode : OldestTrash(h_.core().txn(), {}, 100'000))
    purge.mutable_trash_purge()->add_inodes(inode.value());
  h_.core().Apply(purge);
  AdvanceSeconds(10);
  std::set<std::string> racks_with_room;
  for (const auto& [index, machine] : machines_) {
    for (const auto& [tag, capacity] : machine.disks) {
      if (index != away_ && Used(index, tag) + 2 * kModelMib < capacity)
        racks_with_room.insert(racks_ == 0 ? std::to_string(index) : machine.rack);
    }
  }
  EXPECT_LT(racks_with_room.size(), 2U) << refusal.message();
  EXPECT_THAT(refusal.message(), testing::ContainsRegex("cs[0-9] is full"));
}

TEST_P(BalanceWorld, ChunksAreCountedAnewWhileTheyChange) {
  Build(0.5, 0);
  CommitPipeline& pipeline = h_.core().parts().pipeline;
  pipeline.Write(DistrustChunkCounts);
  EXPECT_FALSE(QuickImpact(h_.core().txn(), h_.core().servers(), {ServerId(1)}, 0, {}, 0));
  for (bool more = true; more;) {
    pipeline.Write([&](MetaTxn* txn) { more = CountOlderChunks(txn); });
    DeleteSome(10);
    Write(tags_[0]);
  }
  ExpectCountersAgreeWithChunks();
}

INSTANTIATE_TEST_SUITE_P(Seeds, BalanceWorld, testing::Range(0, BalanceSeeds()));

}  // namespace
}  // namespace cairn::master
