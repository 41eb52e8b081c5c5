// Files of a store that were damaged at rest: flipped, zeroed, cut off, unreadable.
#include <unistd.h>

#include <algorithm>
#include <fstream>

#include "tests/store/store_recovery_fixture.h"

namespace cairn::chunkserver {
namespace {

namespace fs = std::filesystem;
using replication::ReplicaInfo;

// Zeros where records were are damage, also at the end of a segment that others follow.
TEST_F(StoreRecoveryTest, RecordsThatBecameZerosAreMissed) {
  base_options_.segment_bytes = 256 * 1024;
  OpenStore();
  for (uint64_t id = 1; id <= 10; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(50'000, id)).ok());
  ASSERT_GE(Segments(directory_).size(), 2u);
  CrashWith([&] {
    const fs::path first = Segments(directory_).front();
    const uint64_t size = fs::file_size(first);
    constexpr uint64_t kHeadBytes = 144 + 20 + 13 * 4;  // one extent of 13 blocks
    fs::resize_file(first, Find(first, Pattern(50'000, 4)) - kHeadBytes);
    fs::resize_file(first, size);
  });
  EXPECT_TRUE(store_->amnesic());
  EXPECT_TRUE(Known(ChunkId{3}));
  EXPECT_FALSE(Known(ChunkId{4}));
  EXPECT_TRUE(Known(ChunkId{10}));
}

TEST_F(StoreRecoveryTest, DamageBelowTheSyncPointIsNotTakenForATornTail) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(8192, 1)).ok());
  ASSERT_TRUE(store_->Flush().ok());
  ASSERT_TRUE(Write(other_, 0, Pattern(8192, 2)).ok());
  CrashWith([&] {
    FlipByte(LastSegment(), Find(LastSegment(), Pattern(8192, 1)) + 5000);
    env_.boot.low++;
  });
  // The record of the other chunk says that the first one had been synced.
  EXPECT_EQ(*ReadAll(other_), Pattern(8192, 2));
  EXPECT_TRUE(Info(chunk_).corrupt);
  EXPECT_EQ(ReadAll(chunk_).code(), StatusCode::kCorrupt);
  EXPECT_FALSE(Info(other_).corrupt);
}

TEST_F(StoreRecoveryTest, ADamagedHeadDoesNotHideWhatComesAfterIt) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(8192, 1)).ok());
  ASSERT_TRUE(Write(other_, 0, Pattern(8192, 2)).ok());
  CrashWith([&] { FlipByte(LastSegment(), Find(LastSegment(), Pattern(8192, 1)) - 10); });
  EXPECT_EQ(*ReadAll(other_), Pattern(8192, 2));
  EXPECT_FALSE(Known(chunk_));
  EXPECT_TRUE(store_->amnesic()) << "a lost record may have been an acknowledged change";
}

// Later records of the chunk carry its newest stamp: by that alone the replica would pass for complete, with an old block in it.
TEST_F(StoreRecoveryTest, AChunkThatMissesARecordInTheMiddleIsNotRead) {
  const ChunkId begun_again{77};
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(8192, 1)).ok());
  ASSERT_TRUE(Write(begun_again, 0, Pattern(8192, 1)).ok());
  ASSERT_TRUE(Write(other_, 0, Pattern(8192, 2)).ok());
  ASSERT_TRUE(Write(chunk_, 0, Pattern(4096, 3)).ok());
  ASSERT_TRUE(Write(begun_again, 0, Pattern(4096, 4)).ok());
  ASSERT_TRUE(Write(chunk_, 4096, Pattern(4096, 5)).ok());
  ASSERT_TRUE(Write(other_, 4096, Pattern(4096, 6)).ok());
  epoch_ = Epoch{11};
  ASSERT_TRUE(Write(begun_again, 4096, Pattern(4096, 7)).ok());
  CrashWith([&] {
    for (const uint64_t seed : {3, 4}) FlipByte(LastSegment(), Find(LastSegment(), Pattern(4096, seed)) - 10);
  });
  EXPECT_TRUE(store_->amnesic());
  for (const ChunkId chunk : {chunk_, begun_again}) {
    EXPECT_TRUE(Info(chunk).corrupt);
    EXPECT_EQ(ReadAll(chunk).code(), StatusCode::kDamaged);
  }
  EXPECT_FALSE(Info(other_).corrupt);
  EXPECT_TRUE(ReadAll(other_).ok());

  Reopen();
  EXPECT_EQ(ReadAll(chunk_).code(), StatusCode::kDamaged) << "known for good";
  // An operator's word ends it,
  EXPECT_TRUE(Info(begun_again).missed);
  ASSERT_TRUE(store_->TakeAsItIs(begun_again).ok());
  CrashWith([&] { fs::remove_all(directory_ + "/index"); });
  EXPECT_TRUE(ReadAll(begun_again).ok());
  // or a sync from an intact replica.
  const Stamp base = Info(chunk_).accepted;
  const Bytes whole = Pattern(8192, 8);
  ASSERT_TRUE(store_->SyncStart(chunk_, epoch_, base, whole.size()).ok());
  const std::vector<uint32_t> checksums = {BlockChecksum(chunk_, 0, std::span(whole).first(4096)),
                                           BlockChecksum(chunk_, 1, std::span(whole).last(4096))};
  ASSERT_TRUE(store_->SyncWrite(chunk_, 0, whole, checksums).ok());
  replication::ReplicaInfo info;
  ASSERT_TRUE(store_->SyncFinish(chunk_, base, &info).ok());
  EXPECT_FALSE(info.corrupt);
  EXPECT_EQ(*ReadAll(chunk_), whole);
}

