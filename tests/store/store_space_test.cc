// Space: a full disk, the reserve, giving space back, and what a rebuild may never bring back.
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <fstream>
#include <future>
#include <thread>

#include "chunkserver/store/read_pins.h"
#include "chunkserver/store/segment_file.h"
#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {
namespace {

namespace fs = std::filesystem;
using replication::ReplicaInfo;

class StoreSpaceTest : public StoreFixture {
 protected:
  uint64_t ReclaimAll() {
    uint64_t total = 0;
    for (int calls = 1;; ++calls) {
      EXPECT_LT(calls, 100) << "it comes to no end";
      if (calls >= 100) return total;
      const auto freed = store_->Reclaim();
      EXPECT_TRUE(freed.ok()) << freed.status().ToString();
      if (!freed.ok() || *freed == 0) return total;
      total += *freed;
    }
  }
  void RebuildIndex() {
    store_.reset();
    fs::remove_all(directory_ + "/index");
    OpenStore();
  }
  const ChunkId chunk_{42};
};

TEST_F(StoreSpaceTest, ErasedChunksGiveTheirSpaceBack) {
  OpenStore();
  for (uint64_t id = 1; id <= 20; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(500'000, id)).ok());
  const uint64_t before = AllocatedBytes(directory_);
  EXPECT_GT(before, 10'000'000u);
  for (uint64_t id = 1; id <= 19; ++id) ASSERT_TRUE(Erase(ChunkId{id}).ok());
  EXPECT_GT(ReclaimAll(), 9'000'000u);
  EXPECT_LT(AllocatedBytes(directory_), 1'500'000u);
  EXPECT_EQ(*ReadAll(ChunkId{20}), Pattern(500'000, 20));
  EXPECT_EQ(store_->Usage().used_bytes, 500'000u);
}

// File systems pass freed space on to their disk later, when no clock of the store runs.
TEST_F(StoreSpaceTest, SpaceIsGivenBackInStepsWithRestsBetween) {
  base_options_.segment_bytes = 128 << 20;
  OpenStore();
  for (uint64_t id = 1; id <= 100; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(1 << 20, id)).ok());
  for (uint64_t id = 1; id <= 100; ++id) ASSERT_TRUE(Erase(ChunkId{id}).ok());
  const int segment = open(Segments(directory_).front().c_str(), O_RDONLY | O_CLOEXEC);
  ASSERT_GE(segment, 0);
  off_t size = lseek(segment, 0, SEEK_END);
  ASSERT_GT(size, 100 << 20);
  const auto step = [&](int64_t) {
    const off_t before = std::exchange(size, lseek(segment, 0, SEEK_END));
    EXPECT_LE(before - size, 16 << 20);
  };
  ASSERT_TRUE(store_->Reclaim(step).ok());
  step(0);
  EXPECT_EQ(size, 0);
  close(segment);
}

// A chunk of one byte is mostly the heads of its records: moved it would be as large, and be moved again, and again.
TEST_F(StoreSpaceTest, TinyChunksStayWhereTheyAre) {
  base_options_.segment_bytes = 1 << 20;
  OpenStore();
  constexpr uint64_t kChunks = 10'000;
  const auto fill = [&](uint64_t from) {
    for (uint64_t id = from; id < from + kChunks; ++id) {
      ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(1, id)).ok());
      ASSERT_TRUE(store_->Seal(ChunkId{id}, Info(ChunkId{id}).accepted, nullptr).ok());
    }
  };
  fill(1);
  const auto segments = Segments(directory_);
  ASSERT_GT(segments.size(), 2u);
  EXPECT_EQ(ReclaimAll(), 0u);
  EXPECT_EQ(Segments(directory_), segments);
  // Also by a store that was opened again, which knows only what the index kept.
  Reopen();
  EXPECT_EQ(ReclaimAll(), 0u);
  const auto after = Segments(directory_);
  EXPECT_TRUE(std::includes(after.begin(), after.end(), segments.begin(), segments.end()));
  // What is dead goes all the same.
  for (uint64_t id = 1; id <= kChunks - 10; ++id) ASSERT_TRUE(Erase(ChunkId{id}).ok());
  EXPECT_GT(ReclaimAll(), 1u << 20);
  EXPECT_EQ(*ReadAll(ChunkId{kChunks}), Pattern(1, kChunks));
}

TEST_F(StoreSpaceTest, DeadPartsOfLiveSegmentsArePunched) {
  base_options_.segment_bytes = 4 << 20;
  OpenStore();
  for (uint64_t id = 1; id <= 9; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(1 << 20, id)).ok());
  const fs::path first = Segments(directory_).front();
  struct stat before {};
  ASSERT_EQ(stat(first.c_str(), &before), 0);
  ASSERT_TRUE(Erase(ChunkId{2}).ok());
  const auto freed = store_->Reclaim();
  ASSERT_TRUE(freed.ok());
  struct stat after {};
  ASSERT_EQ(stat(first.c_str(), &after), 0);
  EXPECT_EQ(after.st_size, before.st_size);
  EXPECT_LE(after.st_blocks * 512 + (1 << 20) - 8192, before.st_blocks * 512);
  EXPECT_EQ(*freed, static_cast<uint64_t>(before.st_blocks - after.st_blocks) * 512);
  for (const bool rebuilt : {false, true}) {
    for (uint64_t id = 1; id <= 9; ++id) {
      EXPECT_EQ(Known(ChunkId{id}), id != 2);
      if (id != 2) {
        EXPECT_TRUE(*ReadAll(ChunkId{id}) == Pattern(1 << 20, id));
      }
    }
    if (!rebuilt) RebuildIndex();
  }
}

TEST_F(StoreSpaceTest, WhatCouldNotBePunchedForLackOfSpaceIsPunchedLater) {
  base_options_.segment_bytes = 4 << 20;
  OpenStore();
  for (uint64_t id = 1; id <= 18; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(512 << 10, id)).ok());
  ASSERT_TRUE(Erase(ChunkId{2}).ok());
  env_.free_bytes = 0;
  EXPECT_EQ(store_->Reclaim().code(), StatusCode::kNoSpace);
  env_.free_bytes = -1;
  EXPECT_GT(ReclaimAll(), (512u << 10) - 8192);
}

TEST_F(StoreSpaceTest, WithNothingToGiveBackTheSpareSpaceIsKept) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(1 << 20, 1)).ok());
  Reopen();
  struct stat spare {};
  ASSERT_EQ(stat((directory_ + "/SPARE").c_str(), &spare), 0);
  EXPECT_GT(spare.st_blocks, 0);
  env_.free_bytes = 1 << 20;  // somebody else is filling the disk
  EXPECT_EQ(*store_->Reclaim(), 0u);
  EXPECT_EQ(stat((directory_ + "/SPARE").c_str(), &spare), 0);
  env_.free_bytes = -1;
}

