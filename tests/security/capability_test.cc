// The client's transport against the chunkserver's gate, with the test as network and master.
#include "common/security/capability.h"

#include <gtest/gtest.h>

#include <deque>
#include <numeric>
#include <random>
#include <set>

#include "chunkserver/access/access_gate.h"
#include "client/access/capability_transport.h"
#include "common/net/buffer_pool.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn {
namespace {

using wire::MessageType;

constexpr int64_t kTermNanos = 10 * kNanosPerSecond;

security::CapabilityKey KeyOf(uint64_t generation) {
  return {generation, security::DeriveCapabilityKey("secret", generation)};
}

class CapabilityTest : public testing::Test, public client::Transport, public client::Executor {
 protected:
  using Queue = std::deque<std::function<void()>>;

  CapabilityTest() {
    TellServer();
    cache_.SetAsk([this](uint64_t ticket, std::span<const ChunkId> chunks) {
      to_master_.emplace_back([this, ticket, asked = std::vector(chunks.begin(), chunks.end())] {
        Grant(asked);
        cache_.OnAnswered(ticket);
      });
    });
  }

  void TellServer() {
    proto::ServerSecurity told;
    told.set_lease_ms(kTermNanos / kNanosPerMilli);
    (*told.mutable_capability_keys())[generation_] = security::DeriveCapabilityKey("secret", generation_);
    policy_.Update(told);
    policy_.Confirm(clock_.NowNanos());
  }
  void Grant(const std::vector<ChunkId>& chunks) {
    client::CapabilityCache::Grant grant{.generation = generation_, .replaced = chunks};
    for (const ChunkId chunk : chunks) {
      if (chunk != forbidden_)
        grant.granted.push_back(
            KeyOf(generation_).Sign(peer_.principal, {.rights = 3, .chunk = chunk, .epoch = Epoch(5)}));
    }
    cache_.Take(grant);
  }

  void Write(uint64_t chunk, std::optional<Stamp> begin = {}) {
    Send(MessageType::kMutate,
         wire::Encode(wire::MutateRequest{
             {.chunk = ChunkId(chunk), .epoch = Epoch(5), .seq = ++written_, .begin = begin}}));
  }
  void Read(uint64_t chunk) {
    Send(MessageType::kRead, wire::Encode(wire::ReadRequest{.chunk = ChunkId(chunk), .length = 1}));
  }
  void Send(MessageType type, wire::Bytes meta) {
    transport_->Call({ServerId(1), "cs1"}, type, net::SharedBytes::Own(std::move(meta)), {},
                     clock_.NowNanos() + timeout_ns_,
                     [this](const Status& status, std::span<const std::byte> reply, const net::SharedBytes&) {
                       outcomes_.push_back(status.ok() ? static_cast<StatusCode>(reply[0]) : status.code());
                     });
  }
  static void Step(Queue& queue) {
    if (queue.empty()) return;
    const auto work = std::move(queue.front());
    queue.pop_front();
    work();
  }
  // Returns the outcomes since the last time.
  std::vector<StatusCode> Settle() {
    for (int i = 0; i < 100 || !to_server_.empty() || !to_client_.empty(); ++i) {
      for (Queue* queue : {&to_server_, &to_client_, &timers_}) Step(*queue);
      if (master_up_) Step(to_master_);
    }
    return std::exchange(outcomes_, {});
  }

  void Call(const net::Peer&, MessageType type, net::SharedBytes meta, net::SharedBytes, int64_t,
            Callback done) override {
    to_server_.emplace_back([this, type, meta, done] {
      net::Frame frame{.header = {.type = static_cast<uint8_t>(type)}, .meta = meta.bytes};
      const Status refusal = gate_.Check(&peer_, frame, clock_.NowNanos())->refusal;
      if (refusal.ok() && wire::Bare(type) == MessageType::kMutate)
        applied_.push_back(wire::DecodeMutateRequest(frame.meta)->mutation.seq);
      to_client_.emplace_back(
          [done, reply = wire::EncodeRefusal(wire::Bare(type), refusal)] { done({}, reply, {}); });
    });
  }
  Outcome CallBlocking(const net::Peer&, MessageType, std::span<const std::byte>, int64_t,
                       const UseReply&) override {
    return Outcome::kNotTried;
  }
  Load Outstanding(ServerId) const override { return {}; }
  net::BufferPool& pool() override { return pool_; }
  void Run(Work work) override { timers_.push_back(std::move(work)); }
  void RunAfter(int64_t, Work work) override { timers_.push_back(std::move(work)); }