// The log is read in pieces of many records.
TEST_F(StoreRecoveryTest, AnUnreadablePageTakesOnlyTheRecordsInItAway) {
  constexpr uint64_t kChunks = 20;
  constexpr size_t kBytes = 3000;
  for (const uint64_t victim : {uint64_t{7}, kChunks}) {
    ContinueWith(root_ + "/disk" + std::to_string(victim));
    OpenStore();
    for (uint64_t id = 1; id <= kChunks; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(kBytes, id)).ok());
    ASSERT_TRUE(store_->Flush().ok());
    ASSERT_TRUE(Write(other_, 0, Pattern(kBytes, 99)).ok());
    CrashWith([&] {
      env_.boot.low++;
      env_.unreadable_file = LastSegment();
      env_.unreadable_page = static_cast<int64_t>(Find(LastSegment(), Pattern(kBytes, victim)) / 4096);
    });
    uint64_t readable = 0;
    for (uint64_t id = 1; id <= kChunks; ++id) {
      const auto data = Known(ChunkId{id}) ? ReadAll(ChunkId{id}) : Result<Bytes>(Bytes());
      readable += data.ok() && *data == Pattern(kBytes, id);
    }
    EXPECT_GE(readable, kChunks - 3) << "a page has parts of three records at most";
    EXPECT_LT(readable, kChunks);
  }
}

