#include <gtest/gtest.h>

#include <random>
#include <string>

#include "proto/cairn/compare.pb.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

class CompareRequests : public CoreFixture {
 protected:
  static std::string Encoded(uint64_t inode, uint64_t chunk, uint64_t offset = 0) {
    proto::CompareRequest request;
    request.set_inode(inode);
    request.set_chunk(chunk);
    request.set_offset(offset);
    return request.SerializeAsString();
  }

  StatusCode Ask(const std::string& bytes) {
    proto::Request envelope;
    envelope.set_compare(bytes);
    const uint64_t number = b_->Send(envelope);
    for (int i = 0; i < 1000 && !b_->HasReply(number); ++i) h_.Advance(20);
    return CodeOf(b_->Wait(number));
  }
};

TEST_F(CompareRequests, OnlyBytesOfTheNamedFileAreCompared) {
  const auto [inode, layout] = h_.SealedFile(*a_, "file");
  const auto [other, other_layout] = h_.SealedFile(*a_, "other");
  EXPECT_EQ(Ask(Encoded(inode, other_layout.chunk())), StatusCode::kNotFound);
  EXPECT_EQ(Ask(Encoded(inode, layout.chunk(), UINT64_MAX)), StatusCode::kInvalidArgument);
  EXPECT_EQ(Ask("\xff"), StatusCode::kInvalidArgument);
}

// The fake chunkservers refuse to give digests, as older ones do.
TEST_F(CompareRequests, NoRequestCondemnsAReplicaWithoutDigests) {
  const auto [inode, layout] = h_.SealedFile(*a_, "file");
  std::mt19937 random(1);
  for (int i = 0; i < 200; ++i) {
    std::string bytes = Encoded(inode, layout.chunk(), 1);
    const size_t at = random() % bytes.size();
    bytes[at] = static_cast<char>(random());
    EXPECT_NE(Ask(bytes), StatusCode::kOk) << i;
  }
  EXPECT_EQ(Ask(Encoded(inode, layout.chunk())), StatusCode::kNoQuorum);
  h_.Advance(2'000);
  EXPECT_EQ(h_.core().parts().repair.counters().repaired_chunks, 0U);
}

}  // namespace
}  // namespace cairn::master
