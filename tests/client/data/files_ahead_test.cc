// Read-ahead from file to file.
#include "client/read/files_ahead.h"

#include <gtest/gtest.h>

#include <map>

#include "tests/client/data/fake_cluster.h"

namespace cairn::client {
namespace {

using testing::FakeCluster;
using testing::Pattern;

class FilesAheadTest : public ::testing::Test {
 protected:
  static inline const uint64_t kChunkBytes = testing::ClusterOptions{}.chunk_bytes;
  static constexpr uint64_t kFiles = 200;

  // The fake master knows one file. Each of its chunks stands for a small one here, with its index as the inode.
  void SetUp() override { Start(std::chrono::hours(1)); }
  void Start(std::chrono::milliseconds patience) {
    ahead_.emplace(&ahead_context_, patience);
    context_.ahead = &*ahead_;
  }
  void Make(uint64_t first, uint64_t last, size_t bytes = 5000) {
    auto writer = cluster_.NewFile();
    cluster_.OpenForWriting(*writer, kChunkBytes * (kFiles + 1));
    for (uint64_t inode = first; inode <= last; ++inode) {
      content_[inode] = Pattern(bytes, static_cast<int>(++written_));
      ASSERT_TRUE(writer->Write(inode * kChunkBytes, content_[inode], {}).ok());
    }
    ASSERT_EQ(cluster_.Release(*writer).ToString(), "ok");
  }
  ChunkPlace PlaceOf(uint64_t inode) {
    ChunkPlace place = cluster_.master().Chunk(inode);
    place.index = 0;
    return place;
  }
  // As the client does it; in pieces, as the kernel may.
  void Read(uint64_t inode) {
    ahead_->OnRead(InodeId(inode), [this](InodeId after, InodeId through) {
      std::vector<SmallFile> known;
      for (auto it = content_.upper_bound(after.value()); it != content_.upper_bound(through.value()); ++it)
        known.push_back({InodeId(it->first), PlaceOf(it->first)});
      return known;
    });
    auto file = MakeFileData(context_, InodeId(inode), kChunkBytes);
    file->AttachRead(content_[inode].size(), {PlaceOf(inode)});
    std::vector<std::byte> got(content_[inode].size());
    for (size_t at = 0; at < got.size(); at += 4096) {
      const auto read = file->Read(at, std::span(got).subspan(at, std::min<size_t>(4096, got.size() - at)));
      ASSERT_TRUE(read.ok()) << read.status().ToString();
    }
    EXPECT_TRUE(got == content_[inode]) << "inode " << inode;
  }
  bool AskedFor(uint64_t inode) { return ahead_->Find(PlaceOf(inode).chunk, PlaceOf(inode).sealed) != nullptr; }
  FilesAhead::FileRef Arrived(uint64_t inode) {
    FilesAhead::FileRef file = ahead_->Find(PlaceOf(inode).chunk, PlaceOf(inode).sealed);
    if (file != nullptr) file->bytes.wait();
    return file;
  }

