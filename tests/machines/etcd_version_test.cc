#include <gmock/gmock.h>

#include "cli/etcd/members.h"

namespace cairn::cli {
namespace {

TEST(EtcdVersionTest, AMemberMustBeAsNewAsTheOldestOther) {
  if (!CheckEtcdVersion("etcd").ok()) GTEST_SKIP() << "etcd is not installed";
  EXPECT_TRUE(CheckEtcdCanJoin({}).ok());
  EXPECT_TRUE(CheckEtcdCanJoin({"3.100.0", "3.4.99"}).ok());
  EXPECT_THAT(CheckEtcdCanJoin({"4.0.0", "3.100.2"}).message(), ::testing::HasSubstr("etcd 3.100 or later"));
}

}  // namespace
}  // namespace cairn::cli
