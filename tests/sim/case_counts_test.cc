// A run fails if a checker judged too little of what it met.
#include "tests/sim/case_counts.h"

#include <gmock/gmock.h>

namespace cairn::sim {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::Not;

TEST(CaseCounts, ACheckerThatJudgedNothingFallsShort) {
  CaseCounts counts;
  EXPECT_THAT(counts.Shortfall(Checked::kQuota, 1000), HasSubstr("judged nothing in 0 cases"));
  EXPECT_FALSE(counts.Judge(Checked::kQuota, Excuse::kSparseFiles));
  EXPECT_THAT(counts.Shortfall(Checked::kQuota, 1000), HasSubstr("judged nothing in 1 cases"));
  EXPECT_TRUE(counts.Judge(Checked::kQuota));
  EXPECT_EQ(counts.Shortfall(Checked::kQuota, 1000), "");
}

TEST(CaseCounts, EveryCheckerHasAFloor) {
  CaseCounts counts;
  for (size_t i = 0; i < static_cast<size_t>(Checked::kCount); ++i) {
    const auto checked = static_cast<Checked>(i);
    counts.Judge(checked);
    for (int excused = 0; excused < 100; ++excused) counts.Judge(checked, Excuse::kFaults);
    EXPECT_THAT(counts.Shortfall(checked, 1000), HasSubstr("judged 1.0% of 101 cases, below its floor"));
  }
}

TEST(CaseCounts, OnlyARunOfAllFociNeedsTheDrills) {
  EXPECT_THAT(CaseCounts().Shortfalls({.seeds = 1000}), Contains(HasSubstr("its quota")));
  EXPECT_THAT(CaseCounts().Shortfalls({.seeds = 1000}), Not(Contains(HasSubstr("read-only"))));
  EXPECT_THAT(CaseCounts().Shortfalls({.seeds = 1000, .all_foci = true}), Contains(HasSubstr("read-only")));
}

TEST(CaseCounts, AShortRunHasLowerFloorsAndAFewSeedsNone) {
  CaseCounts counts;
  for (int i = 0; i < 10; ++i) counts.Judge(Checked::kRecalls, ExcuseIf(i == 0, Excuse::kFaults));
  EXPECT_THAT(counts.Shortfall(Checked::kRecalls, 1000), HasSubstr("below its floor of 100%"));
  EXPECT_EQ(counts.Shortfall(Checked::kRecalls, 100), "");
  EXPECT_FALSE(counts.Shortfalls({.seeds = 100}).empty());
  EXPECT_TRUE(counts.Shortfalls({.seeds = 99}).empty());
}

TEST(CaseCounts, TheReportAddsUpProcessesAndNamesEachExcuse) {
  CaseCounts one;
  CaseCounts other;
  for (int i = 0; i < 3; ++i) one.Judge(Checked::kQuota);
  other.Judge(Checked::kQuota, Excuse::kSlowRecovery);
  one += CaseCounts::Decode(other.Encode());
  EXPECT_THAT(one.Report(), HasSubstr(" 4   75.0%"));
  EXPECT_THAT(one.Report(), HasSubstr("25.0% excused: a file's recovery took over 2 s"));
}

}  // namespace
}  // namespace cairn::sim