TEST_F(StoreRecoveryTest, ALogThatEndsInAnUnreadablePageGoesOnInANewSegment) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(50'000, 1)).ok());
  ASSERT_TRUE(Write(other_, 0, Pattern(6000, 2)).ok());
  store_.reset();
  env_.unreadable_file = LastSegment();
  env_.unreadable_page = static_cast<int64_t>((fs::file_size(LastSegment()) - 1) / 4096);
  OpenStore();
  ASSERT_NE(store_, nullptr);
  EXPECT_EQ(Segments(directory_).size(), 2u);
  EXPECT_EQ(*ReadAll(chunk_), Pattern(50'000, 1));
  EXPECT_EQ(ReadAll(other_).code(), StatusCode::kCorrupt);
  ASSERT_TRUE(store_->SetEpochFloor(Epoch{1}).ok());
  ASSERT_TRUE(Write(ChunkId{99}, 0, Pattern(100, 3)).ok());
  Reopen();
  EXPECT_EQ(*ReadAll(ChunkId{99}), Pattern(100, 3));
  EXPECT_EQ(*ReadAll(chunk_), Pattern(50'000, 1));
}

TEST_F(StoreRecoveryTest, AFlippedByteIsFoundByTheStoreAndByTheReader) {
  OpenStore();
  const Bytes data = Pattern(50'000, 1);
  ASSERT_TRUE(Write(chunk_, 0, data).ok());
  FlipByte(LastSegment(), Find(LastSegment(), data) + 20'000);
  EXPECT_EQ(ReadAll(chunk_, true).code(), StatusCode::kCorrupt);
  EXPECT_EQ(ReadAll(chunk_, false).code(), StatusCode::kCorrupt);
  // The blocks beside it are served.
  wire::ReadRequest request{chunk_, Info(chunk_).accepted, true, 0, 16'384};
  EXPECT_TRUE(store_->Read(request, true).ok());
  uint64_t length = 0;
  const auto digests = store_->Digests({chunk_, Stamp{}, 0, 65'536}, &length);
  ASSERT_TRUE(digests.ok());
  EXPECT_EQ(digests->front(), wire::Digest{});

  EXPECT_FALSE(Info(chunk_).corrupt);
  ASSERT_TRUE(store_->MarkCorrupt(chunk_, 20'000).ok());
  EXPECT_TRUE(Info(chunk_).corrupt);
  Reopen();
  EXPECT_TRUE(Info(chunk_).corrupt);
}

TEST_F(StoreRecoveryTest, APartialWriteNeverBlessesADamagedBlock) {
  OpenStore();
  const Bytes data = Pattern(12'288, 1);
  ASSERT_TRUE(Write(chunk_, 0, data).ok());
  FlipByte(LastSegment(), Find(LastSegment(), data) + 5000);
  const Stamp before = Info(chunk_).accepted;
  EXPECT_EQ(Write(chunk_, 4100, Pattern(10, 2)).code(), StatusCode::kCorrupt);
  EXPECT_EQ(Info(chunk_).accepted, before);
  EXPECT_TRUE(Info(chunk_).corrupt);
  EXPECT_EQ(Truncate(chunk_, 6000).code(), StatusCode::kCorrupt);
  EXPECT_EQ(Zero(chunk_, 4100, 10).code(), StatusCode::kCorrupt);
  // Replacing the whole block is no problem.
  EXPECT_TRUE(Write(chunk_, 4096, Pattern(4096, 3)).ok());
  EXPECT_TRUE(ReadAll(chunk_).ok());
}

TEST_F(StoreRecoveryTest, ATruncatedSegmentIsReportedByReads) {
  base_options_.segment_bytes = 256 * 1024;
  OpenStore();
  for (uint64_t id = 1; id <= 20; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(50'000, id)).ok());
  store_.reset();
  const fs::path first = Segments(directory_).front();
  fs::resize_file(first, 20'000);
  fs::remove(Segments(directory_)[1]);
  OpenStore();
  int good = 0;
  int bad = 0;
  for (uint64_t id = 1; id <= 20; ++id) {
    const auto data = ReadAll(ChunkId{id}, false);
    if (data.ok()) {
      EXPECT_EQ(*data, Pattern(50'000, id));
      ++good;
    } else {
      EXPECT_EQ(data.code(), StatusCode::kCorrupt);
      EXPECT_NE(data.status().message().find(".seg"), std::string::npos);
      ++bad;
    }
  }
  EXPECT_GT(good, 5);
  EXPECT_GE(bad, 5);
  ASSERT_TRUE(Write(ChunkId{99}, 0, Pattern(100, 99)).ok());
}

TEST_F(StoreRecoveryTest, ATruncatedLastSegmentDoesNotTakeNewRecordsInItsPlace) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(50'000, 1)).ok());
  store_.reset();
  fs::resize_file(LastSegment(), 10'000);
  OpenStore();
  EXPECT_EQ(ReadAll(chunk_).code(), StatusCode::kCorrupt);
  ASSERT_TRUE(Write(other_, 0, Pattern(50'000, 2)).ok());
  EXPECT_EQ(Segments(directory_).size(), 2u);
  Reopen();
  EXPECT_EQ(*ReadAll(other_), Pattern(50'000, 2));
}

// The blocks of its first record were moved when that segment was removed, and nothing was written to the chunk since. The record of the move
// is damaged: what is left has the newest stamp, and a hole where the data was.
TEST_F(StoreRecoveryTest, AChunkThatMissesItsLastMoveIsNotRead) {
  base_options_.segment_bytes = 256 * 1024;
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(40'960, 1)).ok());
  for (uint64_t id = 100; id < 106; ++id) ASSERT_TRUE(Write(ChunkId{id}, 0, Pattern(40'960, id)).ok());
  ASSERT_EQ(Segments(directory_).size(), 2u);
  const fs::path removed = Segments(directory_).front();
  ASSERT_TRUE(Write(chunk_, 40'960, Pattern(40'960, 2)).ok());
  for (uint64_t id = 100; id < 105; ++id) ASSERT_TRUE(Erase(ChunkId{id}).ok());
  ASSERT_TRUE(store_->Reclaim().ok());
  ASSERT_FALSE(fs::exists(removed));
  ASSERT_TRUE(Write(other_, 0, Pattern(8192, 3)).ok());
  const Stamp newest = Info(chunk_).accepted;
  CrashWith([&] {
    FlipByte(LastSegment(), Find(LastSegment(), Pattern(40'960, 1)) - 10);
    fs::remove_all(directory_ + "/index");
  });
  EXPECT_EQ(Info(chunk_).accepted, newest);
  EXPECT_TRUE(Info(chunk_).corrupt) << "it is repaired from another replica";
  EXPECT_EQ(ReadAll(chunk_).code(), StatusCode::kDamaged);
  EXPECT_EQ(*ReadAll(other_), Pattern(8192, 3)) << "all segments since its first record are there";
}

TEST_F(StoreRecoveryTest, ADestroyedIndexIsBuiltAgain) {
  base_options_.segment_bytes = 256 * 1024;
  OpenStore();
  for (uint64_t id = 1; id <= 30; ++id) ASSERT_TRUE(Write(ChunkId{id}, id * 10, Pattern(30'000, id)).ok());
  for (uint64_t id = 1; id <= 30; id += 3) ASSERT_TRUE(Erase(ChunkId{id}).ok());
  for (uint64_t id = 2; id <= 30; id += 3) ASSERT_TRUE(Zero(ChunkId{id}, 5000, 10'000).ok());
  ASSERT_TRUE(store_->Reclaim().ok());
  std::map<uint64_t, Bytes> expected;
  for (uint64_t id = 1; id <= 30; ++id) {
    if (id % 3 != 1) expected[id] = *ReadAll(ChunkId{id});
  }
  const StoreUsage usage = store_->Usage();
  for (const char* damage : {"remove", "garbage", "CURRENT", "truncated tables"}) {
    store_.reset();
    const fs::path index = directory_ + "/index";
    for (const auto& entry : fs::directory_iterator(index)) {
      const std::string name = entry.path().filename().string();
      if (std::string_view(damage) == "garbage" && name.starts_with("MANIFEST")) {
        std::ofstream(entry.path()) << std::string(5000, 'x');
      }
      if (std::string_view(damage) == "truncated tables" && name.ends_with(".sst"))
        fs::resize_file(entry.path(), 10);
    }
    if (std::string_view(damage) == "remove") fs::remove_all(index);
    if (std::string_view(damage) == "CURRENT") fs::remove(index / "CURRENT");
    OpenStore();
    ASSERT_NE(store_, nullptr) << damage;
    EXPECT_FALSE(store_->amnesic());
    EXPECT_EQ(store_->Usage().chunks, expected.size()) << damage;
    EXPECT_EQ(store_->Usage().used_bytes, usage.used_bytes) << damage;
    for (const auto& [id, data] : expected) EXPECT_TRUE(*ReadAll(ChunkId{id}) == data) << damage << " " << id;
  }
}

TEST_F(StoreRecoveryTest, WhatWasCutOffInAnUnreadablePageDoesNotComeBack) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(100, 1)).ok());
  ASSERT_TRUE(Write(other_, 0, Pattern(6000, 2)).ok());
  Reopen();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(100, 3)).ok());
  CrashWith([&] {
    env_.boot.low++;
    env_.unreadable_file = LastSegment();
    env_.unreadable_page = 1;
  });
  ASSERT_TRUE(store_->SetEpochFloor(Epoch{100}).ok());
  ASSERT_TRUE(store_->Begin(chunk_, Epoch{101}, Info(chunk_).accepted, nullptr).ok());
  ASSERT_EQ(*ReadAll(chunk_), Pattern(100, 1));
  CrashWith([&] { env_.unreadable_file.clear(); });
  EXPECT_EQ(*ReadAll(chunk_), Pattern(100, 1));
}

TEST_F(StoreRecoveryTest, WhatWasCutOffStaysAwayWhenTheNextSegmentIsDead) {
  base_options_.segment_bytes = 256 * 1024;
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(100, 1)).ok());
  ASSERT_TRUE(Write(other_, 0, Pattern(6000, 2)).ok());
  Reopen();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(100, 3)).ok());
  CrashWith([&] {
    env_.unreadable_file = LastSegment();
    env_.unreadable_page = 1;
  });
  const fs::path successor = LastSegment().filename();
  ASSERT_TRUE(store_->SetEpochFloor(Epoch{100}).ok());
  epoch_ = Epoch{101};
  ASSERT_TRUE(store_->Begin(chunk_, epoch_, Info(chunk_).accepted, nullptr).ok());
  for (uint64_t i = 0; i < 8; ++i) ASSERT_TRUE(Write(ChunkId{99}, 0, Pattern(50'000, i)).ok());
  ASSERT_TRUE(store_->Reclaim().ok());
  for (int rebuilds = 0; rebuilds < 2; ++rebuilds) {
    CrashWith([&] {
      env_.unreadable_file.clear();
      fs::remove_all(directory_ + "/index");
    });
    EXPECT_TRUE(*ReadAll(chunk_) == Pattern(100, 1));
    ASSERT_TRUE(store_->Reclaim().ok());
  }
  // It goes after the segment whose end it names.
  ASSERT_TRUE(Erase(other_).ok());
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(store_->Reclaim().ok());
  EXPECT_GT(Segments(directory_).front().filename(), successor);
}

TEST_F(StoreRecoveryTest, AFlippedByteInTheLastHeadIsAmnesia) {
  for (const size_t bytes : {100, 100'000}) {
    // Magic, CRC, size of the table (twice), of the payload, number of extents, chunk, size of the extent.
    for (const uint64_t at : {0, 4, 12, 13, 18, 21, 40, 153}) {
      ContinueWith(root_ + "/disk" + std::to_string(bytes + at));
      OpenStore();
      ASSERT_TRUE(Write(chunk_, 0, Pattern(bytes, 1)).ok());
      const uint64_t payload = Find(LastSegment(), Pattern(bytes, 1));
      const uint64_t head_bytes = payload % kBlockBytes == 0 ? kBlockBytes : 144 + 20 + 4 * BlocksTouched(0, bytes);
      CrashWith([&] { FlipByte(LastSegment(), payload - head_bytes + at); });
      EXPECT_TRUE(store_->amnesic()) << "byte " << at << " of the head of a write of " << bytes;
    }
  }
}

TEST_F(StoreRecoveryTest, AFlippedByteInAShortLastBlockIsDamage) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(100, 1)).ok());
  ASSERT_TRUE(Write(chunk_, 0, Pattern(100, 2)).ok());
  CrashWith([&] { FlipByte(LastSegment(), Find(LastSegment(), Pattern(100, 2)) + 50); });
  EXPECT_EQ(Info(chunk_).accepted.seq, 2u);
  EXPECT_TRUE(Info(chunk_).corrupt);
}

TEST_F(StoreRecoveryTest, AnUnreadableLastHeadIsNoHalfWrittenRecord) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(5000, 1)).ok());
  ASSERT_TRUE(Write(chunk_, 0, Pattern(100'000, 2)).ok());
  ASSERT_TRUE(store_->Flush().ok());
  CrashWith([&] {
    env_.unreadable_file = LastSegment();
    env_.unreadable_page = static_cast<int64_t>((Find(LastSegment(), Pattern(100'000, 2)) - 1) / 4096);
  });
  EXPECT_TRUE(store_->amnesic());
}

}  // namespace
}  // namespace cairn::chunkserver
