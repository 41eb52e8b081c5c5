// The simulator as a test: the rules as built keep every promise, a seed replays exactly, rare paths are
// reached, and each rule, when broken, is caught.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <string>

#include "tests/sim/canaries.h"
#include "tests/sim/canary_search.h"
#include "tests/sim/rule_count.h"
#include "tests/sim/simulation.h"

namespace cairn::sim {
namespace {

using replication::Rule;
using replication::Rules;

TEST(Simulator, EveryPromiseIsKeptAndRarePathsAreReached) {
  std::map<std::string, uint64_t> marks;
  uint64_t operations = 0;
  for (uint64_t seed = 1; seed <= 800; ++seed) {
    const SimulationResult result = Simulate({.seed = seed});
    ASSERT_EQ(result.failure, "") << "replay with: cairn-sim --seed " << seed;
    for (const auto& [mark, times] : result.marks) marks[mark] += times;
    operations += result.operations;
  }
  EXPECT_GT(operations, 10'000u);
  for (const char* path : {
           "a bad block was read",
           "a chunk was found never written",
           "a chunk was opened again under its lease",
           "a configuration change met a higher promise",
           "a configuration change synced a member",
           "a configuration change was given up half way",
           "a delete was committed",
           "a delete was refused",
           "a disk was lost",
           "a gap was refused",
           "a laggard was dropped",
           "a live writer asked for a replacement",
           "a member was declared lost",
           "a mutation was fenced",
           "a policy changed",
           "a policy changed under a writer",
           "a read failed over",
           "a replica was newer than the record",
           "a session was evicted because a recall was not answered",
           "a sync was overtaken",
           "a vanished writer's chunk was recovered",
           "a write came after the seal",
           "a writer went on in a new configuration",
           "an erase was refused by a higher promise",
           "an fsync returned",
           "loss excused: W members lost their memory",
           "the master forgot a lease",
           "the master forgot a seal",
           "who lost power before the last epoch decided a recovery",
       }) {
    EXPECT_GT(marks[path], 0u) << path;
  }
}

TEST(Simulator, ASeedReplaysExactly) {
  for (uint64_t seed : {1, 7, 42}) {
    const SimulationResult once = Simulate({.seed = seed, .trace = true});
    const SimulationResult again = Simulate({.seed = seed, .trace = true});
    EXPECT_EQ(once.trace, again.trace);
    EXPECT_EQ(once.events, again.events);
    EXPECT_GT(once.trace.size(), 20u);
    // Tracing itself changes nothing.
    EXPECT_EQ(Simulate({.seed = seed}).events, once.events);
  }
}

TEST(Simulator, SeedsThatFoundSomethingStaySound) {
  // 5: a seal whose configuration changed meanwhile was taken for a chunk that nobody had begun since.
  // 1031922: a member that lost power twice before a late confirmation arrived.
  // 1003473: a member that was declared lost came back with what had been given up already (a checker's flaw).
  for (uint64_t seed : {5, 1031922, 1003473}) EXPECT_EQ(Simulate({.seed = seed}).failure, "") << seed;
}

TEST(Simulator, DifferentSeedsAreDifferentRuns) {
  EXPECT_NE(Simulate({.seed = 1, .trace = true}).trace, Simulate({.seed = 2, .trace = true}).trace);
}

class CanaryTest : public ::testing::TestWithParam<Canary> {};

TEST_P(CanaryTest, IsCaught) {
  const Rule broken = RuleByName(GetParam().rule);
  ASSERT_NE(broken, Rule::kNone);
  const CanaryCatch found = SearchCanary(
      1, GetParam().within_seeds, [&](uint64_t seed) { return Simulate({.seed = seed, .rules = Rules{broken}}).failure; },
      [](uint64_t seed) { return Simulate({.seed = seed}).failure; });
  EXPECT_TRUE(found.caught) << found.verdict;
}

TEST(Canaries, ASeedThatFailsWithAllRulesIntactFailsTheSearch) {
  const auto broken = [](uint64_t seed) { return seed >= 2 ? "lost" : ""; };
  const auto intact = [](uint64_t seed) { return seed == 2 ? "torn" : ""; };
  EXPECT_FALSE(SearchCanary(1, 9, broken, intact).caught);
  EXPECT_EQ(SearchCanary(1, 9, broken, intact).verdict, "seed 2 FAILS WITH ALL RULES INTACT: torn");
  EXPECT_TRUE(SearchCanary(3, 9, broken, intact).caught);
  EXPECT_FALSE(SearchCanary(1, 1, broken, intact).caught);
}

INSTANTIATE_TEST_SUITE_P(EachRule, CanaryTest, ::testing::ValuesIn(kCanaries),
                         [](const ::testing::TestParamInfo<Canary>& canary) {
                           return std::string(canary.param.rule);
                         });

TEST(Canaries, ThereIsOneForEveryRule) {
  for (const auto& [name, rule] : RuleNames()) {
    EXPECT_TRUE(std::any_of(std::begin(kCanaries), std::end(kCanaries), [&name](const Canary& canary) {
      return name == canary.rule;
    })) << name;
  }
  EXPECT_EQ(RuleNames().size(), RuleCount<Rule>());
  for (size_t number = 1; number <= RuleCount<Rule>(); ++number) {
    EXPECT_EQ(std::ranges::count(RuleNames(), static_cast<Rule>(number), &std::pair<std::string, Rule>::second), 1)
        << "rule " << number << " needs a name and a canary";
  }
  EXPECT_GE(std::size(kCanaries), 20u);
}

}  // namespace
}  // namespace cairn::sim
