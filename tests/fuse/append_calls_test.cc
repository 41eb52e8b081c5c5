#include "fuse/writes/append_calls.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <future>
#include <random>
#include <sstream>

#include "fuse/writes/write_order.h"

namespace cairn::fuse {
namespace {

class AppendCallsTest : public ::testing::Test {
 protected:
  std::shared_ptr<client::AppendCall> Send(uint64_t size) {
    request.size = size;
    auto call = calls.Join(request);
    if (call) AppendCalls::Served(*call);
    request.offset += size;
    return call;
  }

  AppendCalls calls;
  WriteRequest request{.inode = InodeId(7), .handle = 1, .thread = gettid()};
};

TEST_F(AppendCallsTest, RequestsBelongTogetherUntilAWriteCallReturns) {
  if (access("/proc/self/io", R_OK) != 0) GTEST_SKIP() << "this kernel has no I/O accounting";
  const auto call = Send(256);
  ASSERT_NE(call, nullptr);
  EXPECT_EQ(Send(5000), call);
  const int fd = open("/dev/null", O_WRONLY | O_CLOEXEC);
  EXPECT_EQ(write(fd, "x", 1), 1);
  close(fd);
  EXPECT_NE(Send(5000), call);
  EXPECT_TRUE(call->AwaitEnd({}));
}

TEST_F(AppendCallsTest, ATinyRequestIsTheLastUnlessItCameThroughTheCache) {
  const auto call = Send(1u << 20);
  EXPECT_EQ(Send(1), call);
  EXPECT_TRUE(call->AwaitEnd({}));
  EXPECT_EQ(Send(1), nullptr);
  request.through_cache = true;
  EXPECT_NE(Send(1), nullptr);
}

TEST_F(AppendCallsTest, AnotherOffsetOrHandleBeginsAnotherCall) {
  const auto first = Send(1u << 20);
  ++request.offset;
  const auto second = Send(1u << 20);
  EXPECT_NE(second, first);
  ++request.handle;
  const auto third = Send(1u << 20);
  EXPECT_NE(third, second);
  calls.Released(request.inode, request.handle);
  EXPECT_TRUE(third->AwaitEnd({}));
}

TEST_F(AppendCallsTest, AHiddenThreadIsJudgedByWhereItsRequestsEnd) {
  request.thread = 0;
  request.through_cache = true;
  request.offset = 65536 - 50;
  const auto line = Send(50);
  EXPECT_EQ(Send(150), line);
  EXPECT_TRUE(line->AwaitEnd({}));
  const auto large = Send(1u << 20);
  EXPECT_NE(large, line);
  EXPECT_EQ(Send(1u << 20), large);
  large->AwaitEnd(std::chrono::milliseconds(250));
  EXPECT_TRUE(large->AwaitEnd({})) << "nothing followed";
}

TEST(WriteBackOrderTest, ItHoldsUpAnUnlockOfItsFileButNoAppend) {
  WriteOrder order;
  const WriteOrder::Piece page = WriteOrder::Reader(order).ReceivedWriteBack(7);
  const WriteOrder::Piece append = WriteOrder::Reader(order).Received(7, 8192);
  EXPECT_FALSE(order.MayFollowAnother(append));
  int unread = 3;
  order.AwaitWriteBack(8, [&] { return --unread > 0; });
  EXPECT_EQ(unread, 0);
  auto unlock = std::async(std::launch::async, [&] { order.AwaitWriteBack(7, [] { return false; }); });
  EXPECT_EQ(unlock.wait_for(std::chrono::milliseconds(20)), std::future_status::timeout);
  order.Done(page);
  unlock.get();
}

TEST(ThreadCallsTest, OnlyPwritev2HasFlagsAndTruncatedTextTellsNothing) {
  for (uint32_t seed = 0; seed < 500; ++seed) {
    std::mt19937_64 random(seed);
    std::ostringstream five;
    for (int i = 0; i < 5; ++i) five << " 0x" << std::hex << random();
    std::ostringstream all;
    all << five.str() << " 0x" << std::hex << seed << " 0x7ffc 0x7f00\n";
    EXPECT_EQ(ParseCurrentCall(std::to_string(SYS_pwritev2) + all.str()).write_flags, seed);
    EXPECT_EQ(ParseCurrentCall(std::to_string(SYS_pwritev) + all.str()).write_flags, 0u);
    EXPECT_EQ(ParseCurrentCall(std::to_string(SYS_io_submit) + all.str()).kind, CurrentCall::Kind::kOther);
    EXPECT_EQ(ParseCurrentCall(std::to_string(SYS_pwritev2) + five.str()).kind, CurrentCall::Kind::kHidden);

    const uint64_t count = random();
    const std::string io = "rchar: 1\nwchar: 2\nsyscr: 3\nsyscw: " + std::to_string(count) + "\n";
    EXPECT_EQ(ParseFinishedWrites(io), count);
    EXPECT_EQ(ParseFinishedWrites(io.substr(0, random() % io.size())), std::nullopt);
  }
  EXPECT_EQ(ParseCurrentCall("running\n").kind, CurrentCall::Kind::kRunning);
}

}  // namespace
}  // namespace cairn::fuse
