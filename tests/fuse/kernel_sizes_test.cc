// The bookkeeping, without a kernel. tests/coherence/size_test.py covers the rest.
#include "fuse/sizes/kernel_sizes.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <thread>
#include <vector>

namespace cairn::fuse {
namespace {

class KernelSizesTest : public testing::Test {
 protected:
  static constexpr InodeId kFile{7};

  void SetUp() override {
    EXPECT_TRUE(sizes_.Offer(EntryOfSize(100).attr));
    sizes_.Opened(kFile);
  }

  static client::Entry EntryOfSize(uint64_t size, int64_t valid_ns = 3600 * kNanosPerSecond) {
    client::Entry entry;
    entry.attr.inode = kFile;
    entry.attr.type = client::FileType::kRegular;
    entry.attr.size = size;
    entry.valid_ns = valid_ns;
    return entry;
  }

  Status Lock(const KernelSizes::Fetch& fetch) {
    return sizes_.Settle({kFile}, KernelSizes::Purpose::kLock, fetch).status();
  }

  std::array<std::byte, 4096> page_{};
  KernelCache cache_;
  KernelSizes sizes_{cache_, SystemClock::Get()};
};

TEST_F(KernelSizesTest, LocalChangesKeepTheSizeCurrentUntilARecall) {
  EXPECT_FALSE(sizes_.IsCurrent(kFile));
  ASSERT_TRUE(Lock([] { return EntryOfSize(100); }).ok());
  sizes_.EndExtension({kFile}, {.offset = 100, .end = 300, .through_pages = true});
  EXPECT_TRUE(sizes_.Offer(EntryOfSize(300).attr));
  sizes_.Truncated({kFile}, 50, cache_.Moment());
  EXPECT_TRUE(sizes_.Offer(EntryOfSize(50).attr));
  EXPECT_TRUE(sizes_.IsCurrent(kFile));
  cache_.InvalidatePages(kFile, 0, UINT64_MAX);
  EXPECT_FALSE(sizes_.IsCurrent(kFile));
}

TEST_F(KernelSizesTest, ASizeWithoutALeaseIsNotCurrent) {
  ASSERT_TRUE(Lock([] { return EntryOfSize(100, 0); }).ok());
  EXPECT_FALSE(sizes_.IsCurrent(kFile));
}

TEST_F(KernelSizesTest, AFailedFetchIsReported) {
  EXPECT_EQ(Lock([] { return Status(StatusCode::kTimeout, "no master"); }).code(), StatusCode::kTimeout);
}

TEST_F(KernelSizesTest, ALookupMayResizeOnlyAClosedFile) {
  EXPECT_FALSE(sizes_.Offer(EntryOfSize(200).attr));
  sizes_.Released(kFile);
  EXPECT_TRUE(sizes_.Offer(EntryOfSize(200).attr));
}

TEST_F(KernelSizesTest, ASizeFetchedBeforeATruncationIsNotRaisedTo) {
  int fetches = 0;
  const auto fetch = [&] {
    if (++fetches > 1) return EntryOfSize(150);
    sizes_.Truncated({kFile}, 150, cache_.Moment());
    return EntryOfSize(200);
  };
  ASSERT_TRUE(Lock(fetch).ok());
  EXPECT_TRUE(sizes_.Offer(EntryOfSize(150).attr));
}

TEST_F(KernelSizesTest, AReadThatGrowthOvertookIsRepeated) {
  int reads = 0;
  const auto read = [&]() -> Result<size_t> {
    if (++reads > 1) return size_t{200};
    CAIRN_RETURN_IF_ERROR(Lock([] { return EntryOfSize(200); }));
    return size_t{100};
  };
  ReplyWatch::Pending pending;
  const auto got = sizes_.Fill({kFile}, 0, page_, read, &pending);
  ASSERT_TRUE(got.ok());
  EXPECT_EQ(*got, 200U);
}

TEST_F(KernelSizesTest, AReadThatAWriteToASharedFileOvertookIsRepeated) {
  sizes_.MarkShared(kFile);
  int reads = 0;
  const auto read = [&]() -> Result<size_t> {
    if (++reads == 1) sizes_.EndExtension({kFile}, {.offset = 10, .end = 20, .through_pages = true});
    return size_t{100};
  };
  ReplyWatch::Pending pending;
  EXPECT_TRUE(sizes_.Fill({kFile}, 0, page_, read, &pending).ok());
  EXPECT_EQ(reads, 2);
}

TEST_F(KernelSizesTest, APageReadDuringAWriteHasItsBytesInPlaceOfPadding) {
  const std::vector<std::byte> bytes(5000, std::byte{2});
  const KernelSizes::Extension write{.offset = 110, .end = 5110, .through_pages = true};
  const auto read = [&]() -> Result<size_t> {
    page_.fill(std::byte{1});
    return size_t{100};
  };
  ReplyWatch::Pending pending;
  sizes_.BeginExtension(kFile, write, bytes);
  EXPECT_EQ(*sizes_.Fill({kFile}, 0, page_, read, &pending), 4096U);
  EXPECT_EQ(std::ranges::count(page_, std::byte{1}), 100);
  EXPECT_EQ(std::ranges::count(page_, std::byte{2}), 4096 - 110);
  sizes_.FailExtension(kFile, write);
  EXPECT_EQ(*sizes_.Fill({kFile}, 0, page_, read, &pending), 100U);
}

TEST_F(KernelSizesTest, AnOldReplyToSetattrGetsTheNewSize) {
  const auto fetch = [] { return EntryOfSize(200); };
  ASSERT_TRUE(Lock(fetch).ok());
  EXPECT_EQ(sizes_.Impose({kFile}, EntryOfSize(100), cache_.Moment(), fetch).entry.attr.size, 200U);
}

TEST(PaddedPagesTest, PaddingAddedDuringADropStaysOnRecord) {
  for (const uint64_t count : {1U, 100U}) {
    PaddedPages padded;
    padded.Add(100, 4096);
    EXPECT_FALSE(padded.Below(100));
    const PaddedPages::Range dropped = padded.Below(500).value_or(PaddedPages::Range{});
    for (uint64_t i = 0; i < count; ++i) padded.Add(200 + i, 4096);
    padded.Dropped(dropped, 500);
    EXPECT_TRUE(padded.Below(201));
    padded.Dropped(padded.Below(500).value_or(PaddedPages::Range{}), 500);
    EXPECT_FALSE(padded.Below(500));
  }
}

TEST(ReplyWatchTest, ASleepingThreadHasNotPassedBeforeItsReply) {
  ReplyWatch watch;
  const auto began = std::chrono::steady_clock::now();
  ReplyWatch::Pending pending = watch.Note(InodeId{7}, gettid());
  std::atomic<bool> replied{false};
  const std::jthread waiter([&] {
    watch.Await(InodeId{7}, 0);
    EXPECT_TRUE(replied || std::chrono::steady_clock::now() - began >= ReplyWatch::kLongestStall);
  });
  std::this_thread::sleep_for(std::chrono::milliseconds(20));
  replied = true;
  pending.reset();
}

}  // namespace
}  // namespace cairn::fuse
