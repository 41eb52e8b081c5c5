#include "client/files/credit_account.h"

#include <gtest/gtest.h>

#include <array>
#include <random>

namespace cairn::client {
namespace {

TEST(CreditAccountTest, ARangeCostsItsUnpaidBlocks) {
  constexpr uint64_t kBlock = 4096;
  for (uint32_t seed = 1; seed <= 5; ++seed) {
    std::mt19937 random(seed);
    CreditAccount account;
    std::array<bool, 64> paid{};
    for (int step = 0; step < 2000; ++step) {
      const uint64_t begin = random() % 100 * kBlock / 2;
      const uint64_t end = begin + (1 + random() % 20) * kBlock / 2;
      const bool pay = random() % 2 == 0;
      uint64_t cost = 0;
      for (uint64_t block = begin / kBlock; block * kBlock < end; ++block) {
        if (!paid[block]) cost += kBlock;
        paid[block] = pay;
      }
      ASSERT_EQ(account.Cost(begin, end), cost) << "seed " << seed << ", step " << step;
      if (pay) {
        account.MarkPaid(begin, end);
      } else {
        account.MarkUnpaid(begin, end);
      }
    }
  }
}

}  // namespace
}  // namespace cairn::client
