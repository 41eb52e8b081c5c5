#include "common/security/hmac.h"

#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <vector>

namespace cairn::master {
namespace {

// RFC 4231, test case 2. Commands that a master of another version gave to its clients must still be believed.
TEST(HmacTest, EachTextGetsTheStandardCodeWhateverCameBefore) {
  security::HmacSha256 hmac("Jefe");
  for (int i = 0; i < 3; ++i) {
    const std::string code = hmac.Of("what do ya want for nothing?");
    EXPECT_EQ(fmt::format("{:02x}", fmt::join(std::vector<unsigned char>(code.begin(), code.end()), "")),
              "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843");
    EXPECT_NE(hmac.Of(std::string(100, 'x')), code);
  }
}

}  // namespace
}  // namespace cairn::master
