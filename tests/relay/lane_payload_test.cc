// A payload overtakes everything on the ordered connection.
#include <gtest/gtest.h>

#include <deque>

#include "chunkserver/relay/relay_gate.h"
#include "client/relay/relay_sender.h"
#include "common/net/buffer_pool.h"

namespace cairn::relay_test {
namespace {

class LanePayloadTest : public testing::Test, public client::Transport, public client::Executor {
 protected:
  // kTimeout: the mutation waits for ever.
  StatusCode Write(bool server_drops_it) {
    const ServerId server(1);
    client::DataCounters counters;
    client::ServerDirectory directory;
    directory.Update({{.server = server, .address = "simulated", .relays = true}});
    const auto sender = std::make_shared<client::RelaySender>(
        client::RelaySender::Ports{counters, clock_, directory, *this, *this});
    const Uuid token = sender->SendByLane(server, net::SharedBytes::Own(wire::Bytes(1 << 20)));
    StatusCode code = StatusCode::kTimeout;
    const wire::MutateRelayedRequest request{token, {{.chunk = ChunkId(1), .seq = 1, .length = 1 << 20}}};
    Call({server}, wire::MessageType::kMutateRelayed, net::SharedBytes::Own(wire::Encode(request)), {}, 0,
         [&](const Status&, std::span<const std::byte> meta, const net::SharedBytes&) {
           code = wire::DecodeMutateReply(meta)->status.code();
         });
    RunAll(soon_);
    if (server_drops_it) inbox_.Expire(clock_.NowNanos() + 60 * kNanosPerSecond);
    RunAll(ordered_);
    RunAll(soon_);
    const auto ready = gate_->Next();
    gate_->Close();
    return ready && ready->data.size() == 1 << 20 ? StatusCode::kOk : code;
  }

 private:
  static void RunAll(std::deque<Work>& queue) {
    for (; !queue.empty(); queue.pop_front()) queue.front()();
  }
  void Call(const net::Peer&, wire::MessageType type, net::SharedBytes meta, net::SharedBytes data, int64_t,
            Callback done) override {
    const wire::FrameHeader header{static_cast<uint8_t>(type), callbacks_.size()};
    callbacks_.push_back(std::move(done));
    (data.empty() ? ordered_ : soon_).emplace_back([=, this] {
      EXPECT_TRUE(*gate_->Take({header, meta.bytes, data}));
    });
  }
  Outcome CallBlocking(const net::Peer&, wire::MessageType, std::span<const std::byte>, int64_t,
                       const UseReply&) override {
    return Outcome::kNotTried;
  }
  Load Outstanding(ServerId) const override { return {}; }
  bool UsesLanes(ServerId) const override { return true; }
  net::BufferPool& pool() override { return pool_; }
  void Run(Work work) override { soon_.push_back(std::move(work)); }
  void RunAfter(int64_t, Work work) override { Run(std::move(work)); }

  ManualClock clock_;
  net::BufferPool pool_{0};
  std::deque<Work> soon_;
  std::deque<Work> ordered_;
  std::deque<Callback> callbacks_;
  chunkserver::PayloadInbox inbox_;
  const std::shared_ptr<chunkserver::RelayGate> gate_ =
      std::make_shared<chunkserver::RelayGate>(chunkserver::RelayGate::Ports{
          .clock = &clock_,
          .inbox = &inbox_,
          .reply = [this](const wire::FrameHeader& to,
                          const wire::Bytes& meta) { callbacks_[to.request_id](Status::Ok(), meta, {}); },
          .post = [this](Work task) { Run(std::move(task)); }});
};

TEST_F(LanePayloadTest, IsKeptForItsMutation) {
  EXPECT_EQ(Write(/*server_drops_it=*/false), StatusCode::kOk);
}

TEST_F(LanePayloadTest, IsAskedForAgainIfItWasDropped) {
  EXPECT_EQ(Write(/*server_drops_it=*/true), StatusCode::kNotFound);
}

}  // namespace
}  // namespace cairn::relay_test
