#include "master/sessions/session_registry.h"

#include <gtest/gtest.h>

#include "common/clock.h"
#include "master/runtime/channels.h"

namespace cairn::master {
namespace {

class NullChannel final : public SessionChannel {
 public:
  void Send(proto::MasterMessage) override {}
  void Close(const Status&) override {}
};

SessionRegistry MakeRegistry() { return SessionRegistry({.lease_ns = 100, .drift_ns = 10}); }

TEST(SessionRegistryTest, ASessionExpiresALeaseAndTheDriftAfterItsLastRenewal) {
  SessionRegistry registry = MakeRegistry();
  Session& session = registry.Add(SessionId(1), "c", "h", 0);
  EXPECT_TRUE(registry.Expired(109).empty());
  registry.Renew(session, 50);
  EXPECT_TRUE(registry.Expired(159).empty());
  EXPECT_EQ(registry.Expired(160), std::vector<SessionId>{SessionId(1)});
  registry.End(session);
  EXPECT_TRUE(registry.Expired(1000).empty());
  EXPECT_EQ(registry.alive(), 0u);
}

TEST(SessionRegistryTest, GraceLastsWhileSessionsKeepArrivingUpToTwelveTerms) {
  for (const auto& [arrivals, end] : {std::pair(3, 110), std::pair(25, 550), std::pair(59, 1200)}) {
    SessionRegistry registry = MakeRegistry();
    for (int id = 1; id <= 60; ++id) registry.AddMissing(SessionId(id), "c", "h");
    registry.StartGrace(0);
    for (int id = 1; id <= arrivals; ++id) registry.Attach(*registry.Find(SessionId(id)), std::make_shared<NullChannel>(), 20 * id);
    EXPECT_TRUE(registry.InGrace(end - 1)) << arrivals;
    EXPECT_FALSE(registry.InGrace(end)) << arrivals;
    EXPECT_EQ(registry.Find(SessionId(60))->expires_ns, end);
  }
}

TEST(SessionRegistryTest, WithoutRecordedSessionsThereIsNoGrace) {
  SessionRegistry registry = MakeRegistry();
  registry.StartGrace(0);
  EXPECT_FALSE(registry.InGrace(0));
}

TEST(SessionRegistryTest, GraceEndsWhenTheLastMissingSessionIsBack) {
  SessionRegistry registry = MakeRegistry();
  registry.AddMissing(SessionId(1), "a", "h");
  registry.AddMissing(SessionId(2), "b", "h");
  registry.StartGrace(0);
  EXPECT_EQ(registry.GraceLeft(10), 100);
  registry.Attach(*registry.Find(SessionId(1)), std::make_shared<NullChannel>(), 10);
  EXPECT_TRUE(registry.InGrace(10));
  registry.Remove(SessionId(2));  // said goodbye
  EXPECT_FALSE(registry.InGrace(10));
}

TEST(SessionRegistryTest, MissingSessionsExpireAtTheEndOfGrace) {
  SessionRegistry registry = MakeRegistry();
  registry.AddMissing(SessionId(1), "a", "h");
  registry.StartGrace(0);
  EXPECT_TRUE(registry.Expired(109).empty());
  EXPECT_EQ(registry.Expired(110), std::vector<SessionId>{SessionId(1)});
  EXPECT_FALSE(registry.InGrace(110));
}

TEST(SessionRegistryTest, ANewStreamReplacesTheOldOne) {
  SessionRegistry registry = MakeRegistry();
  Session& session = registry.Add(SessionId(1), "a", "h", 0);
  auto first = std::make_shared<NullChannel>();
  auto second = std::make_shared<NullChannel>();
  registry.Attach(session, first, 0);
  registry.Attach(session, second, 1);
  EXPECT_EQ(registry.FindByChannel(first.get()), nullptr);
  EXPECT_EQ(registry.FindByChannel(second.get()), &session);
}

TEST(SessionRegistryTest, WhoWaitsInTheInboxIsNotSilent) {
  SessionRegistry registry = MakeRegistry();
  const int64_t over = registry.Add(SessionId(1), "a", "h", 0).expires_ns;
  registry.HeardUntil(over - 1);
  EXPECT_TRUE(registry.Expired(over + kNanosPerSecond).empty());
  registry.HeardUntil(over);
  EXPECT_EQ(registry.Expired(over + kNanosPerSecond).size(), 1u);
}

}  // namespace
}  // namespace cairn::master
