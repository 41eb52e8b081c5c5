#include "master/etcd/member_choice.h"

#include <gtest/gtest.h>

namespace cairn::master {
namespace {

// Three healthy members in term 5, of which the one at index 1 leads.
struct MemberChoiceTest : testing::Test {
  MemberChoiceTest() {
    for (uint64_t id = 0; id < 3; ++id) {
      members.push_back(
          {.reported = {.endpoint = "e" + std::to_string(id), .leads = id == 1, .has_leader = true},
           .member_id = id,
           .term = 5,
           .asked_ns = 1});
    }
  }

  std::string Choice() const {
    auto checked = members;
    RejectForeignMembers(checked);
    const auto chosen = ChooseEtcdMember(checked);
    return chosen.ok() ? members[*chosen].reported.endpoint : chosen.status().message();
  }
  bool WaitsForLeader() const { return CheckWorthWaiting(members, 1, 5).ok(); }

  std::vector<EtcdMemberView> members;
};

TEST_F(MemberChoiceTest, TheLeaderIsPreferredAndMayTakeItsTime) {
  EXPECT_EQ(Choice(), "e1");
  EXPECT_TRUE(WaitsForLeader());
}

TEST_F(MemberChoiceTest, ASilentMemberIsLeftUnlessAllAreSilent) {
  members[1].late = true;
  EXPECT_EQ(Choice(), "e0");
  EXPECT_FALSE(WaitsForLeader());
  members[0].late = members[2].late = true;
  EXPECT_EQ(Choice(), "e1");
  EXPECT_TRUE(WaitsForLeader());
}

TEST_F(MemberChoiceTest, ALeaderOfAnOlderTermIsLeft) {
  members[2].term = 6;
  EXPECT_EQ(Choice(), "e2");
  EXPECT_FALSE(WaitsForLeader());
}

TEST_F(MemberChoiceTest, AMemberWithoutALeaderIsLeftWhateverItsTerm) {
  members[1].reported.has_leader = false;
  members[1].term = 9;
  EXPECT_EQ(Choice(), "e0");
  EXPECT_FALSE(WaitsForLeader());
}

TEST_F(MemberChoiceTest, FailuresRotateThroughAllMembers) {
  int64_t now_ns = 0;
  for (const size_t next : {1, 0, 2, 1}) {
    EXPECT_EQ(Choice(), members[next].reported.endpoint);
    members[next].failed_ns = ++now_ns;
  }
}

TEST_F(MemberChoiceTest, OnlyAMajorityOfOneClusterIsUsed) {
  members[1].cluster_id = 7;
  EXPECT_EQ(Choice(), "e0");
  members[2].member_id = members[0].member_id;
  EXPECT_TRUE(Choice().starts_with("etcd cannot be used (e0, e1, e2: --etcd must list distinct")) << Choice();
}

TEST_F(MemberChoiceTest, AnOutageHasOneCause) {
  members[0].reported.status = members[1].reported.status = {StatusCode::kUnavailable, "refused"};
  members[2].reported.has_leader = false;
  EXPECT_EQ(Choice(), "no leader among the 1 of 3 members within reach (e0, e1: refused)");
  members[2].reported.status = members[0].reported.status;
  EXPECT_EQ(Choice(), "etcd is unreachable (e0, e1, e2: refused)");
}

}  // namespace
}  // namespace cairn::master
