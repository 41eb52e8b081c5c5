#include "master/access/seal.h"

#include <gtest/gtest.h>

#include <random>

namespace cairn::master {
namespace {

TEST(Seal, OpensOnlyUnalteredAndWithItsKey) {
  const std::string key(64, 'a');
  const auto record = SealNewAuthority({}, std::string(32, '1'), key, 1'800'000'000);
  ASSERT_TRUE(record.ok());
  const auto secrets = UnsealAuthority(*record, key);
  ASSERT_TRUE(secrets.ok());
  EXPECT_EQ(record->SerializeAsString().find(secrets->capability_secret()), std::string::npos);
  EXPECT_FALSE(UnsealAuthority(*record, std::string(64, 'b')).ok());

  std::mt19937 random(1);
  proto::SecurityRecord altered = *record;
  for (std::string* field :
       {altered.mutable_sealed(), altered.mutable_cluster(), altered.mutable_ca_certificate()}) {
    const std::string whole = *field;
    for (size_t at = 0; at < whole.size(); ++at) {
      (*field)[at] = static_cast<char>(whole[at] ^ (1 + random() % 255));
      ASSERT_FALSE(UnsealAuthority(altered, key).ok()) << "changed at " << at;
      field->resize(at);
      ASSERT_FALSE(UnsealAuthority(altered, key).ok()) << "cut at " << at;
      *field = whole;
    }
  }
}

}  // namespace
}  // namespace cairn::master
