#include "master/service/isolation.h"

#include <gtest/gtest.h>

namespace cairn::master {
namespace {

TEST(IsolationTest, ACommandEverySecondIsNoSearchButASlowSearchIs) {
  SearchWatch watch;
  int64_t now_ns = 0;
  for (int i = 0; i < 5; ++i) watch.Probed(now_ns += kNanosPerSecond);
  EXPECT_FALSE(watch.Searching(now_ns));
  for (int i = 0; i < 2; ++i) watch.Probed(now_ns += kNanosPerSecond / 2);
  EXPECT_TRUE(watch.Searching(now_ns));
  EXPECT_FALSE(watch.Searching(now_ns + kNanosPerSecond));
}

TEST(IsolationTest, PatienceDoublesWithEachFutileHandoverAndIgnoresStalls) {
  IsolationWatch watch;
  int64_t now_ns = 0;
  const auto seconds_until_handover = [&] {
    const int64_t start_ns = now_ns;
    watch.BeginTerm();
    while (!watch.Isolated(now_ns, 0)) now_ns += 100 * kNanosPerMilli;
    watch.HandOver();
    return (now_ns - start_ns) / kNanosPerSecond;
  };
  for (const int64_t seconds : {3, 6, 12, 24, 48, 96, 192, 192}) EXPECT_EQ(seconds_until_handover(), seconds);
  const int64_t heard_ns = now_ns;
  EXPECT_FALSE(watch.Isolated(now_ns, heard_ns));
  now_ns += 60 * kNanosPerSecond;
  EXPECT_FALSE(watch.Isolated(now_ns, heard_ns));
  EXPECT_EQ(seconds_until_handover(), 3);
}

}  // namespace
}  // namespace cairn::master
