// Payloads that are sent by reference: the peer gets the bytes that were sent, whatever becomes of their buffers.
#include <gtest/gtest.h>
#include <netinet/tcp.h>

#include <cstring>

#include "common/net/zero_copy_sender.h"
#include "tests/net/test_server.h"

namespace cairn::net {
namespace {

constexpr size_t kMiB = 1 << 20;
constexpr uint8_t kRequest = 2;

// A connection that sends requests to a peer which reads only when the test says so.
class ZeroCopyTest : public ::testing::Test {
 protected:
  void SetUp() override {
    peer_->SendFrame(kRequest, 0, {}, {});
    connected_.get_future().wait();
  }
  void TearDown() override {
    server_.RunOnLoop([&] { connection_.reset(); });
  }

  // The first `bytes` of a large buffer. No two pages of any payloads are alike.
  SharedBytes Payload(uint64_t id, size_t bytes) {
    const PooledBuffer buffer = pool_.Acquire(std::max(bytes, kMiB));
    for (size_t at = 0; at < bytes; ++at) buffer.bytes[at] = std::byte(at % 4096 == 0 ? id : at % 251);
    return {buffer.bytes.first(bytes), buffer.owner};
  }
  void Send(uint64_t id, size_t bytes) {
    server_.RunOnLoop([&] { connection_->Send(kRequest, id, {}, Payload(id, bytes)); });
    server_.RunOnLoop([] {});
  }
  bool Arrives(uint64_t id, size_t bytes) {
    const std::vector<std::byte> expected = RawClient::EncodeFrame(kRequest, id, {}, Payload(id, bytes).bytes);
    return peer_->Receive(expected.size()) == expected;
  }
  void OverwriteIdleBuffers() {
    std::vector<PooledBuffer> all;
    while (pool_.idle_bytes() > 0) std::memset(all.emplace_back(pool_.Acquire(kMiB)).bytes.data(), 0xee, kMiB);
  }

  BufferPool pool_{256 * kMiB};
  std::promise<void> connected_, answered_;
  std::shared_ptr<FrameConnection> connection_;  // of the loop's thread
  TestServer server_{[this](FrameConnection& connection, const Frame& frame) {
    connection_ = connection.shared_from_this();
    (frame.header.request_id == 0 ? connected_ : answered_).set_value();
  }};
  std::optional<RawClient> peer_{server_.port()};
};

TEST_F(ZeroCopyTest, LargeAndSmallFramesArriveInOrderThroughAFullSocket) {
  const size_t sizes[] = {kMiB, 0, 100, kMiB - 1, 4 * kMiB, ZeroCopySender::kMinBytes, ZeroCopySender::kMinBytes - 1};
  for (uint64_t id = 1; id <= 35; ++id) Send(id, sizes[id % std::size(sizes)]);
  server_.RunOnLoop([&] { EXPECT_GT(connection_->queued_bytes(), 0u); });
  for (uint64_t id = 1; id <= 35; ++id) ASSERT_TRUE(Arrives(id, sizes[id % std::size(sizes)])) << id;
}

TEST_F(ZeroCopyTest, ABufferIsUsedAgainOnlyAfterTheAnswer) {
  Send(1, ZeroCopySender::kMinBytes);
  OverwriteIdleBuffers();
  EXPECT_TRUE(Arrives(1, ZeroCopySender::kMinBytes));
  const size_t idle_bytes = pool_.idle_bytes();
  peer_->SendFrame(kRequest | wire::kReplyBit, 1, {}, {});
  answered_.get_future().wait();
  EXPECT_EQ(pool_.idle_bytes(), idle_bytes + kMiB);
}

TEST_F(ZeroCopyTest, WhatWasOnItsWayWhenTheConnectionWasClosedArrivesUnchanged) {
  Send(1, ZeroCopySender::kMinBytes);
  server_.CloseAll();
  OverwriteIdleBuffers();
  EXPECT_TRUE(Arrives(1, ZeroCopySender::kMinBytes));
}

TEST_F(ZeroCopyTest, APeerThatNeverAnswersKeepsABoundedNumberOfBuffers) {
  std::vector<std::weak_ptr<const void>> buffers;
  for (uint64_t id = 1; id <= ZeroCopySender::kMaxHeld + 5; ++id) {
    server_.RunOnLoop([&] {
      SharedBytes payload = Payload(id, ZeroCopySender::kMinBytes);
      buffers.push_back(payload.owner);
      connection_->Send(kRequest, id, {}, std::move(payload));
    });
    ASSERT_TRUE(Arrives(id, ZeroCopySender::kMinBytes));
  }
  server_.RunOnLoop([] {});
  const auto held = std::count_if(buffers.begin(), buffers.end(), [](const auto& buffer) { return !buffer.expired(); });
  EXPECT_EQ(static_cast<size_t>(held), ZeroCopySender::kMaxHeld);
}

TEST(ZeroCopySenderTest, OnlyBuffersWithPagesOfTheirOwnAreHeld) {
  BufferPool pool(8 * kMiB);
  ZeroCopySender sender;
  EXPECT_FALSE(sender.Hold(1, SharedBytes::Own(std::vector<std::byte>(kMiB))));
  EXPECT_FALSE(sender.Hold(2, pool.Acquire(kMiB / 2).Share()));
  EXPECT_TRUE(sender.Hold(3, pool.Acquire(kMiB).Share()));
}

TEST(ZeroCopySenderTest, ABrokenConnectionIsAnErrorAndNoSignal) {
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
  const Socket own(ends[0]);
  Socket(ends[1]).Close();
  const std::vector<std::byte> bytes(kMiB);
  ZeroCopySender sender;
  EXPECT_EQ(sender.Send(own, bytes), -1);
  EXPECT_EQ(errno, EPIPE);
}

TEST(SocketTest, AConnectionWithinTheMachineIsNotPaced) {
  TestServer server([](FrameConnection&, const Frame&) {});
  SocketAddress to;
  ASSERT_TRUE(ParseNumeric({"127.0.0.1", server.port()}, &to));
  const Result<Socket> socket = StartConnect(to, 0);
  ASSERT_TRUE(socket.ok());
  char name[16] = {};
  socklen_t length = sizeof name - 1;
  ASSERT_EQ(getsockopt(socket->fd(), IPPROTO_TCP, TCP_CONGESTION, name, &length), 0);
  EXPECT_STREQ(name, "reno");
}

}  // namespace
}  // namespace cairn::net