  FakeCluster cluster_;
  FileDataContext context_ = cluster_.context();
  const FilesAhead::Context ahead_context_{context_.transport, context_.servers, context_.clock, context_.counters, context_.options};
  std::optional<FilesAhead> ahead_;
  std::map<uint64_t, std::vector<std::byte>> content_;
  uint64_t written_ = 0;
};

TEST_F(FilesAheadTest, FromTheThirdFileInARowOnEachIsThereAndAskedForOnce) {
  Make(1, kFiles);
  Read(1);
  EXPECT_EQ(ahead_->files(), 0u);
  Read(2);
  const uint64_t before = cluster_.counters().requests - ahead_->files();
  for (uint64_t inode = 3; inode <= kFiles; ++inode) {
    ASSERT_TRUE(AskedFor(inode)) << inode;
    Read(inode);
  }
  EXPECT_EQ(cluster_.counters().requests - before, kFiles - 2);
  EXPECT_EQ(ahead_->files(), 0u) << "what was read is not kept";
}

TEST_F(FilesAheadTest, TheSameInTheOrderOfAListingWhichHasTheNewestFirst) {
  Make(1, kFiles);
  Read(kFiles);
  Read(kFiles - 1);
  const uint64_t before = cluster_.counters().requests - ahead_->files();
  for (uint64_t inode = kFiles - 2; inode >= 1; --inode) {
    ASSERT_TRUE(AskedFor(inode)) << inode;
    Read(inode);
  }
  EXPECT_EQ(cluster_.counters().requests - before, kFiles - 2);
  EXPECT_EQ(ahead_->files(), 0u);
}

TEST_F(FilesAheadTest, ThreadsThatOvertakeEachOtherKeepTheirRun) {
  Make(1, kFiles);
  for (uint64_t inode = 1; inode <= 10; ++inode) Read(inode);
  for (uint64_t inode = 11; inode < 100; inode += 2) {
    Read(inode + 1);
    Read(inode);
  }
  EXPECT_TRUE(AskedFor(115));
}

TEST_F(FilesAheadTest, NothingIsGuessedForWhoJumps) {
  Make(1, kFiles);
  for (const uint64_t inode : {100, 20, 180, 60, 140, 140, 130}) Read(inode);
  EXPECT_EQ(ahead_->files(), 0u);
}

TEST_F(FilesAheadTest, ProgramsSideBySideHaveARunEach) {
  Make(1, kFiles);
  for (uint64_t step = 1; step <= 40; ++step) {
    for (const uint64_t first : {0, 50, 100, 150}) {
      EXPECT_TRUE(step < 3 || AskedFor(first + step)) << first + step;
      Read(first + step);
      ASSERT_LE(ahead_->files(), FilesAhead::kMaxFiles);
    }
  }
}

TEST_F(FilesAheadTest, LargeFilesAreLeftOut) {
  Make(1, 2);
  Make(3, 3, FilesAhead::kMaxFileBytes + 1);
  Make(4, 4, FilesAhead::kMaxFileBytes);
  Read(1);
  Read(2);
  EXPECT_FALSE(AskedFor(3));
  EXPECT_TRUE(AskedFor(4));
  Read(3);
  Read(4);
}

TEST_F(FilesAheadTest, AFileThatWasWrittenSinceIsReadAnew) {
  Make(1, 3);
  Read(1);
  Read(2);
  ASSERT_NE(Arrived(3), nullptr);
  Make(3, 3);
  Read(3);
}

TEST_F(FilesAheadTest, WhatFailsItsChecksumIsReadElsewhereAndReported) {
  context_.options.hedge_after_ms = 60'000;  // a hedged read may end before the bad replica has answered
  Make(1, 20);
  Read(1);
  for (uint64_t inode = 3; inode <= 20; ++inode) {
    const ChunkPlace place = PlaceOf(inode);
    const auto good = *cluster_.server(1).Find(place.chunk);
    for (int number : {1, 2, 3}) cluster_.server(number).Corrupt(place.chunk, 10);
    ahead_->OnRead(InodeId(inode - 1), [&](InodeId, InodeId) { return std::vector<SmallFile>{{InodeId(inode), place}}; });
    const FilesAhead::FileRef asked = Arrived(inode);
    ASSERT_NE(asked, nullptr);
    for (int number : {1, 2, 3}) {
      if (cluster_.server(number).id() != asked->server) cluster_.server(number).Put(place.chunk, good);
    }
    auto file = MakeFileData(context_, InodeId(inode), kChunkBytes);
    file->AttachRead(place.length, {place});
    std::vector<std::byte> got(place.length);
    ASSERT_TRUE(file->Read(0, got).ok());
    EXPECT_TRUE(got == content_[inode]);
    ASSERT_TRUE(FakeCluster::Eventually([&] { return cluster_.master().Reports().size() == inode - 2; })) << inode;
    EXPECT_EQ(cluster_.master().Reports().back().server, asked->server);
  }
}

TEST_F(FilesAheadTest, ACarrierThatIsSilentHoldsNobodyUp) {
  Start(std::chrono::milliseconds(50));
  Make(1, 20);
  Read(1);
  for (int number : {1, 2, 3}) cluster_.server(number).Hold();
  ahead_->OnRead(InodeId(2), [this](InodeId, InodeId) { return std::vector<SmallFile>{{InodeId(3), PlaceOf(3)}}; });
  const FilesAhead::FileRef asked = ahead_->Find(PlaceOf(3).chunk, PlaceOf(3).sealed);
  ASSERT_NE(asked, nullptr);
  for (uint32_t number : {1, 2, 3}) {
    if (ServerId(number) != asked->server) cluster_.server(static_cast<int>(number)).Release();
  }
  Read(3);
  EXPECT_TRUE(cluster_.directory().trust().Distrusted(asked->server, context_.clock->NowNanos()));
  for (uint64_t inode = 4; inode <= 20; ++inode) Read(inode);
}

}  // namespace
}  // namespace cairn::client
