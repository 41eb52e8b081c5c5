// The ends of files that are read again by who wrote them.
#include "client/write/written_tails.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

#include "tests/client/data/fake_cluster.h"

namespace cairn::client {
namespace {

using testing::FakeCluster;
using testing::Pattern;
using wire::MessageType;

constexpr TimeSpec kNow{.seconds = 1000};

std::vector<std::byte> ReadAll(FileData& file) {
  std::vector<std::byte> bytes(file.Size() + 100);
  const auto got = file.Read(0, bytes);
  EXPECT_TRUE(got.ok()) << got.status().ToString();
  bytes.resize(got.ok() ? *got : 0);
  return bytes;
}

TEST(WrittenTailsTest, WhatIsReadIsWhatAStampStandsFor) {
  WrittenTails tails(1 << 20);
  const auto data = Pattern(1000, 1);
  const ChunkId chunk(7);
  const Stamp sealed{Epoch(3), 1};
  std::vector<std::byte> out(1500);
  EXPECT_FALSE(tails.Read(chunk, {}, 8192, out));
  tails.Put(chunk, 8192, data);
  EXPECT_FALSE(tails.Read(chunk, sealed, 8192, out)) << "not sealed yet";
  EXPECT_FALSE(tails.Read(chunk, {}, 8191, out)) << "in front of it";
  ASSERT_TRUE(tails.Read(chunk, {}, 8192, out));
  EXPECT_TRUE(std::equal(data.begin(), data.end(), out.begin()));
  EXPECT_TRUE(std::all_of(out.begin() + 1000, out.end(), [](std::byte b) { return b == std::byte{0}; }));
  tails.Seal(chunk, sealed);
  EXPECT_FALSE(tails.Read(chunk, {}, 8192, out));
  EXPECT_FALSE(tails.Read(chunk, {Epoch(4), 1}, 8192, out)) << "somebody wrote since";
  ASSERT_TRUE(tails.Read(chunk, sealed, 9191, std::span(out).first(2)));
  EXPECT_EQ(out[0], data[999]);
  EXPECT_EQ(out[1], std::byte{0});
}

TEST(WrittenTailsTest, TheLeastRecentlyUsedLeave) {
  WrittenTails tails(10'000);
  std::vector<std::byte> out(10);
  for (uint64_t i = 1; i <= 3; ++i) tails.Put(ChunkId(i), 0, Pattern(3000, 1));
  ASSERT_TRUE(tails.Read(ChunkId(1), {}, 0, out));
  tails.Put(ChunkId(4), 0, Pattern(3000, 1));
  EXPECT_LE(tails.bytes(), 10'000u);
  EXPECT_TRUE(tails.Read(ChunkId(1), {}, 0, out));
  EXPECT_FALSE(tails.Read(ChunkId(2), {}, 0, out));
  for (uint64_t i = 1; i <= 4; ++i) tails.Erase(ChunkId(i));
  EXPECT_EQ(tails.bytes(), 0u);
}

// As the kernel asks: for the page that it does not have.
std::vector<std::byte> ReadTail(FileData& file) {
  const uint64_t from = file.Size() / 4096 * 4096;
  std::vector<std::byte> bytes(4096);
  const auto got = file.Read(from, bytes);
  EXPECT_TRUE(got.ok()) << got.status().ToString();
  bytes.resize(got.ok() ? *got : 0);
  return bytes;
}
std::vector<std::byte> TailOf(const std::vector<std::byte>& data) {
  return {data.begin() + static_cast<ptrdiff_t>(data.size() / 4096 * 4096), data.end()};
}

TEST(RereadTest, TheEndOfAFileIsReadAgainWithoutARequest) {
  FakeCluster cluster({.written_bytes = 1 << 20});
  for (const size_t bytes : {100u, 9000u, 300'000u}) {
    SCOPED_TRACE(bytes);
    const auto data = Pattern(bytes, 2);
    auto file = cluster.NewFile();
    cluster.OpenForWriting(*file);
    ASSERT_TRUE(cluster.master().Announce(InodeId(7), cluster.master().NewLease(), 0, 1, {}).ok());
    file->AttachWrite(cluster.master().NewLease(), 0, cluster.master().Chunks());
    for (size_t at = 0; at < bytes; at += 100'000)
      ASSERT_TRUE(file->Write(at, std::span(data).subspan(at, std::min<size_t>(100'000, bytes - at)), kNow).ok());
    ASSERT_TRUE(file->Flush().ok());
    EXPECT_TRUE(ReadTail(*file) == TailOf(data)) << "under the write lease";
    ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
    file->AttachRead(data.size(), cluster.master().Chunks());
    EXPECT_TRUE(ReadTail(*file) == TailOf(data)) << "under a read lease";
    auto later = cluster.NewFile();
    later->AttachRead(data.size(), cluster.master().Chunks());
    EXPECT_TRUE(ReadTail(*later) == TailOf(data)) << "opened again";
    EXPECT_EQ(cluster.requests(MessageType::kRead), 0);
    cluster.master().Shrink(0, 4 << 20);
  }
}

// The seal is of what was written before it: what came while it was on its way may never arrive.
TEST(RereadTest, WhatCameBehindASealIsNotTakenForIt) {
  FakeCluster cluster({.written_bytes = 1 << 20});
  const auto sealed = Pattern(100, 1);
  const auto later = Pattern(100, 2);
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, sealed, kNow).ok());
  ASSERT_TRUE(file->Flush().ok());
  for (int number : {1, 2, 3}) cluster.server(number).Hold();
  (void)file->SealIdle(0);
  ASSERT_TRUE(FakeCluster::Eventually([&] { return cluster.server(1).held() > 0; }));
  cluster.master().RefuseAnnounce(Status(StatusCode::kUnavailable, "the master is away"));
  ASSERT_TRUE(file->Write(0, later, kNow).ok());
  std::this_thread::sleep_for(std::chrono::milliseconds(150));  // it leaves the buffer, and waits for its chunk
  for (int number : {1, 2, 3}) cluster.server(number).Release();
  ASSERT_TRUE(FakeCluster::Eventually([&] { return file->SealIdle(0).to_tell; }));
  cluster.master().Apply(file->TakeCommit());
  file->Detach();  // the lease is lost, and what was behind the seal with it
  file->AttachRead(100, cluster.master().Chunks());
  EXPECT_TRUE(ReadTail(*file) == sealed);
}

// Everything that changes a small file, by this client and by another one, against a model.
TEST(RereadTest, WhatIsReadIsAlwaysWhatWasWrittenLast) {
  FakeCluster cluster({.chunk_bytes = 1 << 20, .written_bytes = 1 << 20});
  std::mt19937_64 random(11);
  std::vector<std::byte> model;
  auto file = cluster.NewFile();
  const auto attach = [&] { file->AttachWrite(cluster.master().NewLease(), model.size(), cluster.master().Chunks()); };
  attach();
  int reread = 0;
  for (int step = 0; step < 2000; ++step) {
    // Mostly around the end, as it is what is kept.
    const uint64_t back = random() % 6000;
    const uint64_t at = random() % 4 == 0 ? random() % 20'000 : model.size() - std::min<uint64_t>(back, model.size());
    const size_t n = 1 + random() % (random() % 2 == 0 ? 9000 : 500);
    SCOPED_TRACE("step " + std::to_string(step));
    switch (random() % 10) {
      case 0:
      case 1: {
        const auto bytes = Pattern(n, static_cast<uint32_t>(step));
        ASSERT_TRUE(file->Write(at, bytes, kNow).ok());
        model.resize(std::max(model.size(), at + n));
        std::copy(bytes.begin(), bytes.end(), model.begin() + static_cast<ptrdiff_t>(at));
        break;
      }
      case 2: {
        const uint64_t size = random() % 3 == 0 || model.size() > 60'000 ? 0 : at;
        if (size < model.size()) {
          ASSERT_TRUE(file->TruncationSeq(size).ok());
          cluster.master().Shrink(size, 1 << 20);
        }
        ASSERT_TRUE(file->Truncate(size, kNow).ok());
        model.resize(size);
        break;
      }
      case 3:
        if (at >= model.size()) break;
        ASSERT_TRUE(file->Zero(at, n, kNow).ok());
        std::fill(model.begin() + static_cast<ptrdiff_t>(at),
                  model.begin() + static_cast<ptrdiff_t>(std::min(model.size(), at + n)), std::byte{0});
        break;
      case 4:
        ASSERT_TRUE(file->Flush().ok());
        break;
      case 5: {
        ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
        const int before = cluster.requests(MessageType::kRead);
        file->AttachRead(model.size(), cluster.master().Chunks());
        ASSERT_TRUE(ReadTail(*file) == TailOf(model));
        if (model.size() % 4096 != 0 && cluster.requests(MessageType::kRead) == before) ++reread;
        ASSERT_TRUE(ReadAll(*file) == model);
        if (random() % 2 == 0) file = cluster.NewFile();
        attach();
        break;
      }
      case 6:
        (void)file->SealIdle(0);  // it goes on while the next steps are done
        break;
      default:
        ASSERT_TRUE(ReadTail(*file) == TailOf(model));
        ASSERT_TRUE(ReadAll(*file) == model);
    }
  }
  EXPECT_GT(reread, 5) << "nothing was kept: this test shows nothing";
}

}  // namespace
}  // namespace cairn::client
