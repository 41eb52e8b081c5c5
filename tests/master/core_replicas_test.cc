// `cairn fsck`: what chunkservers really have against what the records say, with one seeded damage of each kind.
#include <gtest/gtest.h>

#include <map>

#include "master/repair/repair_manager.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

class CoreReplicasTest : public CoreFixture {
 protected:
  struct Found {
    std::map<std::pair<std::string, uint64_t>, uint32_t> problems;  // (kind, chunk) -> server
    std::vector<std::string> not_checked;
    uint64_t replicas = 0;
    bool operator==(const Found&) const = default;
  };
  Found Check(uint64_t inode = 0, uint32_t page = 0) {
    Found found;
    proto::FsckReplicasRequest request;
    request.set_inode(inode);
    request.set_max_items(page);
    do {
      std::optional<proto::FsckReplicasResponse> answer;
      h_.core().parts().replica_checker.CheckReplicas(request, [&](proto::FsckReplicasResponse response) { answer = std::move(response); });
      h_.Settle();
      for (int i = 0; i < 20 && !answer; ++i) h_.Advance(100);
      EXPECT_TRUE(answer.has_value());
      if (!answer) break;
      EXPECT_EQ(answer->status().code(), 0u) << answer->status().message();
      for (const auto& problem : answer->problems()) found.problems[{problem.kind(), problem.chunk()}] = problem.server();
      for (const auto& why : answer->not_checked()) found.not_checked.push_back(why);
      found.replicas += answer->replicas_checked();
      request.set_cursor(answer->cursor());
    } while (!request.cursor().empty());
    return found;
  }
};

TEST_F(CoreReplicasTest, EachKindOfDamageIsNamedAndThenRepaired) {
  std::vector<proto::ChunkLayout> files;
  uint64_t missing_inode = 0;
  for (const char* name : {"missing", "stale", "corrupt", "fine"}) {
    const auto [inode, layout] = h_.SealedFile(*a_, name);
    if (files.empty()) missing_inode = inode;
    files.push_back(layout);
  }
  h_.Advance(3'000);
  EXPECT_EQ(Check(), (Found{.replicas = 12}));

  auto& replicas = h_.replicas(1).all();
  const uint32_t server = h_.server(1).id;
  const ChunkId missing(files[0].chunk()), stale(files[1].chunk()), corrupt(files[2].chunk());
  const ChunkId never(uint64_t{1} << 50);
  replicas.erase(missing);
  replicas[stale].state.accepted.seq -= 1;
  replicas[corrupt].corrupt = true;
  replicas[never].state.accepted = {Epoch(3), 1};
  replicas[ChunkId(never.value() + 1)].state.promised = Epoch(3);  // a promise alone is not counted
  const Found expected{.problems = {{{"missing-replica", missing.value()}, server},
                                    {{"wrong-stamp", stale.value()}, server},
                                    {{"corrupt-replica", corrupt.value()}, server},
                                    {{"unknown-replica", never.value()}, server}},
                       .replicas = 12};
  EXPECT_EQ(Check(missing_inode).problems.size(), 1u) << "only what belongs to the file";
  h_.Advance(5'000);
  ASSERT_NE(h_.replicas(1).Find(missing), nullptr) << "the check told the master, which has copied it";
  replicas.erase(missing);
  const Found all = Check(0, /*page=*/1);
  EXPECT_EQ(all.problems, expected.problems) << "however small the pages";
  EXPECT_EQ(all.replicas, expected.replicas);

  h_.Advance(10'000);
  const Found left = Check();
  EXPECT_EQ(left.problems, (decltype(left.problems){{{"unknown-replica", never.value()}, server}})) << "nobody can say what that is";
  EXPECT_NE(h_.replicas(1).Find(missing), nullptr);
}

TEST_F(CoreReplicasTest, ACopyThatNobodyNeedsIsFoundAndErased) {
  const auto [inode, layout] = h_.SealedFile(*a_, "f");
  h_.StartServer(4);
  h_.Advance(3'000);
  uint32_t outside = 0, inside = 0;
  for (uint32_t i = 1; i <= 4; ++i) (h_.replicas(i).Find(ChunkId(layout.chunk())) == nullptr ? outside : inside) = i;
  ASSERT_NE(outside, 0u);
  h_.replicas(outside).all()[ChunkId(layout.chunk())] = *h_.replicas(inside).Find(ChunkId(layout.chunk()));
  const Found found = Check();
  EXPECT_EQ(found.problems, (decltype(found.problems){{{"surplus-replica", layout.chunk()}, h_.server(outside).id}}));
  h_.Advance(10'000);
  EXPECT_EQ(h_.replicas(outside).Find(ChunkId(layout.chunk())), nullptr);
  EXPECT_EQ(Check().problems.size(), 0u);
}

TEST_F(CoreReplicasTest, WhatNobodyReportsThePatrolFinds) {
  const ChunkId lost(h_.SealedFile(*a_, "lost").second.chunk());
  const ChunkId deleted(h_.SealedFile(*a_, "deleted").second.chunk());
  const auto copy = *h_.replicas(1).Find(deleted);
  h_.Advance(3'000);
  ASSERT_EQ(a_->Unlink(kRoot, "deleted").status().code(), 0u);
  h_.Advance(10'000);
  ASSERT_EQ(h_.replicas(1).Find(deleted), nullptr);
  h_.replicas(1).all()[deleted] = copy;  // a message that was late
  h_.replicas(2).all().erase(lost);
  h_.Advance(630'000);
  EXPECT_EQ(h_.replicas(1).Find(deleted), nullptr);
  EXPECT_NE(h_.replicas(2).Find(lost), nullptr);
}

TEST_F(CoreReplicasTest, WhatIsBeingWrittenIsNoDamageAndWhoIsDownIsNamed) {
  const proto::Reply created = a_->Create(kRoot, "open");
  h_.Write(created.entry().layout(0), 3, 3000, {created.entry().layout(0).members(0), created.entry().layout(0).members(1)});
  h_.SealedFile(*a_, "sealed");
  EXPECT_TRUE(Check().problems.empty());
  h_.StopServer(2);
  const Found found = Check();
  EXPECT_TRUE(found.problems.empty());
  ASSERT_EQ(found.not_checked.size(), 1u);
  EXPECT_NE(found.not_checked[0].find("cs2"), std::string::npos) << found.not_checked[0];
}

}  // namespace
}  // namespace cairn::master
