#include <gtest/gtest.h>

#include <random>

#include "common/identity/store.h"
#include "common/identity/token.h"

namespace cairn::identity {
namespace {

proto::JoinToken TokenFromSeed(uint32_t seed) {
  std::mt19937 random(seed);
  proto::JoinToken token;
  for (int i = 0; i < 32; ++i) *token.mutable_authority_fingerprint() += static_cast<char>(random());
  for (uint32_t i = 0; i < 16 + seed % 49; ++i) *token.mutable_secret() += static_cast<char>(random());
  token.set_cluster_id(Uuid{random(), random()}.ToString());
  token.set_role(proto::ROLE_HOST);
  token.add_masters("m1.example:9400");
  return token;
}

TEST(JoinToken, SurvivesPasting) {
  const std::vector<std::string> marks = {" ", "\r\n", "\t",   "\"",     "'",
                                          "`", "\\\n", "\n> ", "\u00a0", "\u201c"};
  for (uint32_t seed = 0; seed < 200; ++seed) {
    std::mt19937 random(seed);
    std::string pasted;
    for (const char c : EncodeToken(TokenFromSeed(seed))) {
      if (random() % 8 == 0) pasted += marks[random() % marks.size()];
      pasted += random() % 8 == 0 ? static_cast<char>(std::toupper(c)) : c;
    }
    const auto decoded = DecodeToken(pasted);
    ASSERT_TRUE(decoded.ok()) << "seed " << seed;
    EXPECT_EQ(decoded->SerializeAsString(), TokenFromSeed(seed).SerializeAsString()) << "seed " << seed;
  }
}

TEST(JoinToken, EveryTypoAndTruncationIsRefused) {
  for (uint32_t seed = 0; seed < 10; ++seed) {
    const std::string text = EncodeToken(TokenFromSeed(seed));
    for (size_t at = 0; at < text.size(); ++at) {
      const std::string head = text.substr(0, at);
      for (const std::string& wrong : {head, head + text.substr(at + 1), head + "a" + text.substr(at),
                                       head + (text[at] == 'b' ? "c" : "b") + text.substr(at + 1)})
        ASSERT_EQ(DecodeToken(wrong).code(), StatusCode::kInvalidArgument) << "seed " << seed << " at " << at;
    }
  }
}

TEST(ChooseIdentity, AProbeSettlesADoubtButNeverLeadsToPlaintext) {
  std::vector<Identity> identities(2);
  for (size_t i = 0; i < identities.size(); ++i) {
    identities[i].facts.principal.cluster = {0, i + 1};
    identities[i].masters = {"shared:1", "own:" + std::to_string(i + 1)};
  }
  const auto chosen = [&](const Destination& to) {
    return ChooseIdentity(identities, to).value_or(Identity()).facts.principal.cluster.low;
  };
  EXPECT_EQ(chosen({.masters = {"own:2"}}), 2u);
  EXPECT_EQ(chosen({.cluster = {0, 1}, .masters = {"own:2"}}), 1u);
  EXPECT_EQ(chosen({.masters = {"shared:1"}}), 0u);
  EXPECT_EQ(chosen({.masters = {"shared:1"}, .probed = Uuid{0, 2}}), 2u);
  EXPECT_EQ(chosen({.masters = {"shared:1"}, .probed = Uuid{0, 9}}), 1u);
  EXPECT_EQ(chosen({.masters = {"alias:1"}, .probed = Uuid{0, 2}}), 2u);
  EXPECT_EQ(chosen({.masters = {"alias:1"}, .probed = Uuid{0, 9}}), 0u);
}

}  // namespace
}  // namespace cairn::identity
