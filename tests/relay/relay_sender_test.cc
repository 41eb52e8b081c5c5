// Routes and fallbacks of relayed writes. All times are simulated.
#include <gtest/gtest.h>

#include <random>

#include "client/relay/locality.h"
#include "tests/relay/relay_network.h"

namespace cairn::relay_test {
namespace {

constexpr size_t kBulk = 64u << 10;
constexpr size_t kLarge = 1u << 20;

TEST(RelaySenderTest, FillsTheLinkWhenServersAreNoFasterThanTheClient) {
  RelayNetwork network;
  for (const uint32_t id : {1, 2, 3}) network.node(id).mbit = 500;
  const auto result = network.Stream(300, {kLarge});
  EXPECT_GT(result.link_share, 0.95);
  EXPECT_LT(result.sent_per_byte, 1.01);
}

TEST(RelaySenderTest, SlowLinksBetweenServersAreUsedOnlyIfThatBeatsFanOut) {
  // Three relays deliver 1.5 times what one can send; fan-out delivers a third of the client's link.
  for (const auto& [out_mbit, share] : {std::pair(30, 0.3), std::pair(250, 0.65)}) {
    RelayNetwork network;
    for (const uint32_t id : {1, 2, 3}) network.node(id).out_mbit = out_mbit;
    EXPECT_GT(network.Stream(1000, {4 * kBulk}).link_share, share) << out_mbit;
  }
}

TEST(RelaySenderTest, SmallWritesFanOut) {
  RelayNetwork network;
  network.Stream(20, {client::RelaySender::kMinBytes - 1});
  EXPECT_EQ(network.counters().bytes_relayed, 0u);
}

TEST(RelaySenderTest, AnOlderServerGetsItsOwnCopy) {
  RelayNetwork network;
  network.directory().Update({{.server = ServerId{2}, .address = "old.invalid:1"}});
  EXPECT_NEAR(network.Stream(50, {kLarge}).sent_per_byte, 2, 0.01);
}

TEST(RelaySenderTest, ServersOfThisMachineAreWrittenDirectly) {
  for (const char* address : {"127.0.0.2:1", "[::1]:1", "localhost:1", "this-machine.invalid:1"}) {
    RelayNetwork network;
    for (const uint32_t id : {1, 2})
      network.directory().Update(
          {{.server = ServerId{id}, .address = address, .host_id = "own", .relays = true}});
    network.Stream(10, {kLarge});
    EXPECT_EQ(network.counters().bytes_relayed, 0u) << address;
  }
  EXPECT_TRUE(client::IsRemote({.address = "203.0.113.77:1", .host_id = "own"}, "own"))
      << "another namespace";
}

TEST(RelaySenderTest, AFrozenRelayIsReplacedAndCatchesUpLater) {
  for (int64_t at_ms = 500; at_ms < 560; at_ms += 3) {
    RelayNetwork network;
    network.RunAfter(at_ms, [&] { network.Freeze(1, 5000); });
    EXPECT_LT(network.Stream(70, {kLarge}).longest_pause_ms, 400) << at_ms;
  }
}

TEST(RelaySenderTest, AKilledRelayIsReplacedByAnother) {
  for (int64_t at_ms = 500; at_ms < 560; ++at_ms) {
    RelayNetwork network;
    network.RunAfter(at_ms, [&] { network.Kill(1); });
    const auto result = network.Stream(100, {kLarge});
    EXPECT_LT(result.longest_pause_ms, 400) << at_ms;
    EXPECT_LT(result.sent_per_byte, 1.1) << at_ms;
  }
}

TEST(RelaySenderTest, ASlowMemberStopsBeingTheRelay) {
  RelayNetwork network;
  network.node(3).mbit = 20;
  EXPECT_GT(network.Stream(200, {kBulk}).link_share, 0.6);
  EXPECT_LT(network.node(3).sent_bytes, 10 * kBulk);
}

TEST(RelaySenderTest, ARelayThatOnlyTricklesIsReplaced) {
  RelayNetwork network;
  network.node(3).mbit = 4;
  EXPECT_LT(network.Stream(12, {kLarge}).longest_pause_ms, 1500);
}

TEST(RelaySenderTest, ServersThatCannotReachEachOtherCostLittleMoreThanFanOut) {
  RelayNetwork network;
  for (const uint32_t id : {1, 2, 3}) network.node(id).unreachable = {1, 2, 3};
  const auto result = network.Stream(600, {kLarge});
  EXPECT_GT(result.link_share, 0.3);
  EXPECT_LT(result.sent_per_byte, 3.01);
}

TEST(RelaySenderTest, TroubleOnTheClientsSideCausesNoFallback) {
  RelayNetwork network;
  network.node(0).mbit = 20;
  network.node(0).delay_ms = 1000;
  network.RunAfter(3000, [&] { network.CutLink(0, 4000); });
  network.RunAfter(15'000, [&] { network.Freeze(0, 3000); });
  EXPECT_LT(network.Stream(100, {kLarge, kBulk}).sent_per_byte, 1.01);
  EXPECT_EQ(network.counters().relay_fallbacks, 0u);
}

TEST(RelaySenderTest, RepeatedShortStallsRaiseThePatience) {
  RelayNetwork network;
  network.node(0).mbit = 20;
  for (uint32_t i = 1; i < 25; ++i)
    network.RunAfter(int64_t{1000} * i, [&, i] { network.Freeze(1 + i % 3, 600); });
  network.Stream(800, {kBulk});
  EXPECT_GT(network.counters().relay_fallbacks, 0u);
  EXPECT_LT(network.counters().relay_fallbacks, 12u);
}

void InjectFault(RelayNetwork& network, std::mt19937& random) {
  const auto id = static_cast<uint32_t>(random() % 4);
  const auto ms = static_cast<int64_t>(random() % 2000);
  const auto kind = random() % 10;
  if (kind == 0) {
    network.Kill(3);
  } else if (kind < 4) {
    network.Freeze(id, ms);
  } else if (kind < 6 || id == 0) {
    network.CutLink(id, ms);
  } else if (kind < 9) {
    network.node(id).unreachable.insert(1 + random() % 3);
  } else {
    network.node(id).unreachable.clear();
  }
}

TEST(RelaySenderTest, EveryLiveMemberGetsEveryWriteInOrderUnderRandomFaults) {
  uint64_t fallbacks = 0;
  for (uint32_t seed = 0; seed < 300 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    RelayNetwork network;
    for (const uint32_t id : {0, 1, 2, 3}) network.node(id).mbit = 20 << random() % 6;
    for (int i = 0; i < 8; ++i)
      network.RunAfter(static_cast<int64_t>(random() % 2000), [&] { InjectFault(network, random); });
    network.Stream(100, {kBulk, 100, kLarge, kBulk, 4096});
    fallbacks += network.counters().relay_fallbacks;
  }
  EXPECT_GT(fallbacks, 300u);
}

}  // namespace
}  // namespace cairn::relay_test
