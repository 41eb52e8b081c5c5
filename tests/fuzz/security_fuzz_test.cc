#include <gtest/gtest.h>

#include "tests/fuzz/mutator.h"
#include "tests/fuzz/security_targets.h"

namespace cairn::fuzz {
namespace {

TEST(SecurityFuzz, MutatedInputsKeepEachParsersProperties) {
  Mutator mutator(Seed());
  for (const SecurityTarget& target : SecurityTargets()) {
    const auto example = std::as_bytes(std::span(target.example));
    for (uint64_t round = Rounds(200); round > 0; --round) {
      target.accepts(TextOf(mutator.Mutate({example.begin(), example.end()}, example)));
    }
    EXPECT_TRUE(target.accepts(target.example)) << target.name;
  }
}

}  // namespace
}  // namespace cairn::fuzz
