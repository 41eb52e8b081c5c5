#include "master/health/capacity_history.h"

#include "tests/master/core_admin_fixture.h"

namespace cairn::master {
namespace {

constexpr int64_t kHourNanos = 3600 * kNanosPerSecond;

class CapacityHistoryTest : public CoreAdminTest {
 protected:
  CapacityHistory& history() { return h_.core().parts().capacity; }
  void RecordHour(uint64_t used_bytes, const char* health = "healthy") {
    h_.clock().Advance(kHourNanos);
    h_.core().parts().time.BeginRound();
    RecordNow(used_bytes, health);
  }
  void RecordNow(uint64_t used_bytes, const char* health) {
    proto::StatusResponse status;
    status.add_servers()->add_disks()->set_used_bytes(used_bytes);
    status.set_health(health);
    history().Record(status);
  }
};

TEST_F(CapacityHistoryTest, TheLeaderRecordsByItselfAndItsSuccessorHasTheSamples) {
  StartServers(3);
  AdvanceSeconds(65);
  ASSERT_EQ(history().samples().size(), 1U);
  h_.RestartMaster();
  proto::StatusResponse status;
  h_.core().parts().status_admin.AddHistory(&status);
  ASSERT_EQ(status.history_size(), 1);
  EXPECT_EQ(status.history(0).health(), "healthy");
  EXPECT_GT(status.history(0).raw_bytes(), 0U);
}

TEST_F(CapacityHistoryTest, AnHourKeepsItsWorstHealthAndNinetyDaysAreKept) {
  for (int hour = 0; hour < 100 * 24; ++hour) RecordHour(hour);
  for (const char* health : {"degraded", "unavailable", "degraded", "healthy"}) RecordNow(1, health);
  h_.Settle();
  h_.RestartMaster();
  EXPECT_EQ(history().samples().size(), 90U * 24);
  EXPECT_EQ(history().samples().begin()->second.chunk_bytes(), 10U * 24);
  EXPECT_EQ(history().samples().rbegin()->second.health(), "unavailable");
}

TEST_F(CapacityHistoryTest, TheForecastFollowsTheLastMonthAndIgnoresAnOutage) {
  constexpr uint64_t kPerHour = 3'600'000;
  for (uint64_t hour = 0; hour < 23; ++hour) RecordHour(hour * kPerHour);
  EXPECT_EQ(history().FullAt(kPerHour), 0) << "less than a day";
  for (uint64_t hour = 0; hour < 800; ++hour) RecordHour(kPerHour);
  EXPECT_EQ(history().FullAt(kPerHour), 0) << "no growth";
  for (uint64_t hour = 0; hour < 800; ++hour) RecordHour(hour > 750 ? 0 : hour * kPerHour);
  EXPECT_NEAR(history().FullAt(100 * kPerHour) - h_.core().parts().time.TimeNow().seconds(), 100 * 3600, 2);
}

}  // namespace
}  // namespace cairn::master
