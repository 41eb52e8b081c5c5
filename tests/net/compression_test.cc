#include "common/wire/compression.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <future>
#include <random>
#include <vector>

#include "common/net/compressor.h"
#include "common/net/data_client.h"
#include "common/net/transfer_window.h"
#include "tests/net/test_server.h"

namespace cairn::net {
namespace {

using wire::Bytes;
using wire::MessageType;

constexpr size_t kPayloadBytes = 64u << 10;

// With 256 symbols it does not shrink.
Bytes RandomText(size_t size, unsigned symbols) {
  std::mt19937 random(size);
  Bytes bytes(size);
  for (std::byte& byte : bytes) byte = std::byte(random() % symbols);
  return bytes;
}

Bytes CompressedZeros(size_t size) { return *wire::Compress(Bytes(size)); }

Result<Bytes> Decoded(const Bytes& compressed, size_t max_bytes = wire::kMaxDataBytes) {
  CAIRN_ASSIGN_OR_RETURN(const size_t size, wire::DecodedSize(compressed, max_bytes));
  Bytes plain(size);
  CAIRN_RETURN_IF_ERROR(wire::Decompress(compressed, plain));
  return plain;
}

Bytes FromNumbers(std::initializer_list<uint8_t> numbers) {
  const auto bytes = std::as_bytes(std::span(numbers));
  return {bytes.begin(), bytes.end()};
}

TEST(Compression, RoundTripsAndBoundsDamagedInput) {
  std::mt19937 random(1);
  int refused = 0;
  for (int round = 0; round < 500; ++round) {
    SCOPED_TRACE(round);
    const Bytes plain = RandomText(Compressor::kMinBytes + random() % 20'000, 1 + random() % 32);
    Bytes compressed = wire::Compress(plain).value();
    ASSERT_EQ(*Decoded(compressed, plain.size()), plain);
    ASSERT_EQ(Decoded(compressed, plain.size() - 1).status().code(), StatusCode::kResourceExhausted);
    Bytes cut = compressed;
    cut.resize(random() % cut.size());
    ASSERT_EQ(Decoded(cut).status().code(), StatusCode::kMalformed);
    compressed[random() % std::min<size_t>(64, compressed.size())] ^= std::byte(1 + random() % 255);
    const Result<Bytes> damaged = Decoded(compressed, plain.size());
    refused += damaged.ok() ? 0 : 1;
    ASSERT_TRUE(!damaged.ok() || damaged->size() <= plain.size());
  }
  EXPECT_GT(refused, 100);  // other damage is left to the block checksums
}

TEST(Compression, TakesOneFrameThatStatesItsTrueSize) {
  // The example in docs/reference/formats.md.
  EXPECT_EQ(*Decoded(FromNumbers({0x28, 0xb5, 0x2f, 0xfd, 0x20, 200, 0x43, 6, 0, 'a'})),
            Bytes(200, std::byte('a')));
  for (const Bytes& bad : {
           FromNumbers({0x28, 0xb5, 0x2f, 0xfd, 0x20, 199, 0x43, 6, 0, 'a'}),     // longer than stated
           FromNumbers({0x28, 0xb5, 0x2f, 0xfd, 0x20, 201, 0x43, 6, 0, 'a'}),     // shorter
           FromNumbers({0x28, 0xb5, 0x2f, 0xfd, 0, 0, 0x43, 6, 0, 'a'}),          // no size
           FromNumbers({0x28, 0xb5, 0x2f, 0xfd, 0x20, 200, 0x43, 6, 0, 'a', 0}),  // a trailing byte
           FromNumbers({0x28, 0xb5, 0x2f, 0xfd, 0x20, 1, 0x0b, 0, 0, 'a'}),       // larger than its content
           FromNumbers({0x50, 0x2a, 0x4d, 0x18, 0, 0, 0, 0}),                     // skippable
       }) {
    EXPECT_EQ(Decoded(bad).status().code(), StatusCode::kMalformed) << testing::PrintToString(bad);
  }
}

TEST(Compressor, APartOfAPayloadHasNoCompressedForm) {
  const SharedBytes whole = Compressor().Prepare(SharedBytes::Own(Bytes(kPayloadBytes)));
  EXPECT_FALSE(CompressedForm(whole).empty());
  EXPECT_TRUE(CompressedForm({whole.bytes.first(1000), whole.owner}).empty());
  EXPECT_TRUE(CompressedForm({whole.bytes.subspan(1), whole.owner}).empty());
}

TEST(Compressor, BacksOffInProportionAndResumes) {
  const auto noise = SharedBytes::Own(RandomText(kPayloadBytes, 256));
  const auto zeros = SharedBytes::Own(Bytes(kPayloadBytes));
  Compressor compressor;
  size_t most_missed = 0;
  for (const size_t run : {1, 100, 105, 5000, 3}) {
    for (size_t i = 0; i < run; ++i) ASSERT_TRUE(CompressedForm(compressor.Prepare(noise)).empty());
    const size_t bound = std::min(run / Compressor::kSkippedPart, Compressor::kMaxSkipBytes / kPayloadBytes);
    size_t missed = 0;
    while (CompressedForm(compressor.Prepare(zeros)).empty()) ASSERT_LE(++missed, bound) << run;
    most_missed = std::max(most_missed, missed);
  }
  EXPECT_GT(most_missed, 0u);
}

TEST(Compressor, TextOpensTheReadWindowButZerosDoNot) {
  const auto window_after = [](unsigned symbols) {
    const SharedBytes payload = Compressor().Prepare(SharedBytes::Own(RandomText(kPayloadBytes, symbols)));
    TransferWindow window;
    std::vector<TransferWindow::Slot> slots;
    for (int64_t now = 0; now < 8 * kNanosPerMilli; now += kNanosPerMilli) {
      slots.clear();
      while (window.HasRoom()) slots.push_back(window.Begin(ServerId{1}, kPayloadBytes, now));
      for (const auto& slot : slots) slot->Delivered(now + kNanosPerMilli, RatedBytes(payload));
    }
    return slots.size() * kPayloadBytes;
  };
  EXPECT_LT(window_after(1), 2u << 20);
  EXPECT_GT(window_after(16), 16u << 20);
}

class CompressedLinkTest : public testing::Test {
 protected:
  void OnFrame(FrameConnection& connection, Frame frame) {
    if (frame.header.type == static_cast<uint8_t>(MessageType::kHello)) {
      if (accepts_ && frame.header.request_id == wire::kCompressionOfferId) {
        frame.header.request_id = wire::kCompressionAcceptId;
        connection.EnableCompression(nullptr);
      }
      return TestServer::AnswerHello(connection, frame, {1, 2}, ServerId{1});
    }
    ++requests_;
    EXPECT_TRUE(frame.data.empty() || std::ranges::equal(frame.data.bytes, text_.bytes));
    connection.Send(frame.header.type | wire::kReplyBit, frame.header.request_id, {}, reply_);
  }

  Status Call(const SharedBytes& payload) {
    const auto done = std::make_shared<std::promise<Status>>();
    auto result = done->get_future();
    client_.Call(peer_, MessageType::kMutate, {}, payload,
                 SystemClock::Get()->NowNanos() + 60 * kNanosPerSecond,
                 [this, done](const Status& status, std::span<const std::byte>, const SharedBytes& data) {
                   EXPECT_TRUE(!status.ok() || std::ranges::equal(data.bytes, text_.bytes));
                   done->set_value(status);
                 });
    return result.get();
  }

  bool CallBlocking() {
    return client_.CallBlocking(peer_, MessageType::kRead, {}, 60'000, [this](auto, auto data) {
      EXPECT_TRUE(std::ranges::equal(data, text_.bytes));
    }) == DataClient::Outcome::kAnswered;
  }

  SharedBytes Oversized() const {
    return WithCompressedForm(text_, SharedBytes::Own(CompressedZeros(wire::kMaxDataBytes + 1)));
  }

  const SharedBytes text_ = Compressor().Prepare(SharedBytes::Own(RandomText(kPayloadBytes, 4)));
  SharedBytes reply_ = text_;  // of the server's loop
  std::atomic<bool> accepts_{true};
  std::atomic<int> requests_{0};
  CompressionCounters counters_;
  TestServer server_{
      [this](FrameConnection& connection, Frame frame) { OnFrame(connection, std::move(frame)); }};
  const Peer peer_{ServerId{1}, server_.address()};
  EventLoopThread thread_;
  DataClient client_{thread_.loop(), {.compression = &counters_}};
};

TEST_F(CompressedLinkTest, BothDirectionsAreCompressed) {
  EXPECT_TRUE(Call(text_).ok());
  EXPECT_TRUE(CallBlocking());
  EXPECT_EQ(counters_.plain_bytes, 3 * kPayloadBytes);
  EXPECT_EQ(counters_.saved_bytes, 3 * (kPayloadBytes - CompressedForm(text_).size()));
}

TEST_F(CompressedLinkTest, AnOlderServerGetsPlainBytes) {
  accepts_ = false;
  EXPECT_TRUE(Call(text_).ok());
  EXPECT_TRUE(CallBlocking());
  EXPECT_EQ(counters_.plain_bytes, 0u);
}

TEST_F(CompressedLinkTest, AnOversizedRequestEndsOnlyItsConnection) {
  EXPECT_EQ(Call(Oversized()).code(), StatusCode::kUnavailable);
  EXPECT_TRUE(Call(text_).ok());
  EXPECT_EQ(server_.LastClose().code(), StatusCode::kResourceExhausted);
  EXPECT_EQ(requests_, 1);
}

TEST_F(CompressedLinkTest, AnOversizedReplyIsRefused) {
  server_.RunOnLoop([this] { reply_ = Oversized(); });
  EXPECT_EQ(Call({}).code(), StatusCode::kResourceExhausted);
  EXPECT_FALSE(CallBlocking());
}

Bytes FramesOfZeros(int count) {
  const Bytes data = CompressedZeros(wire::kMaxDataBytes);
  const auto header = wire::EncodeHeader({.type = 2,
                                          .data_bytes = static_cast<uint32_t>(data.size()),
                                          .meta_crc = Crc32c(Bytes()),
                                          .compressed = true});
  Bytes frames;
  for (int i = 0; i < count; ++i) {
    frames.insert(frames.end(), header.begin(), header.end());
    frames.insert(frames.end(), data.begin(), data.end());
  }
  return frames;
}

TEST_F(CompressedLinkTest, CompressedDataWithoutAgreementIsRefused) {
  RawClient client(server_.port());
  client.Send(FramesOfZeros(1));
  client.WaitUntilDropped();
  server_.RunOnLoop([this] { EXPECT_EQ(server_.LastClose().code(), StatusCode::kMalformed); });
  EXPECT_EQ(requests_, 0);
}

TEST(Compression, ABurstOfTinyFramesSharesTheLoopAndArrivesWhole) {
  constexpr int kFrames = 40;
  int seen = 0, seen_before_other_work = 0;
  std::promise<void> all;
  std::atomic<EventLoop*> loop = nullptr;
  TestServer server([&](FrameConnection& connection, const Frame& frame) {
    if (frame.data.empty()) return connection.EnableCompression(nullptr);
    if (++seen == 1) loop.load()->Post([&] { seen_before_other_work = seen; });
    if (seen == kFrames) all.set_value();
  });
  loop = server.loop();
  RawClient client(server.port());
  client.SendFrame(1, 0, {}, {});
  client.Send(FramesOfZeros(kFrames));
  all.get_future().wait();
  server.RunOnLoop([&] { EXPECT_LE(seen_before_other_work, 4); });
}

}  // namespace
}  // namespace cairn::net
