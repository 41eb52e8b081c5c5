#include "common/replication/loss_advice.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace cairn::replication {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::StartsWith;

TEST(LossAdvice, ServersAreStartedThenRemovedAndOnlyThenIsALossAccepted) {
  EXPECT_THAT(
      LossAdvice({.down = {ServerId(2), ServerId(3)}}),
      ElementsAre(StartsWith("start cs2, cs3, or move"),
                  AllOf(HasSubstr("cs2, cs3 is gone for good"), HasSubstr("server remove SERVER --force")),
                  HasSubstr("loss accept")));
}

TEST(LossAdvice, ARunningServerIsRemovedOnlyIfItHasNoDiskLeft) {
  EXPECT_THAT(LossAdvice({.without_disks = {ServerId(2)}, .short_of_disks = {ServerId(3)}}),
              ElementsAre(HasSubstr("disks of cs2, cs3"), HasSubstr("server remove cs2 --force"),
                          HasSubstr("loss accept")));
  EXPECT_THAT(LossAdvice({.short_of_disks = {ServerId(3)}}),
              ElementsAre(HasSubstr("disks of cs3"), HasSubstr("loss accept")));
}

TEST(LossAdvice, ALongListOfServersIsCut) {
  AbsentServers absent;
  for (uint32_t id = 1; id <= 100; ++id) absent.down.emplace_back(id);
  EXPECT_THAT(LossAdvice(absent).front(), HasSubstr("cs8 and 92 more"));
}

}  // namespace
}  // namespace cairn::replication
