// The work per byte: reads that lend their buffers, and writes that are prepared outside the file lock.
#include <gtest/gtest.h>

#include <algorithm>
#include <thread>
#include <vector>

#include "client/lent_read.h"
#include "tests/client/data/fake_cluster.h"

namespace cairn::client {
namespace {

class PayloadTest : public ::testing::Test {
 protected:
  static constexpr size_t kSlot = 1 << 20;

  void SetUp() override {
    cluster.OpenForWriting(*file);
    Write(0, expected.size());
    Reopen();
  }
  void Write(size_t offset, size_t length) {
    const auto bytes = testing::Pattern(length, static_cast<uint32_t>(offset + length));
    std::ranges::copy(bytes, expected.data() + offset);
    ASSERT_TRUE(file->Write(offset, bytes, {}).ok());
  }
  void Reopen() {
    ASSERT_EQ(cluster.Release(*file).ToString(), "ok");
    file = cluster.NewFile();
    cluster.OpenForWriting(*file, expected.size());
  }
  void ExpectRead(size_t offset) {
    const Result<size_t> got = file->Read(offset, buffer);
    ASSERT_TRUE(got.ok()) << got.status().ToString();
    std::vector<std::byte> joined;
    for (const iovec& part : lent.Parts(*got)) {
      const auto* bytes = static_cast<const std::byte*>(part.iov_base);
      joined.insert(joined.end(), bytes, bytes + part.iov_len);
    }
    EXPECT_TRUE(std::ranges::equal(joined, std::span(expected).subspan(offset))) << offset;
  }

  testing::FakeCluster cluster;
  std::unique_ptr<FileData> file = cluster.NewFile();
  std::vector<std::byte> expected = std::vector<std::byte>(6 * kSlot);
  std::vector<std::byte> buffer = expected;
  LentRead lent{buffer};
};

TEST_F(PayloadTest, ALentReadCopiesNothingAndOnlyTheLastCounts) {
  for (const size_t offset : {size_t{0}, 3 * kSlot + 77, expected.size()}) ExpectRead(offset);
  EXPECT_TRUE(buffer == std::vector<std::byte>(buffer.size()));
}

TEST_F(PayloadTest, ALentReadShowsBufferedWritesAndSurvivesDamageInEveryReplica) {
  for (int server = 1; server <= 3; ++server)
    cluster.server(server).Corrupt(cluster.master().Chunk(0).chunk, server * uint64_t{200'000});
  for (size_t i = 1; i <= 6; ++i) Write(5 * kSlot + i * i * 5000, 100);
  ExpectRead(0);
  ExpectRead(5 * kSlot);
}

TEST_F(PayloadTest, ConcurrentUnalignedWritesAndFlushesKeepTheirOrderAndChecksums) {
  std::vector<std::jthread> writers;
  for (const size_t base : {size_t{0}, 2 * kSlot, 4 * kSlot}) {
    writers.emplace_back([this, base] {
      for (const size_t head : {1, 4096, 5000, 300'001, 1 << 20}) {
        Write(base + kSlot - head, head + kSlot);
        // Extents that exceed a slot are logged together, with partial blocks at both ends.
        for (size_t i = 0; i < 7; ++i) Write(base + 9 + i * 290'001, i == 0 ? 1 : 250'000);
        EXPECT_TRUE(file->Flush().ok());
      }
    });
  }
  writers.clear();
  Reopen();
  ExpectRead(0);
  for (int server = 1; server <= 3; ++server) EXPECT_EQ(cluster.server(server).bad_checksums(), 0);
}

}  // namespace
}  // namespace cairn::client
