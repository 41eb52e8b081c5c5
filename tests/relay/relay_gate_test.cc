// A chunkserver's side of relayed writes: order, bounds and bad input.
#include "chunkserver/relay/relay_gate.h"

#include <gtest/gtest.h>

#include <random>

#include "common/wire/relay.h"

namespace cairn::chunkserver {
namespace {

using wire::MessageType;
using Ids = std::vector<uint64_t>;

class RelayGateTest : public ::testing::Test {
 protected:
  static constexpr ChunkId kChunk{7};
  static constexpr ChunkId kOther{8};

  // Returns the request's id.
  uint64_t Send(MessageType type, const wire::Bytes& meta, const net::SharedBytes& data = {}) {
    if (!*gate_->Take({{static_cast<uint8_t>(type), ++id_}, meta, data})) handled_.push_back(id_);
    Settle();
    return id_;
  }
  void Settle() {
    for (const auto& task : std::exchange(posted_, {})) task();
    while (const auto request = gate_->Next()) handled_.push_back(request->header.request_id);
  }
  uint64_t Relayed(uint64_t token) {
    Send(MessageType::kExpect, wire::Encode(wire::ExpectRequest{{1, token}}));
    return Send(MessageType::kMutateRelayed,
                wire::Encode(wire::MutateRelayedRequest{{1, token}, {{kChunk}}}));
  }
  uint64_t Direct(ChunkId chunk) {
    return Send(MessageType::kMutate, wire::Encode(wire::MutateRequest{{chunk}}), mebibyte_);
  }
  // Returns the refused targets.
  std::vector<ServerId> Push(uint64_t token, std::vector<ServerId> targets = {}) {
    Send(MessageType::kPush, wire::Encode(wire::PushRequest{{1, token}, std::move(targets)}), mebibyte_);
    return wire::DecodePushReply(replies_.at(id_))->refused;
  }
  bool Missing(uint64_t id) {
    return replies_.contains(id) &&
           wire::DecodeMutateReply(replies_[id])->status.code() == StatusCode::kNotFound;
  }
  void AnswerForwards(ServerId server, const Status& status) {
    for (const auto& done : std::exchange(forwards_[server], {})) done(status, {}, {});
  }

