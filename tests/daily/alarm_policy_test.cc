#include "cli/alarm/alarm_policy.h"

#include <gmock/gmock.h>

#include <vector>

namespace cairn::cli {
namespace {

using enum AlarmEvent;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr Trouble kFine{};
constexpr Trouble kOneDown{Trouble::kDegraded, 1};

class AlarmPolicyTest : public ::testing::Test {
 protected:
  std::vector<AlarmEvent> Hold(Trouble trouble, int64_t seconds, bool delivers = true) {
    std::vector<AlarmEvent> events;
    for (const int64_t end = now_ + seconds; now_ < end; now_ += 5) {
      const auto event = policy_.Observe(now_, trouble);
      if (event) events.push_back(*event);
      if (event && delivers) policy_.Delivered(*event);
    }
    return events;
  }

  AlarmPolicy policy_;
  int64_t now_ = 1'000'000;
};

TEST_F(AlarmPolicyTest, TellsEachWorseningAndTheRecoveryButNoFailover) {
  EXPECT_THAT(Hold({Trouble::kCritical}, 10), IsEmpty());
  EXPECT_THAT(Hold(kFine, 200'000), IsEmpty());
  EXPECT_THAT(Hold({Trouble::kWarning}, 200'000), ElementsAre(kWorse));
  EXPECT_THAT(Hold(kOneDown, 15), ElementsAre(kWorse));
  EXPECT_THAT(Hold({Trouble::kDegraded, 2}, 90'000), ElementsAre(kWorse, kReminder));
  EXPECT_THAT(Hold({Trouble::kUnreachable}, 15), ElementsAre(kWorse));
  EXPECT_THAT(Hold(kFine, 295), IsEmpty());
  EXPECT_THAT(Hold(kFine, 200'000), ElementsAre(kBetter));
}

TEST_F(AlarmPolicyTest, FlappingCausesNoFlood) {
  for (const int64_t seconds : {20, 400, 1500}) {
    size_t events = 0;
    for (int64_t round = 0; round < 40'000 / seconds; ++round)
      events += Hold(kOneDown, seconds).size() + Hold(kFine, seconds).size();
    EXPECT_THAT(events, ::testing::AllOf(::testing::Ge(1U), ::testing::Le(7U))) << seconds;
    EXPECT_THAT(Hold(kFine, 10'000), ElementsAre(kBetter));
  }
}

TEST_F(AlarmPolicyTest, WhatWasNotDeliveredIsRepeatedEverMoreSlowly) {
  EXPECT_EQ(Hold(kOneDown, 3600, /*delivers=*/false).size(), 6U);
  EXPECT_THAT(Hold(kOneDown, 7200), ElementsAre(kWorse));
}

TEST(TroubleTest, CountsServersAndDisks) {
  proto::StatusResponse status;
  status.set_health("degraded");
  status.add_servers()->set_state("down");
  proto::ServerStatus* up = status.add_servers();
  up->set_state("up");
  for (const char* state : {"ok", "missing", "draining", "failed"}) up->add_disks()->set_state(state);
  EXPECT_EQ(TroubleOf(status), (Trouble{Trouble::kDegraded, 3}));
  EXPECT_EQ(TroubleOf(Status(StatusCode::kUnavailable, "")).level, Trouble::kUnreachable);
}

}  // namespace
}  // namespace cairn::cli
