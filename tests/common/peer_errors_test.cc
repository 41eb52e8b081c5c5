#include "common/peer_errors.h"

#include <gtest/gtest.h>

#include <random>

namespace cairn {
namespace {

Status FromReleasedPeer(StatusCode code, std::string_view message) {
  return StatusFromPeer(static_cast<uint32_t>(code), message, std::nullopt);
}

// Spelled out, because released programs send and expect exactly these words.
TEST(PeerErrors, TheWordsOfReleasesAreRecognized) {
  const std::tuple<StatusCode, const char*, Cause> rows[] = {
      {StatusCode::kNotSupported, "this master does not know the request", Cause::kUnknownRequest},
      {StatusCode::kUnavailable, "no leader: etcd is down", Cause::kNoLeader},
      {StatusCode::kAccessDenied, "expired 3 days ago and was not renewed; check", Cause::kNotRenewed},
      {StatusCode::kNotPermitted, "or show the administrator's token, the file 'admin-token' of the master",
       Cause::kNeedsAdminToken},
      {StatusCode::kFailedPrecondition,
       "if etcd was lost or restored, stop all masters and run `cairn-master --data DIR --etcd ... "
       "--recover-etcd` on the one with the newest store",
       Cause::kEtcdLost},
      {StatusCode::kFailedPrecondition,
       "or if this is a restored backup, stop all masters, move the other stores aside and run "
       "--recover-etcd on this one",
       Cause::kOtherLog}};
  for (const auto& [code, words, cause] : rows) {
    EXPECT_EQ(FromReleasedPeer(code, words).WithContext("master").cause(), cause) << words;
    EXPECT_EQ(FromReleasedPeer(StatusCode::kNotFound, words).cause(), Cause::kNone) << "a file: " << words;
  }
}

TEST(PeerErrors, TheFailedStepIsAField) {
  const Status status = FromReleasedPeer(StatusCode::kConflict, "operation 12 failed: it has changed");
  EXPECT_EQ(status.cause(), Cause::kStepFailed);
  EXPECT_EQ(status.detail().number, 12U);
  EXPECT_EQ(status.message(), "it has changed");
}

TEST(PeerErrors, AStatedCauseOverrulesTheWords) {
  const Status status = StatusFromPeer(1, "operation 1 failed: no such file", ErrorDetail{});
  EXPECT_EQ(status.cause(), Cause::kNone);
  EXPECT_EQ(status.message(), "operation 1 failed: no such file");
}

TEST(PeerErrors, AnyMessageIsPassedOnUnchanged) {
  const char* const words[] = {"operation ", " failed: ", "0", "7", "4294967296", "-", " "};
  std::mt19937 random(1);
  int steps = 0;
  for (int round = 0; round < 20'000; ++round) {
    std::string message;
    for (auto left = random() % 8; left > 0; --left) message += words[random() % std::size(words)];
    const Status status = FromReleasedPeer(StatusCode::kConflict, message);
    ASSERT_EQ(MessageForPeer(status), message);
    steps += status.cause() == Cause::kStepFailed ? 1 : 0;
  }
  EXPECT_GT(steps, 10);
}

}  // namespace
}  // namespace cairn
