// A server with two disks, of which the first is stuck until the test releases it.
#include "chunkserver/disks/disk_queue.h"

#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <thread>

#include "tests/chunkserver/data_node.h"

namespace cairn::chunkserver {
namespace {

using wire::MessageType;

class DiskQueueTest : public testing::Test {
 protected:
  using Answer = std::future<Caller::Reply>;
  static constexpr ChunkId kStuck{1};
  static constexpr ChunkId kOther{2};
  static constexpr uint32_t kMiB = 1u << 20;

  void SetUp() override {
    for (const ChunkId chunk : {kStuck, kOther}) {
      replication::ReplicaInfo info;
      ASSERT_TRUE(node_.disks().Begin(chunk, At(0).epoch, {}, &info).ok());
    }
    ASSERT_EQ(node_.disks().Locate(kStuck), 0);
    ASSERT_EQ(node_.disks().Locate(kOther), 1);
    node_.store(0).on_mutate = node_.store(0).on_read = [this] {
      ++entered_;
      released_.wait(false);
    };
  }
  void TearDown() override { Release(); }
  void Release() {
    released_ = true;
    released_.notify_all();
  }
  static Stamp At(uint64_t seq) { return {Epoch{5}, seq}; }
  static bool Eventually(const std::function<bool()>& holds) {
    for (int i = 0; i < 20'000 && !holds(); ++i) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    return holds();
  }
  Answer Write(ChunkId chunk, uint64_t seq, size_t bytes = 4096) {
    const std::vector data(bytes, static_cast<std::byte>(seq));
    const auto begin = seq == 1 ? std::optional(Stamp{}) : std::nullopt;
    return caller_.Send(MessageType::kMutate, wire::Encode(WriteRequest(chunk, At(seq), begin, 0, data)),
                        data);
  }
  Answer Read(ChunkId chunk, uint64_t seq) {
    return caller_.Send(MessageType::kRead, wire::Encode(wire::ReadRequest{chunk, At(seq), true, 0, kMiB}));
  }
  static StatusCode CodeOf(Answer write) {
    if (write.wait_for(std::chrono::seconds(20)) != std::future_status::ready) return StatusCode::kTimeout;
    const auto reply = wire::DecodeMutateReply(write.get().meta);
    return reply.ok() ? reply->status.code() : reply.code();
  }
  void ExpectTheOtherDiskServes() {
    ASSERT_TRUE(Eventually([&] { return entered_ > 0; }));
    ASSERT_EQ(CodeOf(Write(kOther, 1)), StatusCode::kOk);
    EXPECT_EQ(Read(kOther, 1).get().data.size(), 4096u);
    EXPECT_EQ(caller_.Flush({{kOther}})->items.at(0).info.durable, At(1));
    EXPECT_TRUE(caller_.Seal({{{kOther, At(1)}}})->items.at(0).status.ok());
  }
  DiskQueue& queue() { return node_.disks().queue(0); }
  std::vector<Answer> Overfill() {
    std::vector<Answer> writes;
    for (uint64_t seq = 1; seq <= DiskQueue::kMaxBytes / kMiB + 8; ++seq)
      writes.push_back(Write(kStuck, seq, kMiB));
    EXPECT_TRUE(Eventually([&] { return entered_ > 0 && queue().depth().bytes >= DiskQueue::kMaxBytes; }));
    return writes;
  }

  std::atomic<int> entered_{0};
  std::atomic<bool> released_{false};
  DataNode node_{ServerId{7}, 2};
  Caller caller_{node_.peer()};
};

TEST_F(DiskQueueTest, AStuckSmallWriteDoesNotStallItsConnection) {
  Answer stuck = Write(kStuck, 1);
  ExpectTheOtherDiskServes();
  Release();
  EXPECT_EQ(CodeOf(std::move(stuck)), StatusCode::kOk);
}

TEST_F(DiskQueueTest, StuckLargeWritesAndSyncsDoNotStallTheirConnection) {
  for (uint64_t seq = 1; seq <= 8; ++seq) Write(kStuck, seq, kMiB);
  for (int i = 0; i < 300; ++i)
    caller_.Send(MessageType::kFlush, wire::Encode(wire::FlushRequest{{kStuck, kOther}}));
  ExpectTheOtherDiskServes();
}

TEST_F(DiskQueueTest, StuckReadsDoNotStallTheirConnection) {
  for (int i = 0; i < 300; ++i) Read(kStuck, 0);
  ExpectTheOtherDiskServes();
}

TEST_F(DiskQueueTest, RequestsForAChunkFollowItsQueuedWrites) {
  Write(kStuck, 1, kMiB);
  Write(kStuck, 2);
  Answer read = Read(kStuck, 2);
  Answer flush = caller_.Send(MessageType::kFlush, wire::Encode(wire::FlushRequest{{kOther, kStuck}}));
  Answer flush_all = caller_.Send(MessageType::kFlush, wire::Encode(wire::FlushRequest{}));
  Answer seal = caller_.Send(MessageType::kSeal, wire::Encode(wire::SealRequest{{{kStuck, At(2)}}}));
  ExpectTheOtherDiskServes();
  EXPECT_EQ(entered_, 1);
  EXPECT_EQ(node_.store(0).flushes(), 0);
  Release();
  EXPECT_EQ(read.get().data.size(), kMiB);
  EXPECT_EQ(wire::DecodeBatchReply(flush.get().meta)->items.at(1).info.durable, At(2));
  EXPECT_EQ(wire::DecodeBatchReply(flush_all.get().meta)->items.size(), 2u);
  EXPECT_TRUE(wire::DecodeBatchReply(seal.get().meta)->items.at(0).status.ok());
}

TEST_F(DiskQueueTest, AFullQueueSlowsItsWriterAndRefusesNothing) {
  std::vector<Answer> writes = Overfill();
  for (int i = 0; i < 10; ++i) EXPECT_TRUE(Caller(node_.peer()).Query({{kOther}}).ok());
  EXPECT_EQ(node_.disks().States()[0].queue.bytes, DiskQueue::kMaxBytes);
  Release();
  for (Answer& write : writes) EXPECT_EQ(CodeOf(std::move(write)), StatusCode::kOk);
}

TEST_F(DiskQueueTest, AHungDiskRefusesWhatWaitsAndFreesTheConnection) {
  std::vector<Answer> writes = Overfill();
  node_.store(0).set_hung_ms(8000);
  queue().RefuseIfHung();
  for (size_t i = 1; i < writes.size(); ++i)
    ASSERT_EQ(CodeOf(std::move(writes[i])), StatusCode::kUnavailable);
  EXPECT_EQ(caller_.Flush({{kOther, kStuck}})->items.at(1).status.code(), StatusCode::kUnavailable);
  ExpectTheOtherDiskServes();
}

TEST_F(DiskQueueTest, NewChunksAvoidABusyDiskUnlessTheOthersAreNearlyFull) {
  node_.store(0).SetFree(uint64_t{4} << 30);
  node_.disks().RefreshUsage();
  const auto place = [&](uint64_t chunk) {
    return *node_.disks().Route(ChunkId{chunk}, DiskSet::Absent::kPlace);
  };
  EXPECT_EQ(place(3), 0u);
  Write(kStuck, 1);
  ASSERT_TRUE(Eventually([&] { return entered_ > 0; }));
  EXPECT_EQ(place(4), 1u);
  node_.store(1).SetFree(0);
  node_.disks().RefreshUsage();
  EXPECT_EQ(place(5), 0u);
}

TEST_F(DiskQueueTest, ConnectionsTakeTurns) {
  Write(kStuck, 1);
  ASSERT_TRUE(Eventually([&] { return entered_ > 0; }));
  std::string order;
  const std::string connections = "ab";
  for (const size_t i : {0u, 0u, 0u, 1u, 1u}) {
    EXPECT_TRUE(queue().Submit(
        {.connection = &connections[i], .run = [&, i](const Status&) { order += connections[i]; }},
        [] { return false; }));
  }
  Release();
  queue().WaitUntilIdle();
  EXPECT_EQ(order, "ababa");
}

}  // namespace
}  // namespace cairn::chunkserver
