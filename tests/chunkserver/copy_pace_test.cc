#include "chunkserver/disks/copy_pace.h"

#include <gtest/gtest.h>

namespace cairn::chunkserver {
namespace {

constexpr int64_t kMs = kNanosPerMilli;
constexpr int64_t kPieceNanos = 10 * kMs;

// Copies for ten seconds while clients ask every `client_ms` (0: never); the share of the time in which pieces were copied.
double Share(CopyUrgency urgency, int64_t client_ms) {
  CopyPace pace;
  int64_t busy = 0;
  int64_t now = 0;
  const int64_t end = 10 * kNanosPerSecond;
  const auto clients_ask = [&] {
    if (client_ms != 0) pace.ClientServed(now / (client_ms * kMs) * client_ms * kMs);
  };
  while (now < end) {
    clients_ask();
    if (const int64_t wait = pace.Begin(urgency, now); wait != 0) {
      now += std::min(wait, kMs);
      continue;
    }
    const int64_t began = now;
    now += kPieceNanos;
    clients_ask();
    pace.Ended(urgency, began, now);
    busy += kPieceNanos;
  }
  return static_cast<double>(busy) / static_cast<double>(end);
}

TEST(CopyPaceTest, WithoutClientsCopiesAreNotHeldUp) {
  EXPECT_GT(Share(CopyUrgency::kBackground, 0), 0.99);
  CopyPace pace;
  for (int i = 0; i < 16; ++i) EXPECT_EQ(pace.Begin(CopyUrgency::kBackground, 0), 0) << "side by side, too";
}

TEST(CopyPaceTest, BesideClientsATenthIsLeftAndAHalfForLastCopies) {
  EXPECT_NEAR(Share(CopyUrgency::kBackground, 5), 0.1, 0.02);
  EXPECT_NEAR(Share(CopyUrgency::kLastCopy, 5), 0.5, 0.05);
  EXPECT_GT(Share(CopyUrgency::kSomebodyWaits, 5), 0.99);
}

TEST(CopyPaceTest, AFewRequestsCostCopiesLittle) { EXPECT_GT(Share(CopyUrgency::kBackground, 500), 0.85); }

TEST(CopyPaceTest, BesideClientsOneCopyAtATimeIsMade) {
  CopyPace pace;
  pace.ClientServed(kNanosPerSecond);
  EXPECT_EQ(pace.Begin(CopyUrgency::kBackground, kNanosPerSecond), 0);
  EXPECT_GT(pace.Begin(CopyUrgency::kBackground, kNanosPerSecond), 0);
  EXPECT_EQ(pace.Begin(CopyUrgency::kLastCopy, kNanosPerSecond), 0) << "a last copy waits for its like only";
  EXPECT_GT(pace.Begin(CopyUrgency::kLastCopy, kNanosPerSecond), 0);
  EXPECT_EQ(pace.Begin(CopyUrgency::kSomebodyWaits, kNanosPerSecond), 0);
  pace.Ended(CopyUrgency::kBackground, kNanosPerSecond, kNanosPerSecond + kPieceNanos);
  pace.Ended(CopyUrgency::kLastCopy, kNanosPerSecond, kNanosPerSecond + kPieceNanos);
  pace.ClientServed(kNanosPerSecond + 2 * kPieceNanos);
  EXPECT_GT(pace.Begin(CopyUrgency::kBackground, kNanosPerSecond + 2 * kPieceNanos), 0) << "it rests";
  EXPECT_EQ(pace.Begin(CopyUrgency::kLastCopy, kNanosPerSecond + 2 * kPieceNanos), 0) << "this one rested enough";
}

TEST(CopyPaceTest, APieceThatTookVeryLongIsNotFollowedByAnEndlessRest) {
  CopyPace pace;
  EXPECT_EQ(pace.Begin(CopyUrgency::kBackground, 0), 0);
  const int64_t end = 30 * kNanosPerSecond;
  pace.Ended(CopyUrgency::kBackground, 0, end);
  pace.ClientServed(end + kNanosPerSecond);
  EXPECT_EQ(pace.Begin(CopyUrgency::kBackground, end + kNanosPerSecond), 0);
}

}  // namespace
}  // namespace cairn::chunkserver
