// The record format, the writer and the reader, over a file in memory.
#include <gtest/gtest.h>

#include <future>
#include <latch>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "client/client.h"
#include "client/records/record_appender.h"
#include "client/records/record_follower.h"
#include "tests/records/memory_storage.h"

namespace cairn::client {
namespace {

class RecordsTest : public ::testing::Test {
 protected:
  using Batch = std::vector<std::string_view>;
  using Texts = std::vector<std::string>;

  RecordAppender Writer(const RecordWriterOptions& options = {}) {
    return {std::make_unique<MemoryRecordStorage>(file), "/q", ++producers, options};
  }
  RecordFollower Reader(uint64_t offset = 0) {
    return {std::make_unique<MemoryRecordStorage>(file), "/q", offset};
  }
  std::vector<uint64_t> Store(const Batch& batch) {
    const Appended appended = Writer().Append(batch);
    EXPECT_TRUE(appended.status.ok()) << appended.status.ToString();
    return appended.offsets;
  }
  // Up to the end or the first error, which goes to `ending`.
  Texts ReadAll(uint64_t offset = 0) {
    RecordFollower reader = Reader(offset);
    Texts texts;
    for (ending = reader.Start(); ending.ok();) {
      const auto next = reader.Next(0);
      ending = next.status();
      if (!next.ok() || !next->has_value()) break;
      texts.push_back((*next)->bytes);
    }
    return texts;
  }
  // Counts duplicates too.
  size_t StoredFrames() const {
    size_t count = 0;
    for (size_t at = 0; at < file.bytes.size(); at += kEndMarkBytes)
      count += StartsWithRecordHead(at, std::string_view(file.bytes).substr(at)) ? 1 : 0;
    return count;
  }

