// The votes of a quorum read, and the read itself against chunkservers in this process.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <future>
#include <string>
#include <vector>

#include "client/read/replica_tally.h"
#include "tests/client/data/fake_cluster.h"

namespace cairn::client {
namespace {

using testing::FakeCluster;
using testing::Pattern;

// A character per member: its byte, ! for a bad checksum, - for no answer. Returns the byte that is read and
// the numbers of the outvoted members.
std::string Decide(const std::string& members, size_t wanted) {
  std::vector<ReplicaContent> replicas;
  for (uint32_t i = 0; i < members.size(); ++i) {
    if (members[i] != '-') replicas.push_back({.server = ServerId(i + 1), .bytes = members.substr(i, 1)});
    if (members[i] == '!') replicas.back().bad_blocks.insert(0);
  }
  std::string read = "?";
  const ReplicaTally tally =
      TallyReplicas(replicas, {members.size(), wanted}, 0, std::as_writable_bytes(std::span(read)));
  if (!tally.complete) return tally.dispute ? "dispute" : "wait";
  for (const auto& [server, offset] : tally.findings.outvoted) read += std::to_string(server.value());
  return read;
}

TEST(QuorumReads, DissentNeedsAMajorityOfAllMembers) {
  EXPECT_EQ(Decide("aa---", 2), "a");
  EXPECT_EQ(Decide("aab--", 2), "wait");
  EXPECT_EQ(Decide("aaba-", 2), "a3");
  EXPECT_EQ(Decide("aabbb", 2), "b12");
  EXPECT_EQ(Decide("aaba-", 5), "wait");
  for (const char* members : {"ab", "abc", "ab!", "aabb", "aabcd"})
    EXPECT_EQ(Decide(members, 2), "dispute") << members;
}

TEST(QuorumReads, DamageExcusesAReplicaButOneOfSeveralIsNeverEnough) {
  EXPECT_EQ(Decide("a", 1), "a");
  EXPECT_EQ(Decide("a!a", 3), "a");
  EXPECT_EQ(Decide("a!a--", 3), "wait");
  EXPECT_EQ(Decide("a!!", 2), "wait");
  EXPECT_EQ(Decide("!", 1), "wait");
}

std::unique_ptr<FileData> StoredFile(FakeCluster& cluster, const std::vector<std::byte>& data) {
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  EXPECT_TRUE(file->Write(0, data, {}).ok());
  EXPECT_TRUE(cluster.Release(*file).ok());
  file->AttachRead(data.size(), {});
  return file;
}

TEST(QuorumReads, BadBlocksInDifferentPlacesLeaveAnUnalignedRangeReadable) {
  FakeCluster cluster({.data = testing::Patient()});
  const auto data = Pattern(30'000, 1);
  const auto file = StoredFile(cluster, data);
  const ChunkId chunk = cluster.master().Chunk(0).chunk;
  for (int server = 1; server <= 3; ++server) cluster.server(server).Corrupt(chunk, server * uint64_t{5000});
  std::vector<std::byte> got(data.size());
  QuorumRead read;
  const Result<size_t> bytes = file->ReadByQuorum(4100, got, read);
  ASSERT_TRUE(bytes.ok()) << bytes.status().ToString();
  EXPECT_TRUE(std::ranges::equal(std::span(got).first(*bytes), std::span(data).subspan(4100)));
  EXPECT_EQ(read.findings[chunk].bad_checksums.size(), 3U);
  EXPECT_EQ(read.findings[chunk].bad_checksums[ServerId(2)], 8192U);
  EXPECT_FALSE(read.findings[chunk].differ());
}

TEST(QuorumReads, TooFewReplicasAreAnErrorThatNamesTheMissing) {
  FileDataOptions options = testing::Patient();
  options.read_timeout_ms = 600;
  FakeCluster cluster({.data = options});
  auto data = Pattern(100, 1);
  const auto file = StoredFile(cluster, data);
  for (const int server : {3, 2}) {
    cluster.Kill(server);
    QuorumRead read{.all = server == 3};
    const Status status = file->ReadByQuorum(0, data, read).status();
    EXPECT_EQ(status.code(), StatusCode::kNoQuorum);
    EXPECT_THAT(status.message(), ::testing::HasSubstr("cs" + std::to_string(server)));
    EXPECT_TRUE(read.findings.empty());
  }
}

TEST(QuorumReads, WaitingForAReplicaDoesNotHoldUpARecall) {
  FakeCluster cluster({.data = testing::Patient()});
  auto data = Pattern(100, 1);
  const auto file = StoredFile(cluster, data);
  cluster.Kill(3);
  file->ExpediteReads(true);
  QuorumRead read{.all = true};
  EXPECT_EQ(file->ReadByQuorum(0, data, read).code(), StatusCode::kLeaseLost);
}

TEST(QuorumReads, TheClientsOwnWritesAreSeenAndAreNoDifference) {
  FakeCluster cluster({.data = testing::Patient()});
  auto file = cluster.NewFile();
  cluster.OpenForWriting(*file);
  ASSERT_TRUE(file->Write(0, Pattern(100, 0), {}).ok());
  std::vector<std::byte> got(100);
  QuorumRead read{.all = true};
  ASSERT_TRUE(file->ReadByQuorum(0, got, read).ok());
  EXPECT_EQ(got, Pattern(100, 0));
  const auto sources = file->Sources();
  ASSERT_TRUE(sources.ok());
  ASSERT_EQ(sources->size(), 1U);
  EXPECT_GE(sources->at(0).servers.size(), 2U);

  auto writer = std::async(std::launch::async, [&] {
    for (uint32_t seed = 1; seed < 300; ++seed)
      EXPECT_TRUE(file->Write(0, Pattern(100, seed), {}).ok() && file->Flush().ok());
  });
  for (int i = 0; i < 300; ++i) EXPECT_EQ(file->ReadByQuorum(0, got, read).status().ToString(), "ok");
  writer.get();
  EXPECT_TRUE(read.findings.empty());
}

}  // namespace
}  // namespace cairn::client