  ManualClock clock_;
  net::BufferPool pool_{0};
  const net::TlsPeer peer_{.principal = {.role = security::Role::kHost, .id = 17}};
  const ChunkId forbidden_{666};
  uint64_t generation_ = 1;
  uint64_t written_ = 0;
  int64_t timeout_ns_ = kTermNanos;
  int64_t enforced_since_ns_ = 0;
  bool master_up_ = true;
  security::Mode mode_ = security::Mode::kEnforced;
  chunkserver::AccessPolicy policy_{{[] { return true; }, [this] { return enforced_since_ns_; }}};
  chunkserver::AccessGate gate_{&policy_};
  client::CapabilityCache cache_;
  const std::shared_ptr<client::CapabilityTransport> transport_ =
      client::CapabilityTransport::Create({*this, cache_, *this, clock_, [this] { return mode_; }});
  Queue to_master_, to_server_, to_client_, timers_;
  std::vector<uint64_t> applied_;
  std::vector<StatusCode> outcomes_;
};

using enum StatusCode;
using Codes = std::vector<StatusCode>;

TEST_F(CapabilityTest, WritesArriveOnceAndInOrderHoweverKeysRotate) {
  timeout_ns_ = 1'000'000 * kNanosPerSecond;
  for (uint32_t seed = 0; seed < 100; ++seed) {
    std::mt19937 random(seed);
    for (int step = 0; step < 200; ++step) {
      switch (random() % 16) {
        case 0:
          ++generation_;
          break;
        case 1:
          TellServer();
          break;
        case 2:
          clock_.Advance(kTermNanos / 2);
          break;
        case 3:
          Grant({ChunkId(1 + random() % 4)});
          break;
        case 4:
        case 5:
          Write(1 + random() % 4);
          break;
        default:
          Step(*std::array{&to_master_, &to_server_, &to_client_, &timers_}[random() % 4]);
      }
    }
    Codes outcomes;
    for (int pause = 0; pause < 3; ++pause) {
      clock_.Advance(kNanosPerSecond);
      TellServer();
      for (const StatusCode code : Settle()) outcomes.push_back(code);
    }
    std::vector<uint64_t> all(std::exchange(written_, 0));
    std::iota(all.begin(), all.end(), 1);
    ASSERT_EQ(std::exchange(applied_, {}), all) << "seed " << seed;
    ASSERT_EQ(outcomes, Codes(all.size(), kOk)) << "seed " << seed;
  }
  EXPECT_GT(policy_.refusals().expired, 100U);
}

TEST_F(CapabilityTest, AWriteThatLeftBeforeEnforcementIsSentAgain) {
  mode_ = security::Mode::kSwitching;
  Grant({ChunkId(2)});
  Write(1);
  mode_ = security::Mode::kEnforced;
  Write(2);
  EXPECT_EQ(Settle(), (Codes{kOk, kOk}));
  EXPECT_EQ(applied_, (std::vector<uint64_t>{1, 2}));
}

TEST_F(CapabilityTest, WhatTheMasterWithholdsFailsAlone) {
  Write(forbidden_.value());
  Write(1);
  EXPECT_EQ(Settle(), (Codes{kAccessDenied, kOk}));
}

TEST_F(CapabilityTest, WithoutAMasterAHeldReadStopsNoWriteAndTimesOut) {
  Grant({ChunkId(1)});
  master_up_ = false;
  Read(2);
  Write(1);
  EXPECT_EQ(Settle(), Codes{kOk});
  Write(2);
  clock_.Advance(timeout_ns_);
  Write(1);
  EXPECT_EQ(Settle(), Codes(3, kResourceExhausted));
  Read(2);
  transport_->Stop();
  EXPECT_EQ(outcomes_, Codes{kCancelled});
}

TEST_F(CapabilityTest, ACutOffServerHoldsWritesBackEvenInOpenEpochs) {
  clock_.Advance(kTermNanos);
  Read(1);
  EXPECT_EQ(Settle(), Codes{kOk});
  clock_.Advance(1);
  Read(1);
  Write(1);
  Write(2, Stamp{});
  EXPECT_EQ(Settle(), Codes{kUnavailable});
  clock_.Advance(kNanosPerSecond);
  TellServer();
  EXPECT_EQ(Settle(), (Codes{kOk, kOk}));
}

TEST_F(CapabilityTest, AWithdrawnKeyDiesWithinATerm) {
  Grant({ChunkId(1)});
  ++generation_;
  TellServer();
  master_up_ = false;
  Read(1);
  EXPECT_EQ(Settle(), Codes{kOk});
  for (int half = 0; half < 2; ++half) {
    clock_.Advance(kTermNanos / 2);
    TellServer();
  }
  Read(1);
  EXPECT_EQ(Settle(), Codes{});
}

TEST_F(CapabilityTest, RenewalsRefreshTheCacheAfterARotation) {
  Grant({ChunkId(1)});
  ++generation_;
  Grant({});
  cache_.OnRenewed();
  Step(to_master_);
  EXPECT_EQ(cache_.Find(std::array{wire::Need{.chunk = ChunkId(1)}}).at(0).generation, generation_);
}

TEST_F(CapabilityTest, TheCacheDropsWhatIsNotUsed) {
  const auto cached = [this](uint64_t chunk) {
    return !cache_.Find(std::array{wire::Need{.chunk = ChunkId(chunk)}}).empty();
  };
  for (uint64_t chunk = 1; chunk <= client::CapabilityCache::kMaxChunks + 2; ++chunk) {
    cache_.Take({.granted = {{.rights = 1, .chunk = ChunkId(chunk)}}});
    ASSERT_TRUE(chunk % 1024 != 0 || cached(1));
  }
  EXPECT_FALSE(cached(2));
}

TEST_F(CapabilityTest, PlaintextIsServedOnlyForATermAfterTheSwitch) {
  const auto served = [this] {
    net::Frame hello{.header = {.type = static_cast<uint8_t>(MessageType::kHello)}};
    return gate_.Check(nullptr, hello, clock_.NowNanos())->refusal.ok();
  };
  EXPECT_FALSE(served());
  enforced_since_ns_ = clock_.NowNanos();
  EXPECT_TRUE(served());
  clock_.Advance(kTermNanos);
  EXPECT_FALSE(served());
}

TEST_F(CapabilityTest, EveryBitAndTheHolderAreSigned) {
  security::CapabilityKey key = KeyOf(1);
  const wire::Capability good = key.Sign(peer_.principal, {.rights = 1, .volume = 2, .chunk = ChunkId(3)});
  EXPECT_TRUE(key.Verify(peer_.principal, good));
  EXPECT_FALSE(key.Verify({.role = security::Role::kHost, .id = 18}, good));
  EXPECT_FALSE(key.Verify({.role = security::Role::kUser, .id = 17}, good));
  EXPECT_FALSE(KeyOf(2).Verify(peer_.principal, good));
  for (size_t bit = 0; bit < wire::kCapabilityBytes * 8; ++bit) {
    wire::Bytes bytes = wire::Encode(good);
    bytes.at(bit / 8) ^= std::byte{1} << (bit % 8);
    const Result<wire::Capability> changed = wire::DecodeCapability(bytes);
    EXPECT_FALSE(changed.ok() && key.Verify(peer_.principal, *changed)) << "bit " << bit;
  }
}

TEST_F(CapabilityTest, ADamagedEnvelopeIsMalformedOrEncodesToItself) {
  const wire::Bytes meta(20);
  std::set<StatusCode> seen;
  for (uint32_t seed = 0; seed < 2000; ++seed) {
    std::mt19937 random(seed);
    wire::Bytes bytes = wire::Encode(wire::Envelope{seed, std::vector<wire::Capability>(seed % 4), meta});
    for (int i = 0; i < 4; ++i) bytes[random() % bytes.size()] = static_cast<std::byte>(random());
    bytes.resize(bytes.size() - random() % 28);
    const Result<wire::Envelope> envelope = wire::UnwrapCapabilities(bytes);
    seen.insert(envelope.code());
    ASSERT_TRUE(!envelope.ok() || wire::Encode(*envelope) == bytes) << "seed " << seed;
  }
  EXPECT_EQ(seen, (std::set{kOk, kMalformed}));
}

}  // namespace
}  // namespace cairn