  MemoryRecordFile file;
  uint64_t producers = 0;
  Status ending;
};

TEST_F(RecordsTest, FramesRoundTripOnlyWholeAndInTheirPlace) {
  std::mt19937_64 random(7);
  for (int round = 0; round < 2000; ++round) {
    std::string payload(random() % 100, 0);
    for (char& c : payload) c = static_cast<char>(random());
    const uint64_t offset = (random() >> 8) * kEndMarkBytes;
    const RecordContent content{random(), random(), payload};
    std::string bytes;
    EncodeRecordFrame(offset, content, &bytes);
    const RecordFrame frame = DecodeRecordFrame(offset, bytes);
    ASSERT_EQ(frame.length, bytes.size());
    ASSERT_EQ(frame.content.payload, payload);
    ASSERT_EQ(frame.content.producer, content.producer);
    ASSERT_EQ(frame.content.sequence, content.sequence);
    ASSERT_EQ(DecodeRecordFrame(offset + kEndMarkBytes, bytes).kind, RecordFrame::Kind::kDamaged);
    bytes.resize(random() % bytes.size());
    ASSERT_EQ(DecodeRecordFrame(offset, bytes).kind, RecordFrame::Kind::kIncomplete);
  }
}

TEST_F(RecordsTest, EveryFlippedBitIsReported) {
  file.chunk_bytes = 96;
  Store({"one", "", "after padding"});
  for (char& byte : file.bytes) {
    for (int bit = 0; bit < 8; ++bit) {
      byte = static_cast<char>(byte ^ (1 << bit));
      ASSERT_LT(ReadAll().size(), 3u);
      ASSERT_FALSE(ending.ok());
      byte = static_cast<char>(byte ^ (1 << bit));
    }
  }
  EXPECT_EQ(ReadAll(), (Texts{"one", "", "after padding"}));
}

TEST_F(RecordsTest, AFrameInsideARecordIsNoBoundary) {
  Store({"inner"});
  const std::string quoted = "1234" + file.bytes;
  const uint64_t outer = Store({quoted}).at(0);
  for (uint64_t offset = 1; offset < file.bytes.size() + 20; ++offset)
    EXPECT_EQ(Reader(offset).Start().ok(), offset == outer || offset == file.bytes.size()) << offset;
  EXPECT_EQ(Reader(UINT64_MAX).Start().code(), StatusCode::kInvalidArgument);
}

TEST_F(RecordsTest, FailuresCauseNeitherLossNorDuplicates) {
  constexpr size_t kThreads = 6;
  constexpr size_t kRecords = 300;
  RecordAppender plain = Writer();
  RecordAppender syncing = Writer({.sync = true});
  file.failure_percent = 10;
  const auto produce = [&](size_t thread) {
    std::map<uint64_t, std::string> sent;
    while (sent.size() < kRecords) {
      const std::string text(sent.size() * 37 % 900, static_cast<char>('a' + thread));
      const Appended appended = (thread % 2 == 0 ? plain : syncing).Append(Batch(3, text));
      if (!appended.status.ok()) break;
      for (const uint64_t offset : appended.offsets) {
        EXPECT_TRUE(sent.lower_bound(offset) == sent.end()) << "out of order";
        sent[offset] = text;
      }
    }
    return sent;
  };
  std::vector<std::future<std::map<uint64_t, std::string>>> threads(kThreads);
  for (size_t i = 0; i < kThreads; ++i) threads[i] = std::async(std::launch::async, produce, i);
  std::map<uint64_t, std::string> read, acknowledged;
  RecordFollower reader = Reader();
  while (read.size() < kThreads * kRecords) {
    const auto next = reader.Next(60'000);
    ASSERT_TRUE(next.ok() && next->has_value()) << next.status().ToString();
    ASSERT_TRUE(read.emplace((*next)->offset, (*next)->bytes).second);
  }
  for (auto& thread : threads) acknowledged.merge(thread.get());
  EXPECT_EQ(read, acknowledged);
  EXPECT_EQ(StoredFrames(), read.size());
}

TEST_F(RecordsTest, WaitingThreadsShareAMutationAndOutliveAnInterruptedSender) {
  RecordAppender writer = Writer();
  std::vector<std::future<Appended>> others(3);
  std::latch queued(3);
  const auto append = [&] {
    bool counted = false;
    const InterruptScope polled_in_the_queue([&] {
      if (!std::exchange(counted, true)) queued.count_down();
      return false;
    });
    return writer.Append(Batch{"b"});
  };
  file.on_confirm = [&] {
    if (file.mutations > 1) return Status::Ok();
    for (auto& other : others) other = std::async(std::launch::async, append);
    queued.wait();
    return Status(StatusCode::kInterrupted, "signal");
  };
  EXPECT_EQ(writer.Append(Batch{"a"}).status.code(), StatusCode::kMayHaveCommitted);
  for (auto& other : others) EXPECT_TRUE(other.get().status.ok());
  EXPECT_EQ(file.mutations, 2u);
  EXPECT_EQ(ReadAll(), (Texts{"a", "b", "b", "b"}));
}

TEST_F(RecordsTest, AFailedBatchTellsWhatIsStoredAndTheWriterGoesOn) {
  file.chunk_bytes = 80;
  RecordAppender writer = Writer({.retry_ms = 0});
  file.on_submit = [&] {
    return file.bytes.empty() ? Status::Ok() : Status(StatusCode::kQuotaExceeded, "full");
  };
  const Appended refused = writer.Append(Batch{"a", "b", "c"});
  EXPECT_EQ(refused.status.code(), StatusCode::kQuotaExceeded);
  EXPECT_EQ(refused.offsets, (std::vector<uint64_t>{0, 40}));

  file.on_submit = Status::Ok;
  file.on_confirm = [] { return Status(StatusCode::kNoQuorum, "silence"); };
  EXPECT_EQ(writer.Append(Batch{"d"}).status.code(), StatusCode::kMayHaveCommitted);
  file.on_confirm = Status::Ok;
  EXPECT_EQ(writer.Append(Batch{"e"}).offsets, std::vector<uint64_t>{120});
  EXPECT_EQ(ReadAll(), (Texts{"a", "b", "d", "e"}));
}

TEST_F(RecordsTest, OnlyASyncingWriterWaitsForDisks) {
  Store({"a"});
  EXPECT_EQ(file.synced_bytes, 0u);
  EXPECT_TRUE(Writer({.sync = true}).Append(Batch{"b"}).status.ok());
  EXPECT_EQ(file.synced_bytes, file.bytes.size());
}

TEST_F(RecordsTest, ABatchPastALimitStoresNothing) {
  file.chunk_bytes = 64 << 20;
  const std::string largest(kMaxRecordBytes, 'x');
  const std::string larger = largest + "x";
  for (const Batch& batch : {Batch{"fits", larger}, Batch(kMaxBatchRecords + 1), Batch(65, largest)})
    EXPECT_EQ(Writer().Append(batch).status.code(), StatusCode::kArgumentTooBig);
  EXPECT_TRUE(file.bytes.empty());
  Store(Batch(9, largest));
  EXPECT_TRUE(ReadAll() == Texts(9, largest));
}

TEST_F(RecordsTest, AnOpenWriterRefusesForeignBytesAndARemovedFile) {
  RecordAppender writer = Writer();
  ASSERT_TRUE(writer.Append(Batch{"a"}).status.ok());
  file.bytes.append(8, '\0');
  EXPECT_EQ(writer.Append(Batch{"b"}).status.code(), StatusCode::kCorrupt);
  file.bytes.assign(40, 'x');
  EXPECT_EQ(writer.Append(Batch{"b"}).status.code(), StatusCode::kInvalidArgument);
  file.removed = true;
  EXPECT_EQ(writer.Append(Batch{"b"}).status.code(), StatusCode::kStaleHandle);
  EXPECT_EQ(file.mutations, 1u);
}

TEST_F(RecordsTest, AReaderNoticesAFileThatWasWrittenAnew) {
  Store({"same"});
  RecordFollower reader = Reader(file.bytes.size());
  ASSERT_TRUE(reader.Start().ok());
  EXPECT_FALSE(reader.Next(0)->has_value());
  file.bytes.clear();
  for (int records = 0; records < 3; ++records) {
    EXPECT_EQ(reader.Next(0).code(), StatusCode::kStaleHandle) << records;
    Store({"same"});
  }
}

TEST_F(RecordsTest, AReaderDropsDuplicates) {
  for (const RecordContent& content : {RecordContent{1, 0, "a"}, {2, 0, "b"}, {1, 0, "a"}, {1, 5, "c"}})
    EncodeRecordFrame(file.bytes.size(), content, &file.bytes);
  EXPECT_EQ(ReadAll(), (Texts{"a", "b", "c"}));
}

TEST_F(RecordsTest, ARecordIsNotSentAgainIfItsPlaceWasTrimmedBeforeTheOutcomeWasKnown) {
  file.on_confirm = [this, first = true]() mutable {
    if (!std::exchange(first, false)) return Status::Ok();
    std::fill_n(file.bytes.begin(), file.bytes.size() - kEndMarkBytes, 0);
    return Status(StatusCode::kLeaseLost, "frozen");
  };
  RecordAppender writer = Writer();
  EXPECT_EQ(writer.Append(Batch{"one"}).status.code(), StatusCode::kMayHaveCommitted);
  EXPECT_EQ(writer.Append(Batch{"two"}).offsets, std::vector<uint64_t>{40});
}

TEST_F(RecordsTest, AnEmptyFileCanBeSealedAndASealIsNoEndMark) {
  MemoryRecordStorage storage(file);
  ASSERT_TRUE(SealRecordFile(storage).ok());
  EXPECT_FALSE(StartsWithEndMark(0, file.bytes));
  EXPECT_EQ(ReadAll(kRecordsEnd), Texts());
  EXPECT_TRUE(ending.ok());
  EXPECT_EQ(Writer().Append(Batch{"late"}).status.code(), StatusCode::kSealed);
}

TEST(TimeMarksTest, StayBoundedAndAreThinnedInProportionToTheirAge) {
  std::mt19937 random(1);
  std::string text;
  TimeMark newest;
  for (int i = 0; i < 20'000; ++i) {
    newest = {newest.offset + 40 + random() % 1000 * 8, newest.unix_seconds + kTimeMarkSeconds,
              static_cast<uint32_t>(random())};
    text = WithTimeMark(text, newest);
  }
  const std::vector<TimeMark> marks = ParseTimeMarks(text);
  ASSERT_EQ(marks.back(), newest);
  for (size_t i = 1; i < marks.size(); ++i)
    EXPECT_LE(marks[i].unix_seconds - marks[i - 1].unix_seconds,
              (newest.unix_seconds - marks[i].unix_seconds) / 4 + kTimeMarkSeconds);
  for (int i = 0; i < 2'000; ++i) {
    std::string damaged = text;
    damaged[random() % damaged.size()] = static_cast<char>(random());
    EXPECT_EQ(ParseTimeMarks(WithTimeMark(damaged, newest)).back().offset, newest.offset);
  }
}

}  // namespace
}  // namespace cairn::client
