// Stops of every kind: killed processes, lost power, torn records, errors of the disk.
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <thread>

#include "tests/store/store_recovery_fixture.h"

namespace cairn::chunkserver {
namespace {

namespace fs = std::filesystem;
using replication::ReplicaInfo;

TEST_F(StoreRecoveryTest, AKilledProcessLosesNothingThatWasApplied) {
#ifdef CAIRN_THREAD_SANITIZER
  GTEST_SKIP() << "the thread sanitizer does not follow the threads of a forked process";
#endif
  int applied[2];
  ASSERT_EQ(pipe(applied), 0);
  const pid_t child = fork();
  ASSERT_GE(child, 0);
  if (child == 0) {
    // No clean close: it is killed while it writes.
    close(applied[0]);
    auto store = TryOpen();
    if (!store.ok()) _exit(1);
    store_ = std::move(*store);
    for (uint64_t i = 0;; ++i) {
      if (!Write(ChunkId{i % 50 + 1}, i * 1000, Pattern(3000, i)).ok()) _exit(2);
      if (write(applied[1], &i, sizeof(i)) != sizeof(i)) _exit(3);
    }
  }
  close(applied[1]);
  uint64_t last = 0;
  while (last < 400) ASSERT_EQ(read(applied[0], &last, sizeof(last)), static_cast<ssize_t>(sizeof(last)));
  ASSERT_EQ(kill(child, SIGKILL), 0);
  int status = 0;
  ASSERT_EQ(waitpid(child, &status, 0), child);
  ASSERT_TRUE(WIFSIGNALED(status));
  while (read(applied[0], &last, sizeof(last)) == static_cast<ssize_t>(sizeof(last))) {
  }
  close(applied[0]);

  OpenStore();
  EXPECT_FALSE(store_->amnesic());
  for (uint64_t id = 1; id <= 50; ++id) {
    uint64_t newest = last - (last % 50 + 51 - id) % 50;  // the last acknowledged write of this chunk
    const auto data = ReadAll(ChunkId{id});
    ASSERT_TRUE(data.ok()) << data.status().ToString();
    ASSERT_GE(data->size(), newest * 1000 + 3000);
    const Bytes expected = Pattern(3000, newest);
    EXPECT_TRUE(
        std::equal(expected.begin(), expected.end(), data->begin() + static_cast<ptrdiff_t>(newest * 1000)));
    EXPECT_GE(Info(ChunkId{id}).accepted.seq, newest / 50 + 1);
  }
}

TEST_F(StoreRecoveryTest, AHalfWrittenRecordIsCutOff) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(5000, 1)).ok());
  ASSERT_TRUE(Write(other_, 0, Pattern(100'000, 2)).ok());
  CrashWith([&] { fs::resize_file(LastSegment(), fs::file_size(LastSegment()) - 50'000); });
  EXPECT_FALSE(store_->amnesic());
  EXPECT_FALSE(Known(other_));
  EXPECT_EQ(*ReadAll(chunk_), Pattern(5000, 1));
  // What is written now stands where the torn record stood.
  ASSERT_TRUE(Write(other_, 0, Pattern(10, 3)).ok());
  CrashWith([] {});
  EXPECT_EQ(*ReadAll(other_), Pattern(10, 3));
}

// A process that is killed inside a write leaves the first pages of it. Where the log was zeroed ahead the file is long enough for
// the whole record all the same.
TEST_F(StoreRecoveryTest, AHalfWrittenRecordInZerosWrittenAheadIsCutOff) {
  OpenStore();
  Bytes expected(20'000);
  for (uint64_t i = 0; i < 20; ++i) {
    const Bytes data = Pattern(20'000, i);
    ASSERT_TRUE(Write(chunk_, 0, data).ok());
    ASSERT_TRUE(store_->Flush().ok());
    expected = data;
  }
  const std::string synced = env_.SyncedContent(LastSegment());
  ASSERT_TRUE(Write(chunk_, 0, Pattern(20'000, 77)).ok());
  const uint64_t first_page = Find(LastSegment(), Pattern(20'000, 77)) / kBlockBytes;
  const uint64_t size = fs::file_size(LastSegment());
  ASSERT_GT(size, (first_page + 10) * kBlockBytes) << "nothing was zeroed ahead";
  CrashWith([&] { LosePages(LastSegment(), synced, [&](uint64_t page) { return page >= first_page + 2; }); });
  EXPECT_FALSE(store_->amnesic()) << "nobody was told that it was applied";
  EXPECT_FALSE(Info(chunk_).corrupt);
  EXPECT_EQ(Info(chunk_).accepted.seq, 20u);
  const auto data = ReadAll(chunk_);
  ASSERT_TRUE(data.ok()) << data.status().ToString();
  EXPECT_TRUE(*data == expected);
  // Damage of the last record is not taken for half a record.
  CrashWith([&] { FlipByte(LastSegment(), Find(LastSegment(), expected) + 5000); });
  EXPECT_EQ(Info(chunk_).accepted.seq, 20u);
  EXPECT_TRUE(Info(chunk_).corrupt);
}

TEST_F(StoreRecoveryTest, LossOfPowerKeepsWhatWasFlushedAndTellsOfAmnesia) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(20'000, 1)).ok());
  ASSERT_TRUE(store_->Flush().ok());
  const uint64_t synced = env_.SyncedSize(LastSegment());
  ASSERT_TRUE(Write(other_, 0, Pattern(20'000, 2)).ok());
  ASSERT_TRUE(Write(chunk_, 0, Pattern(20'000, 3)).ok());
  CrashWith([&] {
    // The head of the record reached the disk, its data did not.
    const uint64_t size = fs::file_size(LastSegment());
    fs::resize_file(LastSegment(), synced + 1000);
    fs::resize_file(LastSegment(), size);
    env_.boot.low++;
  });
  EXPECT_TRUE(store_->amnesic());
  EXPECT_FALSE(Known(other_));
  EXPECT_EQ(*ReadAll(chunk_), Pattern(20'000, 1));
  EXPECT_TRUE(Info(chunk_).amnesic);
  EXPECT_EQ(Info(chunk_).floor, std::nullopt) << "what it forgot may be of any epoch";
  // It stays amnesic over restarts until the master has set a floor.
  Reopen();
  EXPECT_TRUE(store_->amnesic());
  // Until then it confirms nothing: a promise that it forgot could be broken.
  EXPECT_EQ(store_->Fence(chunk_, Epoch{90}, nullptr).code(), StatusCode::kUnavailable);
  ASSERT_TRUE(store_->SetEpochFloor(Epoch{100}).ok());
  EXPECT_FALSE(store_->amnesic());
  EXPECT_EQ(Info(chunk_).promised, Epoch{100});
  Reopen();
  EXPECT_FALSE(store_->amnesic());
  // The disk may grant again, but what this replica forgot it still does not know: its answer is no full vote.
  EXPECT_TRUE(Info(chunk_).amnesic);
  EXPECT_EQ(Info(chunk_).floor, Epoch{100});
  CrashWith([&] { env_.boot.low++; });
  EXPECT_EQ(Info(chunk_).floor, std::nullopt) << "it lost power again, and the old floor says nothing about that";
  ASSERT_TRUE(store_->SetEpochFloor(Epoch{200}).ok());
  EXPECT_EQ(Info(chunk_).floor, Epoch{200});
}

TEST_F(StoreRecoveryTest, ALargeRecordIsNotBelievedWhenTheSmallOneBeforeItWasLost) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(5000, 1)).ok());
  ASSERT_TRUE(store_->Flush().ok());
  const std::string synced = env_.SyncedContent(LastSegment());
  ASSERT_TRUE(Write(other_, 0, Pattern(100, 2)).ok());
  // Written past the page cache: on disk at once, while the page with the record before it is not.
  ASSERT_TRUE(Write(other_, 8192, Pattern(100'000, 3)).ok());
  const uint64_t large_page = Find(LastSegment(), Pattern(100'000, 3)) / kBlockBytes - 1;
  CrashWith([&] {
    LosePages(LastSegment(), synced, [&](uint64_t page) { return page < large_page; });
    env_.boot.low++;
  });
  EXPECT_FALSE(Known(other_));
  EXPECT_EQ(*ReadAll(chunk_), Pattern(5000, 1));
}

// Killed, or out of memory, while it read its log. After a mere crash of the process only the last record is looked at closely.
TEST_F(StoreRecoveryTest, ALossOfPowerIsNotForgottenWhenTheNextStartFails) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(12'000, 1)).ok());
  ASSERT_TRUE(store_->Flush().ok());
  const std::string synced = env_.SyncedContent(LastSegment());
  ASSERT_TRUE(Write(chunk_, 0, Pattern(12'000, 2)).ok());
  ASSERT_TRUE(Write(other_, 0, Pattern(100, 3)).ok());
  const uint64_t lost = Find(LastSegment(), Pattern(12'000, 2)) / kBlockBytes + 1;  // its head is on disk
  CrashWith([&] {
    LosePages(LastSegment(), synced, [&](uint64_t page) { return page == lost; });
    env_.boot.low++;
    const std::string lock = directory_ + "/index/LOCK";
    fs::remove(lock);
    fs::create_directory(lock);
    const auto opened = TryOpen();
    ASSERT_FALSE(opened.ok());
    fs::remove(lock);
  });
  const auto data = ReadAll(chunk_);
  ASSERT_TRUE(data.ok()) << "synced before, and replaced by what was lost: " << data.status().ToString();
  EXPECT_TRUE(*data == Pattern(12'000, 1));
}

TEST_F(StoreRecoveryTest, LargeAndSmallRecordsAreFoundAgainOneAfterTheOther) {
  OpenStore();
  std::map<uint64_t, Bytes> written;
  for (uint64_t id = 1; id <= 12; ++id) {
    const size_t size = id % 3 == 0 ? 65'536 + id * 1000 : id * 700;
    written[id] = Pattern(size, id);
    ASSERT_TRUE(Write(ChunkId{id}, 0, written[id]).ok());
  }
  CrashWith([&] { fs::remove_all(directory_ + "/index"); });
  EXPECT_FALSE(store_->amnesic());
  for (const auto& [id, data] : written) EXPECT_TRUE(*ReadAll(ChunkId{id}) == data) << id;
}

// A log that is synced often is zeroed ahead: the zeros are neither records nor damage.
TEST_F(StoreRecoveryTest, ZerosAheadOfTheEndAreNoRecords) {
  OpenStore();
  const uint64_t before = AllocatedBytes(directory_);
  for (uint64_t i = 0; i < 20; ++i) {
    ASSERT_TRUE(Write(chunk_, i * 4096, Pattern(4096, i)).ok());
    ASSERT_TRUE(store_->Flush().ok());
    store_->PrepareFlushes();
  }
  ASSERT_GT(AllocatedBytes(directory_), before + 20 * 4096 + (128 << 10)) << "nothing was zeroed ahead";
  CrashWith([] {});
  EXPECT_FALSE(store_->amnesic());
  EXPECT_EQ(Info(chunk_).accepted.seq, 20u);
  for (uint64_t i = 20; i < 30; ++i) {
    ASSERT_TRUE(Write(chunk_, i * 4096, Pattern(4096, i)).ok());
    ASSERT_TRUE(store_->Flush().ok());
  }
  CrashWith([&] { env_.boot.low++; });
  EXPECT_EQ(Info(chunk_).accepted.seq, 30u);
  const auto data = ReadAll(chunk_);
  ASSERT_TRUE(data.ok()) << data.status().ToString();
  for (uint64_t i = 0; i < 30; ++i) {
    const Bytes expected = Pattern(4096, i);
    EXPECT_TRUE(std::equal(expected.begin(), expected.end(), data->begin() + static_cast<ptrdiff_t>(i * 4096)));
  }
}

TEST_F(StoreRecoveryTest, ABootAfterACleanCloseIsTrusted) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(20'000, 1)).ok());
  store_.reset();
  env_.boot.low++;
  OpenStore();
  EXPECT_FALSE(store_->amnesic());
  EXPECT_EQ(*ReadAll(chunk_), Pattern(20'000, 1));
}

TEST_F(StoreRecoveryTest, ATornEndAfterACleanCloseIsAmnesia) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(50'000, 1)).ok());
  ASSERT_TRUE(Write(other_, 0, Pattern(50'000, 2)).ok());
  store_.reset();
  // With the index gone too, nothing else remembers the record that was cut in two.
  fs::resize_file(LastSegment(), fs::file_size(LastSegment()) - 10'000);
  fs::remove_all(directory_ + "/index");
  OpenStore();
  EXPECT_TRUE(store_->amnesic());
  EXPECT_FALSE(Known(other_));
  EXPECT_EQ(*ReadAll(chunk_), Pattern(50'000, 1));
}

TEST_F(StoreRecoveryTest, AnErrorOfFdatasyncIsNeverForgotten) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(5000, 1)).ok());
  env_.sync_error = EIO;
  const Status first = store_->Flush();
  EXPECT_EQ(first.code(), StatusCode::kIoError);
  EXPECT_TRUE(store_->failed());
  EXPECT_TRUE(store_->amnesic());
  // The next fdatasync would succeed; it must not be believed.
  EXPECT_EQ(store_->Flush().code(), StatusCode::kIoError);
  EXPECT_EQ(Write(chunk_, 0, Pattern(10, 2)).code(), StatusCode::kIoError);
  EXPECT_EQ(Erase(chunk_).code(), StatusCode::kIoError);
  EXPECT_EQ(Info(chunk_).durable, Stamp{});
  EXPECT_NE(store_->failure().message().find(".seg"), std::string::npos);
  EXPECT_TRUE(ReadAll(chunk_).ok());
  Reopen();
  EXPECT_FALSE(store_->failed());
  EXPECT_TRUE(store_->amnesic()) << "the page cache may have dropped what could not be written";
}

TEST_F(StoreRecoveryTest, AnErrorOfWriteFailsTheDisk) {
  OpenStore();
  ASSERT_TRUE(Write(chunk_, 0, Pattern(5000, 1)).ok());
  env_.write_error = EIO;
  EXPECT_EQ(Write(chunk_, 0, Pattern(5000, 2)).code(), StatusCode::kIoError);
  env_.write_error = 0;
  EXPECT_TRUE(store_->failed());
  EXPECT_EQ(Write(other_, 0, Pattern(10, 3)).code(), StatusCode::kIoError);
  EXPECT_EQ(*ReadAll(chunk_), Pattern(5000, 1));
}

TEST_F(StoreRecoveryTest, ConcurrentWritersReadersAndFlushesAgree) {
  OpenStore();
  constexpr int kThreads = 4;
  std::vector<std::thread> threads;
  std::atomic<int> errors{0};
  for (int t = 0; t < kThreads; ++t) {
    threads.emplace_back([&, t] {
      const ChunkId mine{static_cast<uint64_t>(t) + 1};
      for (uint64_t i = 1; i <= 60; ++i) {
        if (!Write(mine, 0, Pattern(9000, i * 10 + static_cast<uint64_t>(t))).ok()) ++errors;
        ReplicaInfo before;
        if (!store_->Query(mine, &before).ok()) ++errors;
        if (i % 5 == 0) {
          ReplicaInfo after;
          if (!store_->Flush().ok() || !store_->Query(mine, &after).ok()) ++errors;
          if (after.durable < before.accepted) ++errors;
        }
        const auto data = ReadAll(mine);
        if (!data.ok() || *data != Pattern(9000, i * 10 + static_cast<uint64_t>(t))) ++errors;
      }
    });
  }
  threads.emplace_back([&] {
    for (int i = 0; i < 10; ++i) {
      if (!store_->Reclaim().ok()) ++errors;
    }
  });
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(errors, 0);
}

// A crash cannot show an index that changes in two steps, since the log is replayed. A reader can: it takes no lock.
TEST_F(StoreRecoveryTest, AReaderSeesBytesLengthAndStampOfOneMutation) {
  OpenStore();
  const auto content = [](uint64_t seq) { return Pattern(5000 + seq, seq); };
  ASSERT_TRUE(Write(chunk_, 0, content(1)).ok());
  std::atomic<bool> done{false};
  std::jthread writer([&] {
    for (uint64_t seq = 2; seq <= 1000; ++seq) EXPECT_TRUE(Write(chunk_, 0, content(seq)).ok());
    done = true;
  });
  while (!done) {
    const auto read = store_->Read({chunk_, Stamp{epoch_, 1}, /*exact=*/false, 0, 8192}, /*verify=*/true);
    ASSERT_TRUE(read.ok()) << read.status().ToString();
    ASSERT_TRUE(Bytes(read->data.bytes.begin(), read->data.bytes.end()) == content(read->stamp.seq)) << read->stamp.seq;
  }
}

TEST_F(StoreRecoveryTest, DurableAdvancesWhileOthersKeepWriting) {
  OpenStore();
  std::atomic<bool> stop{false};
  std::atomic<uint64_t> applied{0};
  std::thread writer([&] {
    while (!stop) {
      if (!Write(chunk_, 0, Pattern(100, 1)).ok()) return;
      ++applied;
    }
  });
  while (applied == 0) std::this_thread::yield();
  for (int i = 0; i < 20; ++i) {
    const Stamp before = Info(chunk_).accepted;
    ASSERT_TRUE(store_->Flush().ok());
    EXPECT_GE(Info(chunk_).durable, before);
  }
  stop = true;
  writer.join();
}

TEST_F(StoreRecoveryTest, AHalfWrittenHeadIsNoAmnesia) {
  constexpr uint64_t kBeforeFirstPayload = 160 + 168;
  for (const uint64_t zeros_ahead : {0, 65'536}) {
    // The first page ends in the header, behind it, in the extent, in the checksums, behind the head.
    for (const uint64_t written : {8, 16, 136, 144, 152, 168, 184}) {
      ContinueWith(root_ + "/disk" + std::to_string(zeros_ahead + written));
      OpenStore();
      ASSERT_TRUE(Write(chunk_, 0, Pattern(kBlockBytes - kBeforeFirstPayload - written, 1)).ok());
      ASSERT_TRUE(Write(other_, 0, Pattern(20'000, 2)).ok());
      ASSERT_EQ(Find(LastSegment(), Pattern(20'000, 2)), kBlockBytes - written + 184);
      CrashWith([&] {
        fs::resize_file(LastSegment(), kBlockBytes);
        fs::resize_file(LastSegment(), kBlockBytes + zeros_ahead);
      });
      EXPECT_FALSE(store_->amnesic()) << written << " bytes, then " << zeros_ahead << " zeros";
      EXPECT_TRUE(Known(chunk_));
      EXPECT_FALSE(Known(other_));
    }
  }
}

}  // namespace
}  // namespace cairn::chunkserver