TEST_F(StoreSpaceTest, ARebuildAfterReclaimNeitherForgetsNorResurrects) {
  base_options_.segment_bytes = 128 * 1024;
  OpenStore();
  // Survivors in the oldest segments keep them alive, so that erased neighbours must stay erased by their
  // records.
  for (uint64_t id = 1; id <= 60; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(20'000, id)).ok());
  for (uint64_t id = 1; id <= 60; ++id) {
    if (id % 5 == 0) {
      ASSERT_TRUE(Erase(ChunkId{id}).ok());
    }
    if (id % 5 == 1) {
      ASSERT_TRUE(Zero(ChunkId{id}, 4096, 8192).ok());
    }
    if (id % 5 == 2) {
      ASSERT_TRUE(Truncate(ChunkId{id}, 6000).ok());
    }
    ReplicaInfo info;
    if (id % 5 == 3) {
      ASSERT_TRUE(store_->Seal(ChunkId{id}, Stamp{epoch_, 1}, &info).ok());
    }
  }
  ASSERT_TRUE(store_->SetEpochFloor(Epoch{11}).ok());
  epoch_ = Epoch{12};
  // The records of those changes now lie in segments that become all dead and go away.
  for (int round = 0; round < 3; ++round) {
    for (uint64_t id = 100; id < 140; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(20'000, id)).ok());
    for (uint64_t id = 100; id < 140; ++id) ASSERT_TRUE(Erase(ChunkId{id}).ok());
    ReclaimAll();
  }
  std::map<uint64_t, std::pair<ReplicaInfo, Bytes>> expected;
  ASSERT_TRUE(store_
                  ->ForEach([&](const ReplicaInfo& info) {
                    expected[info.chunk.value()].first = info;
                    return true;
                  })
                  .ok());
  ASSERT_EQ(expected.size(), 48u);
  for (auto& [id, chunk] : expected) chunk.second = *ReadAll(ChunkId{id});
  RebuildIndex();
  EXPECT_EQ(store_->Usage().chunks, expected.size());
  for (auto& [id, chunk] : expected) {
    ASSERT_TRUE(Known(ChunkId{id})) << id;
    chunk.first.durable = chunk.first.accepted;
    EXPECT_EQ(Info(ChunkId{id}), chunk.first) << id;
    const auto data = ReadAll(ChunkId{id});
    ASSERT_TRUE(data.ok()) << data.status().ToString();
    EXPECT_TRUE(*data == chunk.second) << id;
  }
  EXPECT_FALSE(Known(ChunkId{5}));
}

// Chunks 1 to 8 were erased in a segment behind their own. A file that came later and stays is no reason to remember that for ever.
TEST_F(StoreSpaceTest, AnErasureIsForgottenWhenNothingOlderIsLeft) {
  base_options_.segment_bytes = 256 * 1024;
  OpenStore();
  for (uint64_t id = 1; id <= 8; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(60'000, id)).ok());
  ASSERT_TRUE(Write(ChunkId{9}, 0, Pattern(200'000, 9)).ok());
  for (uint64_t id = 1; id <= 9; ++id) ASSERT_TRUE(Erase(ChunkId{id}).ok());
  ASSERT_TRUE(Write(ChunkId{100}, 0, Pattern(250'000, 100)).ok());
  for (uint64_t id = 200; id < 206; ++id) {  // what repeats the erasures is in mostly dead segments
    ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(200'000, id)).ok());
    ASSERT_TRUE(Erase(ChunkId{id}).ok());
    Reopen();
    ASSERT_TRUE(store_->Reclaim().ok());
  }
  EXPECT_EQ(*ReadAll(ChunkId{100}), Pattern(250'000, 100));
  size_t erasures = 0;
  for (const fs::path& path : Segments(directory_)) {
    const auto file = SegmentFile::Open(directory_ + "/segments", *ParseSegmentFileName(path.filename().string()), false);
    ASSERT_TRUE(file.ok());
    SegmentScanner scanner(*file, 0, *(*file)->Size());
    while (const auto item = scanner.Next()) erasures += item->record.type == RecordType::kErase && item->record.chunk <= ChunkId{9};
  }
  EXPECT_EQ(erasures, 0u);
}

TEST_F(StoreSpaceTest, ReadersAreNotDisturbedByReclaim) {
  base_options_.segment_bytes = 256 * 1024;
  OpenStore();
  for (uint64_t id = 1; id <= 8; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(100'000, id)).ok());
  std::atomic<bool> stop{false};
  std::atomic<int> errors{0};
  std::atomic<int> reads{0};
  std::thread reader([&] {
    while (!stop) {
      for (uint64_t id = 1; id <= 8; ++id) {
        const auto data = ReadAll(ChunkId{id});
        if (!data.ok() || *data != Pattern(100'000, id)) ++errors;
        ++reads;
      }
    }
  });
  for (int round = 0; round < 15; ++round) {
    // Same bytes again: the old places die while the reader reads.
    for (uint64_t id = 100; id < 104; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(100'000, id)).ok());
    for (uint64_t id = 100; id < 104; ++id) ASSERT_TRUE(Erase(ChunkId{id}).ok());
    EXPECT_TRUE(store_->Reclaim().ok());
  }
  while (reads < 50) std::this_thread::yield();
  stop = true;
  reader.join();
  EXPECT_EQ(errors, 0);
}

TEST_F(StoreSpaceTest, LossOfPowerAfterReclaimLosesNothingThatWasFlushed) {
  base_options_.segment_bytes = 256 * 1024;
  OpenStore();
  for (uint64_t id = 1; id <= 40; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(20'000, id)).ok());
  Reopen();
  for (uint64_t id = 1; id <= 40; ++id) {
    if (id % 4 != 0) {
      ASSERT_TRUE(Erase(ChunkId{id}).ok());
    }
  }
  ASSERT_TRUE(store_->Flush().ok());
  EXPECT_GT(*store_->Reclaim(), 400'000u);
  const fs::path last = Segments(directory_).back();
  const uint64_t synced = env_.SyncedSize(last);
  ContinueWith(CopyDirectory());
  fs::resize_file(directory_ + "/segments/" + last.filename().string(), synced);
  env_.boot.low++;
  OpenStore();
  for (uint64_t id = 4; id <= 40; id += 4) {
    const auto data = ReadAll(ChunkId{id});
    ASSERT_TRUE(data.ok()) << data.status().ToString();
    EXPECT_TRUE(*data == Pattern(20'000, id));
  }
  EXPECT_EQ(store_->Usage().chunks, 10u);
}

TEST(ReadPinsTest, WaitingEndsWhenTheEarlierReadersAreDone) {
  ReadPins pins;
  auto earlier = std::make_unique<ReadPins::Pin>(&pins);
  std::atomic<bool> released{false};
  std::atomic<bool> waiting{false};
  std::thread waiter([&] {
    waiting = true;
    pins.WaitForEarlier();
    EXPECT_TRUE(released);
  });
  while (!waiting) std::this_thread::yield();
  released = true;
  earlier.reset();
  waiter.join();
}

TEST_F(StoreSpaceTest, DamageTravelsWithTheDataWhenASegmentIsEmptied) {
  base_options_.segment_bytes = 256 * 1024;
  OpenStore();
  for (uint64_t id = 1; id <= 6; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(60'000, id)).ok());
  const fs::path first = Segments(directory_).front();
  FlipByte(first, Find(first, Pattern(60'000, 1)) + 30'000);
  for (uint64_t id = 2; id <= 6; ++id) ASSERT_TRUE(Erase(ChunkId{id}).ok());
  ReclaimAll();
  EXPECT_FALSE(fs::exists(first));
  EXPECT_TRUE(Info(ChunkId{1}).corrupt);
  EXPECT_EQ(ReadAll(ChunkId{1}).code(), StatusCode::kCorrupt);
}

// The disk may try for seconds before it gives up, and changes wait meanwhile.
// All that lives in the first segment is chunk 2, of which the drive cannot read a page.
class StoreBadSectorTest : public StoreSpaceTest {
 protected:
  void SetUp() override {
    base_options_.segment_bytes = 4 << 20;
    OpenStore();
    for (uint64_t id = 1; id <= 9; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(1 << 20, id)).ok());
    first_ = Segments(directory_).front();
    const uint64_t bad = Find(first_, Pattern(1 << 20, 2)) + 500'000;
    store_.reset();
    env_.unreadable_file = first_;
    env_.unreadable_page = static_cast<int64_t>(bad / 4096);
    OpenStore();
    for (const uint64_t id : {1, 3, 4}) ASSERT_TRUE(Erase(ChunkId{id}).ok());
  }
  fs::path first_;
};

TEST_F(StoreBadSectorTest, WritesGoOnWhileTheDriveTriesAndAreNotUndoneByTheMove) {
  std::future<Status> written;
  env_.on_unreadable = [&] {
    if (written.valid()) return;
    written = std::async(std::launch::async, [&] { return Write(ChunkId{2}, 4096, Pattern(200 * 4096, 77)); });
    EXPECT_EQ(written.wait_for(std::chrono::seconds(20)), std::future_status::ready);
  };
  ReclaimAll();
  ASSERT_TRUE(written.valid() && written.get().ok());
  Bytes expected = Pattern(1 << 20, 2);
  std::ranges::copy(Pattern(200 * 4096, 77), expected.begin() + 4096);
  EXPECT_TRUE(*ReadAll(ChunkId{2}) == expected);
}

TEST_F(StoreBadSectorTest, AnOverwriteThatIsNotOnDiskRemovesNoSegment) {
  store_->WarnBeforeGivingBack([&](std::span<const uint32_t>) { EXPECT_TRUE(Write(ChunkId{2}, 0, Pattern(1 << 20, 77)).ok()); });
  ASSERT_TRUE(store_->Reclaim().ok());
  EXPECT_TRUE(fs::exists(first_));
}

TEST_F(StoreBadSectorTest, WhatCannotBeReadIsTriedOnceAndTheRestOfItsSegmentGivenBack) {
  std::vector<ChunkId> reported;
  store_->ReportDamageTo([&](ChunkId chunk, uint64_t, uint64_t, const std::string&) { reported.push_back(chunk); });
  ReclaimAll();
  ReclaimAll();
  ASSERT_TRUE(fs::exists(first_));
  EXPECT_EQ(reported, std::vector{ChunkId{2}});
  EXPECT_TRUE(Info(ChunkId{2}).corrupt);
  struct stat left {};
  ASSERT_EQ(stat(first_.c_str(), &left), 0);
  EXPECT_LT(left.st_blocks * 512, (1 << 20) + 100'000);
  // Repaired, which replaces what it held.
  ASSERT_TRUE(Erase(ChunkId{2}).ok());
  ReclaimAll();
  EXPECT_FALSE(fs::exists(first_));
}

TEST_F(StoreSpaceTest, TheReserveRefusesWritesButNotDeletes) {
  base_options_.reserve_bytes = 10 << 20;
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(50'000, 1)).ok());
  store_.reset();
  env_.free_bytes = (10 << 20) + 100'000;
  OpenStore();
  ASSERT_TRUE(Write(ChunkId{1}, 0, Pattern(50'000, 2)).ok());
  env_.free_bytes = (10 << 20) + 1000;
  store_.reset();
  OpenStore();
  const Status refused = Write(ChunkId{2}, 0, Pattern(50'000, 2));
  EXPECT_EQ(refused.code(), StatusCode::kNoSpace);
  EXPECT_NE(refused.message().find(directory_), std::string::npos);
  EXPECT_FALSE(Known(ChunkId{2}));
  EXPECT_EQ(store_->SyncStart(ChunkId{3}, epoch_, Stamp{epoch_, 1}, 10 << 20).code(), StatusCode::kNoSpace);
  ReplicaInfo info;
  EXPECT_TRUE(store_->Seal(chunk_, Stamp{epoch_, 1}, &info).ok());
  EXPECT_TRUE(store_->PrepareDelete(chunk_, Epoch{20}, &info).ok());
  EXPECT_TRUE(Erase(chunk_).ok());
  EXPECT_TRUE(store_->Flush().ok());
  env_.free_bytes = -1;
}

TEST_F(StoreSpaceTest, AFullDiskGivesTheSpaceOfDeletesBackWithoutFurtherWrites) {
  base_options_.reserve_bytes = 10 << 20;
  base_options_.segment_bytes = 64 << 20;  // everything is in the active one
  OpenStore();
  for (uint64_t id = 1; id <= 8; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(1 << 20, id)).ok());
  for (uint64_t id = 1; id <= 2; ++id) ASSERT_TRUE(Erase(ChunkId{id}).ok());
  EXPECT_EQ(ReclaimAll(), 0u) << "with room left a quarter is not worth a segment";
  env_.free_bytes = (10 << 20) + 1000;
  EXPECT_GT(ReclaimAll(), (2u << 20) - 16384);
  env_.free_bytes = -1;
  for (uint64_t id = 3; id <= 8; ++id) EXPECT_TRUE(*ReadAll(ChunkId{id}) == Pattern(1 << 20, id));
}

TEST_F(StoreSpaceTest, ANoSpaceErrorInTheMiddleOfAnAppendLeavesNothingBehind) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(50'000, 1)).ok());
  const Stamp before = Info(chunk_).accepted;
  env_.write_limit = 20'000;
  EXPECT_EQ(Write(chunk_, 10'000, Pattern(50'000, 2)).code(), StatusCode::kNoSpace);
  EXPECT_FALSE(store_->failed());
  EXPECT_EQ(Info(chunk_).accepted, before);
  env_.write_limit = -1;
  ASSERT_TRUE(Write(ChunkId{7}, 0, Pattern(30'000, 3)).ok());
  ContinueWith(CopyDirectory());
  OpenStore();
  EXPECT_FALSE(store_->amnesic());
  EXPECT_EQ(*ReadAll(chunk_), Pattern(50'000, 1));
  EXPECT_EQ(*ReadAll(ChunkId{7}), Pattern(30'000, 3));
}

// A file system of 64 MiB.
class StoreSmallDiskTest : public StoreSpaceTest {
 protected:
  void SetUp() override {
    fs::create_directory(small_);
    mounted_ = mount("none", small_.c_str(), "tmpfs", 0, "size=64m") == 0;
    if (!mounted_) GTEST_SKIP() << "no permission to mount a tmpfs";
    directory_ = small_ + "/disk";
  }
  void TearDown() override {
    store_.reset();
    if (mounted_) umount2(small_.c_str(), MNT_DETACH);
  }
  // Somebody else takes all that is free.
  void FillByOthers() {
    std::ofstream filler(small_ + "/filler", std::ios::binary | std::ios::app);
    const std::string block(4096, 'x');
    while (filler.write(block.data(), static_cast<std::streamsize>(block.size())).flush()) {
    }
  }
  void OthersGoAway() { fs::remove(small_ + "/filler"); }
  bool HoldsSpare() const {
    struct stat stat {};
    return ::stat((directory_ + "/SPARE").c_str(), &stat) == 0 && stat.st_blocks > 0;
  }

  const std::string small_ = root_ + "/small";
  bool mounted_ = false;
};

TEST_F(StoreSmallDiskTest, ADiskThatOthersFilledToTheLastBlockOpensDeletesAndGivesBack) {
  base_options_.segment_bytes = 4 << 20;
  OpenStore();
  EXPECT_TRUE(HoldsSpare());
  for (uint64_t id = 1; id <= 30; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(1 << 20, id)).ok());
  ASSERT_TRUE(store_->Flush().ok());
  FillByOthers();
  for (uint64_t id = 1; id <= 10; ++id) ASSERT_TRUE(Erase(ChunkId{id}).ok()) << id;
  EXPECT_GT(ReclaimAll(), 8u << 20);
  FillByOthers();
  Reopen();  // with nothing free
  ASSERT_TRUE(store_ != nullptr);
  EXPECT_EQ(Write(ChunkId{100}, 0, Pattern(1 << 20, 1)).code(), StatusCode::kNoSpace);
  for (uint64_t id = 11; id <= 30; ++id) EXPECT_TRUE(*ReadAll(ChunkId{id}) == Pattern(1 << 20, id)) << id;
  EXPECT_FALSE(store_->failed());
  OthersGoAway();
  EXPECT_EQ(ReclaimAll(), 0u);
  EXPECT_TRUE(HoldsSpare()) << "there is room for it again";
  EXPECT_TRUE(Write(ChunkId{100}, 0, Pattern(1 << 20, 1)).ok());
}

// RocksDB leaves a replaced file that was being read until its next flush, which may need the room.
TEST_F(StoreSmallDiskTest, ReplacedIndexFilesGoBeforeTheSpaceThatIsSetAside) {
  OpenStore();
  ASSERT_TRUE(Write(ChunkId{1}, 0, Pattern(1 << 20, 1)).ok());
  ASSERT_TRUE(Write(ChunkId{2}, 0, Pattern(1 << 20, 2)).ok());
  const std::string replaced = directory_ + "/index/000001.sst";
  std::ofstream(replaced) << std::string(8 << 20, 'x');
  FillByOthers();
  ASSERT_TRUE(Erase(ChunkId{1}).ok());
  EXPECT_FALSE(fs::exists(replaced));
  EXPECT_TRUE(HoldsSpare());
  FillByOthers();
  ASSERT_TRUE(Erase(ChunkId{2}).ok());
  EXPECT_FALSE(HoldsSpare()) << "there is nothing else left";
}

TEST_F(StoreSmallDiskTest, MovingLeavesTheRoomThatGivingBackTakes) {
  base_options_.segment_bytes = 1 << 20;
  OpenStore();
  // Small chunks: nothing between them can be punched, so space comes back by moving only.
  uint64_t written = 0;
  while (Write(ChunkId{written + 1}, 0, Pattern(4096, written)).ok()) ++written;
  EXPECT_GT(written, 8000u);
  ASSERT_TRUE(store_->Flush().ok());
  FillByOthers();
  fs::resize_file(small_ + "/filler", std::max<uintmax_t>(fs::file_size(small_ + "/filler"), 2 << 20) - (2 << 20));
  const uint64_t before = AllocatedBytes(directory_);
  uint64_t live = 0;
  int refused = 0;
  for (uint64_t id = 1; id <= written; ++id) {
    if (id % 3 == 0) {
      ++live;
      continue;
    }
    Status erased = Erase(ChunkId{id});
    // What the master does: once more, a moment later. The index may be writing a file that replaces others.
    for (int tries = 0; erased.code() == StatusCode::kNoSpace && tries < 1000; ++tries) {
      refused += tries == 0;
      if (tries > 0) std::this_thread::sleep_for(std::chrono::milliseconds(10));
      (void)store_->Reclaim();
      erased = Erase(ChunkId{id});
    }
    ASSERT_TRUE(erased.ok()) << id << ": " << erased.ToString();
  }
  EXPECT_LT(refused, 20);
  // The first ones may have no room for moving yet, but make some.
  for (int tries = 0; AllocatedBytes(directory_) >= before * 2 / 3 && tries < 1000; ++tries) {
    if (tries > 10) std::this_thread::sleep_for(std::chrono::milliseconds(10));
    (void)store_->Reclaim();
  }
  ReclaimAll();
  EXPECT_LT(AllocatedBytes(directory_), before * 2 / 3);
  EXPECT_EQ(store_->Usage().chunks, live);
  for (uint64_t id = 3; id <= written; id += 99) EXPECT_TRUE(*ReadAll(ChunkId{id}) == Pattern(4096, id - 1)) << id;
  EXPECT_FALSE(store_->failed());
}

TEST_F(StoreSmallDiskTest, ARealFullDiskIsSurvived) {
  OpenStore();
  uint64_t written = 0;
  Status status;
  while ((status = Write(ChunkId{written + 1}, 0, Pattern(1 << 20, written))).ok()) ++written;
  EXPECT_EQ(status.code(), StatusCode::kNoSpace);
  EXPECT_GT(written, 30u);
  // Somebody else takes the rest, the reserve too.
  FillByOthers();
  EXPECT_EQ(Write(ChunkId{500}, 0, Pattern(1 << 20, 1)).code(), StatusCode::kNoSpace);
  EXPECT_FALSE(store_->failed());
  for (uint64_t i = 0; i < written; i += 7) EXPECT_TRUE(*ReadAll(ChunkId{i + 1}) == Pattern(1 << 20, i));
  OthersGoAway();
  for (uint64_t i = 0; i < written; ++i) ASSERT_TRUE(Erase(ChunkId{i + 1}).ok());
  EXPECT_GT(ReclaimAll(), (written - 2) << 20);
  EXPECT_TRUE(Write(ChunkId{600}, 0, Pattern(1 << 20, 6)).ok());
}

}  // namespace
}  // namespace cairn::chunkserver