  const net::SharedBytes mebibyte_ = net::SharedBytes::Own(wire::Bytes(1u << 20));
  uint64_t id_ = 0;
  Ids handled_;
  std::map<uint64_t, wire::Bytes> replies_;
  std::vector<std::function<void()>> posted_;
  std::map<ServerId, std::vector<net::DataClient::Callback>> forwards_;
  ManualClock clock_;
  PayloadInbox inbox_{4u << 20};
  Forwarder forwarder_{[this](const net::Peer& peer, const auto&, const auto&, auto done) {
    forwards_[peer.server].push_back(std::move(done));
  }};
  const std::shared_ptr<RelayGate> gate_ = std::make_shared<RelayGate>(
      RelayGate::Ports{&clock_, &inbox_, &forwarder_,
                       [this](const wire::FrameHeader& request, wire::Bytes meta) {
                         EXPECT_TRUE(replies_.emplace(request.request_id, std::move(meta)).second);
                       },
                       [this](std::function<void()> task) { posted_.push_back(std::move(task)); }});
};

TEST_F(RelayGateTest, ChangesOfAChunkWaitInOrderWhileOthersPass) {
  Ids waiting{Relayed(1),
              Direct(kChunk),
              Relayed(2),
              Send(MessageType::kMutateStaged, wire::Encode(wire::MutateStagedRequest{1, {{kChunk}}})),
              Send(MessageType::kFlush, wire::Encode(wire::FlushRequest{{kChunk}})),
              Send(MessageType::kFlush, wire::Encode(wire::FlushRequest{}))};
  const Ids passing{Direct(kOther), Send(MessageType::kRead, wire::Encode(wire::ReadRequest{kChunk}))};
  waiting.push_back(Send(MessageType::kSeal, wire::Encode(wire::SealRequest{{{kOther}, {kChunk}}})));
  waiting.push_back(Send(MessageType::kBegin, wire::Encode(wire::BeginRequest{{{kOther}}})));
  Push(2);
  EXPECT_EQ(std::exchange(handled_, {}), passing);
  Push(1);
  EXPECT_EQ(handled_, waiting);
  EXPECT_EQ(inbox_.used_bytes(), 0u);
}

TEST_F(RelayGateTest, ALateCopyAppliesNothingAndExpires) {
  Push(1);
  const Ids once{Relayed(1)};
  Push(1);
  EXPECT_EQ(handled_, once);
  inbox_.Expire(clock_.NowNanos() + PayloadInbox::kKeepNanos);
  EXPECT_EQ(inbox_.used_bytes(), 0u);
}

TEST_F(RelayGateTest, ACancelledOrExpiredClaimReleasesWhatWaitsBehindIt) {
  const uint64_t cancelled = Relayed(1);
  const uint64_t expired = Relayed(2);
  const Ids behind{Direct(kChunk)};
  gate_->Expire();
  Send(MessageType::kPush, wire::Encode(wire::PushRequest{{1, 1}}));
  EXPECT_TRUE(Missing(cancelled));
  EXPECT_FALSE(Missing(expired));
  clock_.Advance(RelayGate::kClaimNanos);
  gate_->Expire();
  Settle();
  EXPECT_TRUE(Missing(expired));
  EXPECT_EQ(handled_, behind);
}

TEST_F(RelayGateTest, EveryOrderOfClaimCancellationAndCopiesEndsOnceAndKeepsNothing) {
  std::string order = "cmpp";
  for (uint64_t token = 1; token <= 12; ++token, std::ranges::next_permutation(order)) {
    uint64_t mutation = 0;
    for (const char step : order) {
      if (step == 'c') Send(MessageType::kPush, wire::Encode(wire::PushRequest{{1, token}}));
      if (step == 'm') mutation = Relayed(token);
      if (step == 'p') Push(token);
    }
    EXPECT_EQ(std::exchange(handled_, {}), Missing(mutation) ? Ids{} : Ids{mutation}) << order;
    inbox_.Expire(clock_.NowNanos() + PayloadInbox::kKeepNanos);
    EXPECT_EQ(inbox_.used_bytes(), 0u) << order;
    EXPECT_EQ(gate_.use_count(), 1) << order;
  }
}

TEST_F(RelayGateTest, AFullGateStopsWaiting) {
  const uint64_t by_bytes = Relayed(1);
  for (size_t i = 0; i < RelayGate::kMaxWaitingBytes >> 20; ++i) Direct(kChunk);
  EXPECT_TRUE(Missing(by_bytes));
  const uint64_t by_count = Relayed(2);
  for (size_t i = 0; i < RelayGate::kMaxWaiting; ++i) Relayed(3 + i);
  EXPECT_TRUE(Missing(by_count));
}

TEST_F(RelayGateTest, PayloadsStayWithinTheLimitAndGoWithTheConnection) {
  for (uint64_t unclaimed = 100; unclaimed < 110; ++unclaimed) Push(unclaimed);
  EXPECT_EQ(inbox_.used_bytes(), 4u << 20);
  Relayed(1);
  for (uint64_t token = 2; token < 10; ++token) {
    Relayed(token);
    Push(token);
  }
  EXPECT_EQ(inbox_.used_bytes(), 4u << 20);
  gate_->Close();
  EXPECT_EQ(inbox_.used_bytes(), 0u);
  EXPECT_EQ(gate_.use_count(), 1);
}

TEST_F(RelayGateTest, UnknownSlowAndFailedTargetsAreRefusedWhileOthersAreServed) {
  const ServerId fast{2};
  const ServerId slow{3};
  forwarder_.SetAddress(fast, "fast");
  EXPECT_EQ(Push(1, {slow}), std::vector{slow});
  forwarder_.SetAddress(slow, "slow");
  for (size_t i = 0; i < Forwarder::kMaxBytesPerTarget >> 20; ++i) {
    EXPECT_TRUE(Push(1, {fast, slow}).empty());
    AnswerForwards(fast, Status::Ok());
  }
  EXPECT_EQ(Push(1, {fast, slow}), std::vector{slow});
  AnswerForwards(slow, Status(StatusCode::kTimeout, "frozen"));
  EXPECT_EQ(Push(1, {slow}), std::vector{slow});
  EXPECT_EQ(forwarder_.stats().queued_bytes, 1u << 20);
  AnswerForwards(slow, Status::Ok());  // the probe
  EXPECT_TRUE(Push(1, {slow}).empty());
}

TEST_F(RelayGateTest, NonsenseIsMalformed) {
  const auto code = [&](MessageType type, const wire::Bytes& meta, size_t data_bytes = 0) {
    return gate_->Take({{static_cast<uint8_t>(type)}, meta, net::SharedBytes::Own(wire::Bytes(data_bytes))})
        .code();
  };
  const wire::MutateRelayedRequest truncation{{1, 1}, {{.kind = replication::MutationKind::kTruncate}}};
  for (const StatusCode each :
       {code(MessageType::kPush, wire::Encode(wire::PushRequest{{1, 1}, {ServerId{2}, ServerId{2}}})),
        code(MessageType::kPush, wire::Encode(wire::PushRequest{{1, 1}, {ServerId{}}})),
        code(MessageType::kPush, wire::Encode(wire::PushRequest{{1, 1}}), wire::kMaxTransferBytes + 1),
        code(MessageType::kExpect, wire::Encode(wire::ExpectRequest{})),
        code(MessageType::kMutateRelayed, wire::Encode(truncation))}) {
    EXPECT_EQ(each, StatusCode::kMalformed);
  }
}

// Whatever decodes must encode to the same bytes.
template <typename Message>
void ExpectExactCodec(const Message& message, Result<Message> (*decode)(std::span<const std::byte>)) {
  const wire::Bytes sound = wire::Encode(message);
  EXPECT_EQ(wire::Encode(*decode(sound)), sound);
  for (size_t size = 0; size < sound.size(); ++size) EXPECT_FALSE(decode(std::span(sound).first(size)).ok());
  std::mt19937 random(sound.size());
  for (int i = 0; i < 5000; ++i) {
    wire::Bytes changed = sound;
    changed.resize(sound.size() + random() % 2 * 4);
    changed[random() % changed.size()] = static_cast<std::byte>(random());
    if (const Result<Message> decoded = decode(changed); decoded.ok()) {
      EXPECT_EQ(wire::Encode(*decoded), changed);
    }
  }
}

TEST(RelayMessagesTest, DecodersAcceptExactlyWhatEncodersWrite) {
  ExpectExactCodec(wire::PushRequest{{1, 2}, {ServerId{3}, ServerId{4}}}, wire::DecodePushRequest);
  ExpectExactCodec(wire::PushReply{{ServerId{3}}}, wire::DecodePushReply);
  ExpectExactCodec(wire::ExpectRequest{{1, 2}}, wire::DecodeExpectRequest);
  ExpectExactCodec(wire::MutateRelayedRequest{{1, 2}, {{ChunkId{3}, Epoch{4}, 5}, {6, 7}}},
                   wire::DecodeMutateRelayedRequest);
}

}  // namespace
}  // namespace cairn::chunkserver
