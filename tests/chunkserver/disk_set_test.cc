#include "chunkserver/disks/disk_set.h"

#include <gtest/gtest.h>

#include <condition_variable>
#include <random>
#include <set>

#include "chunkserver/disks/disk_drainer.h"
#include "tests/chunkserver/data_node.h"

namespace cairn::chunkserver {
namespace {

using replication::ReplicaInfo;

constexpr Epoch kEpoch{5};

class DiskSetTest : public testing::Test {
 protected:
  Status Write(ChunkId chunk, size_t bytes = 4096) {
    const auto data = Pattern(bytes, chunk.value());
    ReplicaInfo info;
    return disks_->Mutate(WriteRequest(chunk, {kEpoch, 1}, Stamp{}, 0, data), data, &info);
  }
  size_t DiskOf(ChunkId chunk) {
    ReplicaInfo info;
    for (size_t i = 0; i < stores_.size(); ++i) {
      if (stores_[i]->Query(chunk, &info).ok()) return i;
    }
    return SIZE_MAX;
  }
  std::vector<MemoryStore*> stores_;
  std::unique_ptr<DiskSet> disks_ = MemoryDisks(3, &stores_);
  ReplicaInfo info_;
};

TEST_F(DiskSetTest, NewChunksGoWhereMostSpaceIs) {
  for (uint64_t i = 1; i <= 30; ++i) ASSERT_TRUE(Write(ChunkId{i}, 1 << 20).ok());
  for (MemoryStore* store : stores_) EXPECT_EQ(store->Usage().chunks, 10u);
}

TEST_F(DiskSetTest, ConcurrentCopiesSpreadOverTheDisksAndSingleOnesGoToTheEmptiest) {
  stores_[1]->SetFree(4ull << 30);
  disks_->RefreshUsage();
  const auto start = [&](uint64_t chunk) {
    EXPECT_TRUE(disks_->SyncStart(ChunkId{chunk}, kEpoch, {kEpoch, 1}, 0).ok());
    return disks_->Locate(ChunkId{chunk});
  };
  EXPECT_EQ((std::set{start(1), start(2), start(3)}).size(), 3u);
  for (uint64_t chunk = 4; chunk < 8; ++chunk) {
    EXPECT_EQ(start(chunk), 1);
    if (chunk % 2 == 0) {
      disks_->SyncAbandon(ChunkId{chunk});
    } else {
      EXPECT_TRUE(disks_->SyncFinish(ChunkId{chunk}, {kEpoch, 1}, &info_).ok());
    }
  }
}

TEST(DiskLoadingTest, AllDisksAreListedAtOnce) {
  std::mutex mu;
  std::condition_variable changed;
  size_t listing = 0;
  std::vector<Disk> disks(3);
  for (Disk& disk : disks) {
    auto store = std::make_unique<MemoryStore>();
    store->on_list = [&] {
      std::unique_lock lock(mu);
      ++listing;
      changed.notify_all();
      EXPECT_TRUE(changed.wait_for(lock, std::chrono::seconds(30), [&] { return listing == 3; }));
    };
    disk.store = std::move(store);
  }
  EXPECT_TRUE(DiskSet::Make(std::move(disks)).ok());
  EXPECT_EQ(listing, 3u);
}

TEST(ChunkLocationsTest, AgreesWithAnArrayUnderRandomChanges) {
  std::mt19937 random(1);
  for (const size_t chunks : {size_t{12}, size_t{4000}}) {
    ChunkLocations table;
    std::vector<int> model(chunks, -1);
    for (int step = 0; step < 100'000; ++step) {
      const size_t id = random() % chunks;
      ASSERT_EQ(table.Find(ChunkId{id}), model[id]);
      model[id] = random() % 3 == 0 ? -1 : static_cast<int>(random() % 256);
      model[id] < 0 ? table.Erase(ChunkId{id}) : table.Set(ChunkId{id}, static_cast<uint32_t>(model[id]));
    }
  }
}

TEST_F(DiskSetTest, ChunksAreNotTakenForSmallerOnADiskThatHasNoneYet) {
  ASSERT_TRUE(Write(ChunkId{1}, 1 << 20).ok());
  disks_->RefreshUsage();
  for (uint64_t i = 2; i <= 30; ++i) ASSERT_TRUE(Write(ChunkId{i}, 1 << 20).ok());
  for (MemoryStore* store : stores_) EXPECT_EQ(store->Usage().chunks, 10u);
}

// A disk may be busy for seconds, and whoever places a chunk is the event loop.
TEST_F(DiskSetTest, PlacingAsksNoDiskForItsSpace) {
  stores_[1]->SetFree(0);
  disks_->RefreshUsage();
  for (MemoryStore* store : stores_) store->on_usage = [] { ADD_FAILURE() << "this may wait"; };
  for (uint64_t i = 1; i <= 20; ++i) ASSERT_TRUE(Write(ChunkId{i}).ok());
  for (MemoryStore* store : stores_) store->on_usage = nullptr;
  EXPECT_EQ(stores_[0]->Usage().chunks, 10u);
  EXPECT_EQ(stores_[1]->Usage().chunks, 0u);
  EXPECT_EQ(stores_[2]->Usage().chunks, 10u);
}

TEST_F(DiskSetTest, AChunkStaysOnItsDisk) {
  ASSERT_TRUE(Write(ChunkId{1}, 1 << 20).ok());
  const size_t disk = DiskOf(ChunkId{1});
  const auto data = Pattern(100, 1);
  ASSERT_TRUE(
      disks_->Mutate(WriteRequest(ChunkId{1}, {kEpoch, 2}, std::nullopt, 0, data), data, &info_).ok());
  EXPECT_EQ(DiskOf(ChunkId{1}), disk);
  EXPECT_EQ(info_.accepted, (Stamp{kEpoch, 2}));
  std::set<ChunkId> seen;
  ASSERT_TRUE(disks_->ForEach([&](const ReplicaInfo& info) { return seen.insert(info.chunk).second; }).ok());
  EXPECT_EQ(seen, std::set<ChunkId>{ChunkId{1}});
}

TEST_F(DiskSetTest, AFailedDiskTakesOnlyItsOwnChunksAway) {
  for (uint64_t i = 1; i <= 9; ++i) ASSERT_TRUE(Write(ChunkId{i}, 1 << 20).ok());
  stores_[1]->Fail("the head crashed");
  for (uint64_t i = 1; i <= 9; ++i) {
    const bool lost = DiskOf(ChunkId{i}) == 1;
    const Status status = disks_->Query(ChunkId{i}, &info_);
    EXPECT_EQ(status.code(), lost ? StatusCode::kIoError : StatusCode::kOk) << i;
    if (lost) {
      EXPECT_NE(status.message().find("the head crashed"), std::string::npos);
      EXPECT_NE(status.message().find("/disk1"), std::string::npos);
      // Its state is unknown, not empty: nothing may begin it anew.
      EXPECT_EQ(disks_->Begin(ChunkId{i}, Epoch{9}, {}, &info_).code(), StatusCode::kIoError);
      EXPECT_EQ(disks_->Fence(ChunkId{i}, Epoch{9}, &info_).code(), StatusCode::kIoError);
    }
  }
  for (uint64_t i = 20; i < 30; ++i) ASSERT_TRUE(Write(ChunkId{i}).ok()) << "new chunks go to the others";
  const auto states = disks_->States();
  EXPECT_TRUE(states[0].failure.ok());
  EXPECT_FALSE(states[1].failure.ok());
}

// The report to the master is often the first time in long that all of a disk is read.
TEST_F(DiskSetTest, ADiskThatFailsWhileItIsListedDoesNotHideTheOthers) {
  for (uint64_t i = 1; i <= 9; ++i) ASSERT_TRUE(Write(ChunkId{i}, 1 << 20).ok());
  std::set<ChunkId> seen;
  ASSERT_TRUE(disks_->ForEach([&](const ReplicaInfo& info) {
    if (seen.empty()) stores_[0]->Fail("the head crashed");
    return seen.insert(info.chunk).second;
  }).ok());
  for (uint64_t i = 1; i <= 9; ++i) EXPECT_TRUE(seen.contains(ChunkId{i}) || DiskOf(ChunkId{i}) == 0) << i;
}

TEST_F(DiskSetTest, ManySealsFindTheirDisks) {
  std::vector<wire::SealItem> items;
  for (uint64_t i = 1; i <= 30; ++i) {
    ASSERT_TRUE(Write(ChunkId{i}, 1 << 20).ok());
    items.push_back({ChunkId{i}, Stamp{kEpoch, 1}});
  }
  items.push_back({ChunkId{77}, Stamp{kEpoch, 1}});
  const size_t failed = DiskOf(ChunkId{5});
  stores_[failed]->Fail("gone");
  std::vector<wire::ReplicaItem> results(items.size());
  disks_->SealAll(items, results);
  for (uint64_t i = 1; i <= 30; ++i) {
    EXPECT_EQ(results[i - 1].status.code(), DiskOf(ChunkId{i}) == failed ? StatusCode::kIoError : StatusCode::kOk) << i;
    if (results[i - 1].status.ok()) {
      EXPECT_EQ(results[i - 1].info.sealed, kEpoch);
    }
  }
  EXPECT_EQ(results[30].status.code(), StatusCode::kUnknownChunk);
}

TEST_F(DiskSetTest, ASyncBringsAChunkOfAFailedDiskToAnother) {
  for (uint64_t i = 1; i <= 3; ++i) ASSERT_TRUE(Write(ChunkId{i}, 1 << 20).ok());
  const size_t disk = DiskOf(ChunkId{2});
  stores_[disk]->Fail("gone");
  ASSERT_TRUE(disks_->SyncStart(ChunkId{2}, Epoch{9}, {kEpoch, 1}, 0).ok());
  ASSERT_TRUE(disks_->SyncFinish(ChunkId{2}, {kEpoch, 1}, &info_).ok());
  ASSERT_TRUE(disks_->Query(ChunkId{2}, &info_).ok());
  EXPECT_EQ(info_.accepted, (Stamp{kEpoch, 1}));
  size_t visits = 0;
  ASSERT_TRUE(disks_
                  ->ForEach([&](const ReplicaInfo& info) {
                    visits += info.chunk == ChunkId{2};
                    return true;
                  })
                  .ok());
  EXPECT_EQ(visits, 1u);
}

// A replica that died with its disk must not answer a recovery as one that never had anything.
TEST(MissingDiskTest, WhatItHeldIsNotTakenForAbsent) {
  enum class Second { kJoined, kNew, kBroken, kForgetful };
  const auto open = [](bool joined, Second second) {
    std::vector<Disk> disks(2);
    for (size_t i = 0; i < 2; ++i) {
      disks[i].path = "/disk" + std::to_string(i);
      auto store = std::make_unique<MemoryStore>();
      if (joined && (i == 0 || second == Second::kJoined || second == Second::kForgetful)) {
        EXPECT_TRUE(store->SetIdentity(Uuid{1, 2}, Uuid{3, 4}, ServerId{5}).ok());
      }
      if (i == 1 && second == Second::kForgetful) {
        EXPECT_TRUE(store->SetAmnesic().ok());
      }
      disks[i].store = std::move(store);
    }
    if (second == Second::kBroken) {
      disks[1].store.reset();
      disks[1].open_error = Status(StatusCode::kIoError, "no such device");
    }
    auto set = DiskSet::Make(std::move(disks));
    EXPECT_TRUE(set.ok()) << set.status().ToString();
    return *std::move(set);
  };
  EXPECT_FALSE(open(true, Second::kJoined)->States()[0].amnesic);
  EXPECT_FALSE(open(false, Second::kNew)->States()[0].amnesic) << "this server never promised anything";
  EXPECT_FALSE(open(false, Second::kBroken)->States()[0].amnesic);
  const auto replaced = open(true, Second::kNew);
  EXPECT_TRUE(replaced->States()[0].amnesic);
  EXPECT_TRUE(replaced->States()[1].amnesic);
  const auto broken = open(true, Second::kBroken);
  EXPECT_TRUE(broken->States()[0].amnesic);
  ASSERT_TRUE(broken->SetEpochFloor(Epoch{100}).ok());
  EXPECT_FALSE(broken->States()[0].amnesic);
  const auto forgetful = open(true, Second::kForgetful);
  ASSERT_TRUE(forgetful->SetEpochFloor(Epoch{100}).ok());
  for (uint64_t chunk = 1; chunk <= 4; ++chunk) {  // on whichever disk is the emptiest
    ReplicaInfo info;
    EXPECT_EQ(forgetful->Begin(ChunkId{chunk}, Epoch{99}, {}, &info).code(), StatusCode::kFenced) << "a promise may be what it forgot";
    ASSERT_TRUE(forgetful->Fence(ChunkId{chunk}, Epoch{101}, &info).ok());
    EXPECT_EQ(info.floor, Epoch{100}) << "and so may be what it confirmed";
  }
}

TEST_F(DiskSetTest, AnErasedChunkMayComeBackElsewhere) {
  ASSERT_TRUE(Write(ChunkId{1}).ok());
  ASSERT_TRUE(disks_->Erase(ChunkId{1}, Epoch{9}, false).ok());
  EXPECT_EQ(disks_->Query(ChunkId{1}, &info_).code(), StatusCode::kUnknownChunk);
  EXPECT_EQ(disks_->Erase(ChunkId{1}, Epoch{9}, false).code(), StatusCode::kUnknownChunk);
  ASSERT_TRUE(Write(ChunkId{1}).ok());
}

TEST_F(DiskSetTest, FlushCoversEveryDiskConcerned) {
  for (uint64_t i = 1; i <= 3; ++i) ASSERT_TRUE(Write(ChunkId{i}, 1 << 20).ok());
  const std::vector<ChunkId> all{ChunkId{1}, ChunkId{2}, ChunkId{3}};
  for (const Status& status : disks_->FlushAndWait(all)) ASSERT_TRUE(status.ok());
  for (MemoryStore* store : stores_) EXPECT_EQ(store->flushes(), 1);
  const std::vector<ChunkId> one{ChunkId{1}, ChunkId{1}};
  for (const Status& status : disks_->FlushAndWait(one)) ASSERT_TRUE(status.ok());
  EXPECT_EQ(stores_[0]->flushes() + stores_[1]->flushes() + stores_[2]->flushes(), 4);
  stores_[DiskOf(ChunkId{2})]->Fail("no more");
  const std::vector<Status> results = disks_->FlushAndWait(all);
  ASSERT_EQ(results.size(), 3u);
  EXPECT_TRUE(results[0].ok()) << "its disk works";
  EXPECT_EQ(results[1].code(), StatusCode::kIoError);
  EXPECT_TRUE(results[2].ok());
  EXPECT_TRUE(disks_->FlushAndWait({}).empty());
}

TEST_F(DiskSetTest, TheIdentityIsRecordedOnEveryDisk) {
  const Uuid uuid = Uuid::Random();
  ASSERT_TRUE(disks_->SetIdentity(kTestCluster, uuid, ServerId{4}).ok());
  for (MemoryStore* store : stores_) {
    EXPECT_EQ(store->identity().cluster, kTestCluster);
    EXPECT_EQ(store->identity().server, ServerId{4});
  }
  EXPECT_EQ(disks_->identity().server_uuid, uuid);
}

TEST(DiskSetMakeTest, DisksOfDifferentServersAreRefused) {
  std::vector<Disk> disks(2);
  for (uint32_t i = 0; i < 2; ++i) {
    auto store = std::make_unique<MemoryStore>();
    ASSERT_TRUE(store->SetIdentity(kTestCluster, Uuid{1, i}, ServerId{i + 1}).ok());
    disks[i].path = "/disk" + std::to_string(i);
    disks[i].store = std::move(store);
  }
  const auto made = DiskSet::Make(std::move(disks));
  ASSERT_FALSE(made.ok());
  EXPECT_EQ(made.code(), StatusCode::kWrongCluster);
  EXPECT_NE(made.status().message().find("/disk1"), std::string::npos) << made.status().ToString();
}

TEST(DiskSetMakeTest, AnAdoptedDiskNeedsAFloorAndKeepsItsOwnerUntilTheMasterAgrees) {
  std::vector<Disk> disks(2);
  for (uint32_t i = 0; i < 2; ++i) {
    disks[i].store = std::make_unique<MemoryStore>();
    ASSERT_TRUE(disks[i].store->SetIdentity(kTestCluster, Uuid{1, i}, ServerId{i + 1}).ok());
  }
  disks[0].former_server = ServerId{1};
  const auto made = DiskSet::Make(std::move(disks));
  ASSERT_TRUE(made.ok()) << made.status().ToString();
  const DiskSet& set = **made;
  EXPECT_EQ(set.identity().server, ServerId{2});
  EXPECT_TRUE(set.States()[0].amnesic && set.States()[1].amnesic);
  EXPECT_EQ(set.stores()[0]->identity().server, ServerId{1});
  ASSERT_TRUE(set.SetIdentity(kTestCluster, Uuid{1, 1}, ServerId{2}).ok());
  EXPECT_EQ(set.stores()[0]->identity().server, ServerId{2});
  EXPECT_FALSE(set.former_server(0));
}

TEST(DiskSetMakeTest, ADiskThatCannotBeOpenedLeavesTheOthers) {
  std::vector<Disk> disks(2);
  disks[0].path = "/broken";
  disks[0].open_error = Status(StatusCode::kIoError, "bad superblock");
  disks[1].path = "/good";
  disks[1].store = std::make_unique<MemoryStore>();
  auto made = DiskSet::Make(std::move(disks));
  ASSERT_TRUE(made.ok()) << made.status().ToString();
  ReplicaInfo info;
  EXPECT_TRUE((*made)->Begin(ChunkId{1}, kEpoch, {}, &info).ok());
  EXPECT_EQ((*made)->States()[0].failure.code(), StatusCode::kIoError);
  std::vector<Disk> none(1);
  none[0].path = "/broken";
  none[0].open_error = Status(StatusCode::kIoError, "bad superblock");
  EXPECT_EQ(DiskSet::Make(std::move(none)).code(), StatusCode::kIoError);
}

TEST(DiskSetMakeTest, OfTwoCopiesOfAChunkTheNewerIsServed) {
  std::vector<Disk> disks(2);
  for (uint32_t i = 0; i < 2; ++i) {
    auto store = std::make_unique<MemoryStore>();
    const auto data = Pattern(1000 * (i + 1), i);
    ReplicaInfo info;
    ASSERT_TRUE(
        store->Mutate(WriteRequest(ChunkId{1}, {Epoch{10 - i}, 1}, Stamp{}, 0, data), data, &info).ok());
    disks[i].path = "/disk" + std::to_string(i);
    disks[i].store = std::move(store);
  }
  auto made = DiskSet::Make(std::move(disks));
  ASSERT_TRUE(made.ok());
  ReplicaInfo info;
  ASSERT_TRUE((*made)->Query(ChunkId{1}, &info).ok());
  EXPECT_EQ(info.accepted.epoch, Epoch{10});
  size_t visits = 0;
  ASSERT_TRUE((*made)->ForEach([&](const ReplicaInfo&) { return ++visits > 0; }).ok());
  EXPECT_EQ(visits, 1u);
}

// The disk with the data was away. What came of its chunk on the other disk meanwhile is in `other`.
class ReturnedDiskTest : public testing::Test {
 protected:
  void Open(const std::function<Status(MemoryStore&)>& other) {
    const auto data = Pattern(1000, 1);
    std::vector<Disk> disks(2);
    for (size_t i = 0; i < 2; ++i) {
      auto store = std::make_unique<MemoryStore>();
      stores_[i] = store.get();
      disks[i].path = "/disk" + std::to_string(i);
      disks[i].store = std::move(store);
    }
    ASSERT_TRUE(stores_[0]->Mutate(WriteRequest(kChunk, kWritten, Stamp{}, 0, data), data, &info_).ok());
    ASSERT_TRUE(stores_[0]->Flush().ok());
    if (sealed_) {
      ASSERT_TRUE(stores_[0]->Seal(kChunk, kWritten, &info_).ok());
    }
    ASSERT_TRUE(other(*stores_[1]).ok());
    auto made = DiskSet::Make(std::move(disks));
    ASSERT_TRUE(made.ok()) << made.status().ToString();
    disks_ = *std::move(made);
  }
  bool Has(size_t disk) { return stores_[disk]->Query(kChunk, &info_).ok(); }

