#include "master/service/metadata_checks.h"

#include <gtest/gtest.h>

#include <future>

#include "master/service/admin_wiring.h"
#include "tests/master/fakes.h"
#include "tests/master/watched_store.h"

namespace cairn::master {
namespace {

// Somebody pressed Ctrl-C: no further page is asked for.
TEST(MetadataChecksTest, TheSnapshotOfACheckThatNobodyGoesOnWithIsLetGo) {
  auto owned = std::make_unique<WatchedStore>();
  const WatchedStore& store = *owned;
  Harness h(Harness::DefaultOptions(), std::move(owned));
  for (uint32_t i = 1; i <= 3; ++i) h.StartServer(i);
  auto client = h.NewClient();
  client->Hello();
  for (const char* name : {"a", "b", "c"}) h.SealedFile(*client, name);
  const int before = store.snapshots;
  MetadataChecks checks(MetadataCheckDepsOf(h.core().parts(), h.core().store()));
  proto::FsckRequest request;
  request.set_max_items(1);
  const auto next = [&] {
    proto::FsckResponse answer;
    checks.Page(request, [&](proto::FsckResponse response) { answer = std::move(response); });
    EXPECT_EQ(answer.status().code(), 0u) << answer.status().message();
    request.set_cursor(answer.cursor());
  };
  next();
  ASSERT_NE(request.cursor(), "");
  h.Advance(200'000);
  next();
  ASSERT_NE(request.cursor(), "");
  h.Advance(200'000);
  EXPECT_EQ(store.snapshots, before + 1) << "a slow caller goes on with it";
  h.Advance(200'000);
  EXPECT_EQ(store.snapshots, before);
}

TEST(MetadataChecksTest, ARangeIsCheckedWhileAnotherWaitsForTheDisk) {
  std::promise<void> names_read;
  bool checking = false;
  bool overlapped = false;
  auto store = std::make_unique<WatchedStore>();
  store->on_scan = [&](Family family, std::string_view lower) {
    if (!checking || lower.empty()) return;
    if (family == Family::kDirIndex) names_read.set_value();
    if (family == Family::kInodes) overlapped = names_read.get_future().wait_for(std::chrono::seconds(30)) == std::future_status::ready;
  };
  Harness h(Harness::DefaultOptions(), std::move(store));
  for (uint32_t i = 1; i <= 3; ++i) h.StartServer(i);
  auto client = h.NewClient();
  client->Hello();
  h.SealedFile(*client, "a");
  MetadataChecks checks(MetadataCheckDepsOf(h.core().parts(), h.core().store()));
  proto::FsckResponse answer;
  checking = true;
  checks.Page({}, [&](proto::FsckResponse response) { answer = std::move(response); });
  checking = false;
  EXPECT_TRUE(overlapped);
  EXPECT_EQ(answer.inodes_checked(), 2u);
  EXPECT_EQ(answer.problems_size(), 0);
}

TEST(MetadataChecksTest, InterruptedChecksGiveWay) {
  Harness h;
  MetadataChecks checks(MetadataCheckDepsOf(h.core().parts(), h.core().store()));
  const auto begins = [&checks] {
    proto::FsckRequest request;
    request.set_max_items(1);
    bool ok = false;
    checks.Page(request, [&](const proto::FsckResponse& response) { ok = response.status().code() == 0; });
    return ok;
  };
  for (int i = 0; i < 5; ++i) EXPECT_EQ(begins(), i < 4);
  h.Advance(10'000);
  EXPECT_TRUE(begins());
}

TEST(MetadataChecksTest, ACheckResumesAtEveryPlaceAlthoughFilesCameMeanwhile) {
  Harness h;
  for (uint32_t i = 1; i <= 3; ++i) h.StartServer(i);
  auto client = h.NewClient();
  client->Hello();
  for (int i = 0; i < 40; ++i) h.SealedFile(*client, std::to_string(i));
  std::deque<MetadataChecks> leaders;
  proto::FsckRequest request;
  request.set_max_items(1);
  uint64_t inodes = 0;
  for (int page = 0; page == 0 || !request.cursor().empty(); ++page) {
    ASSERT_LT(page, 10'000);
    request.set_resume(page % 7 == 0);
    if (page == 140) h.SealedFile(*client, "new");
    if (request.resume()) leaders.emplace_back(MetadataCheckDepsOf(h.core().parts(), h.core().store()));
    proto::FsckResponse answer;
    leaders.back().Page(request, [&](proto::FsckResponse response) { answer = std::move(response); });
    ASSERT_EQ(answer.status().message(), "");
    ASSERT_EQ(answer.problems_size(), 0) << answer.ShortDebugString();
    inodes += answer.inodes_checked();
    request.set_cursor(answer.cursor());
  }
  EXPECT_EQ(inodes, 41u) << "none is checked twice";
}

}  // namespace
}  // namespace cairn::master
