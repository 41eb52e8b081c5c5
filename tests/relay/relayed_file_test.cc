// A file's write pipeline against three real data services whose forwarding is disturbed.
#include <gtest/gtest.h>

#include <atomic>
#include <deque>
#include <random>

#include "chunkserver/relay/forwarder.h"
#include "client/relay/relay_sender.h"
#include "tests/chunkserver/data_node.h"
#include "tests/client/data/fake_cluster.h"

namespace cairn::relay_test {
namespace {

enum class Fault : uint8_t { kNone, kLate, kLost, kDamaged, kCancelled };

class RelayedFileTest : public ::testing::TestWithParam<Fault> {
 protected:
  void SetUp() override {
    for (const uint32_t id : {1, 2, 3}) {
      const net::Peer peer =
          nodes_.emplace_back(ServerId{id}, 1, chunkserver::DataServiceOptions{.forwarder = &forwarder_})
              .peer();
      forwarder_.SetAddress(peer.server, peer.address);
      cluster_.directory().Update({{.server = peer.server, .address = peer.address, .relays = true}});
    }
    context_.transport = &transport_;
    context_.seals = &seals_;
    context_.relay = relay_.get();
    file_ = client::MakeFileData(context_, InodeId{7}, 4u << 20);
    cluster_.OpenForWriting(*file_);
  }
  void TearDown() override {
    file_.reset();
    relay_->Stop();
    loop_.Stop();
  }

  // The fault strikes the first copy and every seventh after it.
  void Forward(const net::Peer& peer, const net::SharedBytes& meta, net::SharedBytes payload,
               const net::DataClient::Callback& done) {
    const Fault fault = forwards_++ % 7 == 0 ? GetParam() : Fault::kNone;
    if (fault == Fault::kLost) return;
    if (fault == Fault::kDamaged) payload = net::SharedBytes::Own(wire::Bytes(payload.size()));
    if (fault == Fault::kCancelled) payload = {};
    const int64_t at_ns = context_.clock->NowNanos() + (fault == Fault::kLate ? 400 : 10) * kNanosPerMilli;
    const auto send = [=, this] {
      peers_.Call(peer, wire::MessageType::kPush, meta, payload, at_ns + 30 * kNanosPerSecond, done);
    };
    loop_.loop()->Post([this, at_ns, send] { loop_.loop()->AddTimer(at_ns, send); });
  }

  // Only its master is used. With W = N no member's trouble can hide behind the quorum.
  client::testing::FakeCluster cluster_{{.quorum = 3, .data = client::testing::Patient()}};
  client::FileDataContext context_ = cluster_.context();
  std::atomic<int> forwards_{0};
  chunkserver::Forwarder forwarder_{std::bind_front(&RelayedFileTest::Forward, this)};
  net::EventLoopThread loop_;
  net::DataClient peers_{loop_.loop(), {.cluster = chunkserver::kTestCluster}};
  net::DataClient client_{loop_.loop(), {.cluster = chunkserver::kTestCluster}};
  client::NetTransport transport_{&client_};
  client::SealGatherer seals_{&transport_, &cluster_.counters().requests};
  const std::shared_ptr<client::RelaySender> relay_ =
      std::make_shared<client::RelaySender>(client::RelaySender::Ports{
          cluster_.counters(), *context_.clock, cluster_.directory(), transport_, *context_.executor,
          [](const client::ServerEntry&) { return true; }, 1, 30'000});
  std::deque<chunkserver::DataNode> nodes_;
  std::unique_ptr<client::FileData> file_;
};

TEST_P(RelayedFileTest, EveryMemberEndsWithTheSameBytesAndNoneIsDropped) {
  std::mt19937 random(1);
  wire::Bytes expected = chunkserver::Pattern(wire::kMaxTransferBytes, 0);
  ASSERT_TRUE(file_->Write(0, expected, {}).ok());
  for (uint64_t i = 1; i <= 30; ++i) {
    const wire::Bytes bytes = chunkserver::Pattern(i % 2 == 0 ? 100 : 100'000, i);
    const size_t offset = random() % (expected.size() - bytes.size());
    std::ranges::copy(bytes, &expected[offset]);
    ASSERT_TRUE(file_->Write(offset, bytes, {}).ok());
    if (i == 15) {
      ASSERT_EQ(file_->FlushDurable().ToString(), "ok");
    }
  }
  ASSERT_EQ(cluster_.Release(*file_).ToString(), "ok");

  const client::ChunkPlace place = cluster_.master().Chunk(0);
  for (const chunkserver::DataNode& node : nodes_) {
    const auto read =
        chunkserver::Caller(node.peer()).Read({place.chunk, place.sealed, true, 0, wire::kMaxTransferBytes});
    EXPECT_TRUE(read->second == expected) << read->first.status.ToString();
  }
  EXPECT_EQ(cluster_.counters().dropped_members, 0u);
  EXPECT_GT(forwards_, 0);
  if (GetParam() != Fault::kNone && GetParam() != Fault::kLate) {
    EXPECT_GT(cluster_.counters().relay_fallbacks, 0u);
  }
}

INSTANTIATE_TEST_SUITE_P(Faults, RelayedFileTest,
                         ::testing::Values(Fault::kNone, Fault::kLate, Fault::kLost, Fault::kDamaged,
                                           Fault::kCancelled));

}  // namespace
}  // namespace cairn::relay_test
