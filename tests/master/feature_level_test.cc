// Servers of two releases at one master.
#include "master/store/feature_level.h"

#include <gmock/gmock.h>

#include "tests/master/fakes.h"

namespace cairn::master {
namespace {

void RegisterAsFirstRelease(uint32_t, proto::Register* request) { request->clear_max_feature_level(); }

Status RaiseFeatureLevel(Harness& harness) {
  proto::FeatureLevelRequest request;
  request.set_raise(true);
  Status status(StatusCode::kTimeout, "no answer");
  harness.core().parts().metadata_admin.AnswerFeatureLevel(
      request, [&](const auto& response) { status = FromProto(response.status()); });
  harness.Settle();
  return status;
}

TEST(FeatureLevelTest, IsNotRaisedWhileAMasterIsOlder) {
  Harness harness;
  harness.core().parts().pipeline.Write([](MetaTxn* txn) { SetFeatureLevel(txn, kFirstFeatureLevel); });
  proto::MasterGroupStatus group;
  proto::MasterStatus* standby = group.add_masters();
  standby->set_name("m2");
  standby->set_max_feature_level(kMaxFeatureLevel - 1);
  harness.core().parts().metadata_admin.SetMasterGroupSource([&] { return group; });
  EXPECT_THAT(RaiseFeatureLevel(harness).message(), testing::HasSubstr("master m2"));
  standby->set_max_feature_level(kMaxFeatureLevel);
  EXPECT_TRUE(RaiseFeatureLevel(harness).ok());
}

TEST(FeatureLevelTest, IsNotRaisedWhileAnOlderServerIsOnRecordAndKeepsOlderOnesOutAfterwards) {
  Harness harness;
  harness.core().parts().pipeline.Write([](MetaTxn* txn) { SetFeatureLevel(txn, kFirstFeatureLevel); });
  harness.StartServer(1);
  harness.on_register = RegisterAsFirstRelease;
  harness.StartServer(2);
  EXPECT_THAT(RaiseFeatureLevel(harness).message(), testing::HasSubstr("cs2"));
  harness.RestartMaster();
  EXPECT_THAT(RaiseFeatureLevel(harness).message(), testing::HasSubstr("cs2"));
  harness.on_register = nullptr;
  EXPECT_EQ(harness.StartServer(2).register_reply.feature_level(), kFirstFeatureLevel);
  EXPECT_TRUE(RaiseFeatureLevel(harness).ok());

  harness.RestartMaster();
  harness.on_register = RegisterAsFirstRelease;
  const auto old = std::make_shared<FakeServer>(&harness, 2, std::make_shared<FakeReplicas>());
  old->Register(2);
  harness.Settle();
  EXPECT_EQ(FromProto(old->register_reply.status()).code(), StatusCode::kVersionMismatch);
}

TEST(FeatureLevelTest, AConnectionUsesTheFeaturesThatBothSidesHave) {
  Harness harness;
  constexpr auto kKnown = static_cast<uint64_t>(Feature::kQuarantineCommands);
  harness.on_register = [](uint32_t, proto::Register* request) {
    request->set_features(kKnown | 1ull << 63);
  };
  EXPECT_EQ(harness.StartServer(1).register_reply.features(), kKnown);
}

}  // namespace
}  // namespace cairn::master
