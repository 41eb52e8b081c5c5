// Flushes that no thread waits for.
#include <gtest/gtest.h>

#include <future>

#include "tests/client/data/fake_cluster.h"
#include "tests/client/data/read_back.h"

namespace cairn::client {
namespace {

using testing::FakeCluster;
using testing::Pattern;

class FlushThenTest : public ::testing::Test {
 protected:
  void SetUp() override {
    cluster_.OpenForWriting(*file_);
    ASSERT_TRUE(file_->Write(0, Pattern(4096, 1), {}).ok());
    ASSERT_EQ(file_->Flush().ToString(), "ok");
  }
  std::future<bool> WriteAndBegin(uint64_t block) {
    EXPECT_TRUE(file_->Write(block * 4096, Pattern(4096, block), {}).ok());
    auto told = std::make_shared<std::promise<bool>>();
    file_->FlushThen([told](bool confirmed) { told->set_value(confirmed); });
    const Transport::Gather send(cluster_.context().transport);
    return told->get_future();
  }

  FakeCluster cluster_{{.data = testing::Patient()}};
  const std::unique_ptr<FileData> file_ = cluster_.NewFile();
};

TEST_F(FlushThenTest, TheQuorumConfirmsAndMakesTheSizeKnown) {
  cluster_.server(3).Hold();
  // On a machine that stands still for a moment the caller is told to wait himself.
  uint64_t block = 0;
  ASSERT_TRUE(FakeCluster::Eventually([&] { return WriteAndBegin(++block).get(); }));
  EXPECT_TRUE(file_->Clean());
  cluster_.server(2).Hold();
  ASSERT_TRUE(file_->Write((block + 1) * 4096, Pattern(100, 2), {}).ok());
  EXPECT_EQ(file_->TakeCommit().size, (block + 1) * 4096);
}

TEST_F(FlushThenTest, OneReplicaConfirmsNothingAndFlushGoesOn) {
  cluster_.server(2).Hold();
  cluster_.server(3).Hold();
  std::future<bool> first = WriteAndBegin(1), second = WriteAndBegin(2);
  EXPECT_FALSE(first.get());
  EXPECT_FALSE(second.get());
  cluster_.server(2).Release();
  EXPECT_EQ(file_->Flush().ToString(), "ok");
}

TEST_F(FlushThenTest, WhatWentWithItsLeaseIsNotConfirmedUnderTheNext) {
  cluster_.server(2).Hold();
  cluster_.server(3).Hold();
  std::future<bool> told = WriteAndBegin(1);
  file_->Detach();
  cluster_.OpenForWriting(*file_);
  EXPECT_FALSE(told.get());
}

TEST_F(FlushThenTest, WithoutALeaseTheCallerIsToldAtOnce) {
  file_->Detach();
  std::optional<bool> told;
  file_->FlushThen([&](bool confirmed) { told = confirmed; });
  EXPECT_EQ(told, false);
}

}  // namespace
}  // namespace cairn::client