  static constexpr ChunkId kChunk{1};
  static constexpr Stamp kWritten{kEpoch, 1};
  MemoryStore* stores_[2];
  bool sealed_ = false;  // by its writer, before the disk went
  std::unique_ptr<DiskSet> disks_;
  ReplicaInfo info_;
};

TEST_F(ReturnedDiskTest, ItsCopyGivesWayToTheOneThatWasMadeInItsAbsence) {
  for (const bool sealed : {false, true}) {
    sealed_ = sealed;
    Open([&](MemoryStore& store) {
      CAIRN_RETURN_IF_ERROR(store.SyncStart(kChunk, Epoch{9}, kWritten, 0));
      return store.SyncFinish(kChunk, kWritten, &info_);
    });
    disks_->EraseSuperseded(10);
    EXPECT_FALSE(Has(0)) << sealed;
    EXPECT_TRUE(Has(1)) << sealed;
  }
}

TEST_F(ReturnedDiskTest, ItsCopyIsNotHiddenByWhatWasOnlyPromisedInItsAbsence) {
  const std::vector<std::pair<std::string, std::function<Status(MemoryStore&)>>> promises = {
      {"a sync that brought nothing", [&](MemoryStore& store) { return store.SyncStart(kChunk, Epoch{9}, kWritten, 1000); }},
      {"a fence", [&](MemoryStore& store) { return store.Fence(kChunk, Epoch{9}, &info_); }},
      {"a tombstone", [&](MemoryStore& store) { return store.PrepareDelete(kChunk, Epoch{9}, &info_); }}};
  for (const auto& [name, promise] : promises) {
    Open(promise);
    ASSERT_TRUE(disks_->Query(kChunk, &info_).ok()) << name;
    EXPECT_EQ(info_.accepted, kWritten) << name;
    EXPECT_EQ(info_.promised, Epoch{9}) << name << " binds it all the same";
    EXPECT_EQ(info_.tombstone, name == "a tombstone" ? Epoch{9} : Epoch{}) << name;
    DiskDrainer drainer(disks_.get(), 0, SystemClock::Get());
    drainer.DrainOnce();
    EXPECT_TRUE(Has(0)) << name;
    EXPECT_FALSE(Has(1)) << name;
    ASSERT_TRUE(disks_->AbortDelete(kChunk, Epoch{10}, &info_).ok());
    disks_->SetDraining({stores_[0]->identity().disk});
    drainer.DrainOnce();
    EXPECT_TRUE(Has(1)) << name << ": a drain takes the copy along";
    EXPECT_EQ(info_.accepted, kWritten) << name;
  }
}

TEST_F(ReturnedDiskTest, ItsCopyGoesWhenTheOtherOneIsWholeAndTheMasterHasAnswered) {
  Open([&](MemoryStore& store) {
    CAIRN_RETURN_IF_ERROR(store.SyncStart(kChunk, Epoch{9}, kWritten, 0));
    return store.SyncFinish(kChunk, kWritten, &info_);
  });
  disks_->AwaitMaster();
  disks_->EraseSuperseded(10);
  EXPECT_TRUE(Has(0));
  disks_->MasterAnswered();
  ASSERT_TRUE(disks_->MarkCorrupt(kChunk, 0).ok());
  disks_->EraseSuperseded(10);
  EXPECT_TRUE(Has(0)) << "it may be the last whole one";
  ASSERT_TRUE(disks_->SyncStart(kChunk, Epoch{10}, kWritten, 0).ok());
  ASSERT_TRUE(disks_->SyncFinish(kChunk, kWritten, &info_).ok());
  disks_->EraseSuperseded(10);
  EXPECT_FALSE(Has(0));
  EXPECT_TRUE(Has(1));
}

TEST(DiskSetPlacementTest, DirectoriesOnOneFileSystemShareTheChunks) {
  std::vector<Disk> disks(2);
  std::vector<MemoryStore*> stores;
  for (size_t i = 0; i < 2; ++i) {
    auto store = std::make_unique<MemoryStore>();
    stores.push_back(store.get());
    disks[i].path = "/disk" + std::to_string(i);
    disks[i].file_system_id = "same";
    disks[i].store = std::move(store);
  }
  stores[0]->SetFree(1ull << 31);  // as if asked a moment before somebody else wrote
  auto set = DiskSet::Make(std::move(disks));
  ASSERT_TRUE(set.ok());
  ReplicaInfo info;
  for (uint64_t i = 1; i <= 10; ++i) {
    const auto data = Pattern(10'000, i);
    ASSERT_TRUE((*set)->Mutate(WriteRequest(ChunkId{i}, {Epoch{5}, 1}, Stamp{}, 0, data), data, &info).ok());
  }
  EXPECT_EQ(stores[0]->Usage().chunks, 5u);
  EXPECT_EQ(stores[1]->Usage().chunks, 5u);
}

}  // namespace
}  // namespace cairn::chunkserver
