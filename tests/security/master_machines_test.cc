// The registry's rules that need a manual clock, or masters and etcd members in a chosen state.
#include "master/machines/master_machines.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <bit>

#include "common/identity/machine.h"
#include "master/health/master_findings.h"
#include "master/leader/components.h"
#include "master/machines/machine_status.h"
#include "master/store/feature_level.h"
#include "tests/fuzz/hostile_machines.h"
#include "tests/fuzz/mutator.h"
#include "tests/master/fakes.h"

namespace cairn::master {
namespace {

class MasterMachines : public ::testing::Test {
 protected:
  using Request = proto::MachineRequest;
  using Record = proto::MachineRecord;

  void SetUp() override {
    RunSingleMaster("m1");
    ASSERT_TRUE(Init("m1").ok());
  }

  Components& parts() { return h_.core().parts(); }
  // "m1" and "m1+" are two machines with one name and address.
  static std::string Secret(const std::string& who) { return who + std::string(32 - who.size(), ' '); }
  static std::string Id(const std::string& who) { return identity::MachineId(Secret(who)); }
  Record::State StateOf(const std::string& who) { return parts().machines.all().at(Id(who)).state(); }

  Result<proto::MachineView> Ask(const std::string& who, Request::Action action, Request request = {}) {
    request.set_action(action);
    request.set_secret(Secret(who));
    request.set_name(who.substr(0, 2));
    request.set_host(request.name());
    request.mutable_roles()->set_master(true);
    return parts().machine_requests.Answer(request, group_);
  }
  Status Report(const std::string& who) {
    Request request;
    request.mutable_report()->set_set_up(true);
    request.mutable_report()->set_votes(group_.has_etcd());
    return Ask(who, Request::SYNC, request).status();
  }
  Status Join(const std::string& who, proto::SecurityRequest invite = {}) {
    invite.mutable_machine()->mutable_roles()->set_master(true);
    MachineWarnings warnings;
    CAIRN_ASSIGN_OR_RETURN(const auto grants,
                           parts().machine_enrolment.PlanInvitation(invite, group_, &warnings));
    CAIRN_RETURN_IF_ERROR(parts().join_tokens.Create(grants, invite, who).status());
    Request request;
    request.set_token_secret(who);
    CAIRN_RETURN_IF_ERROR(Ask(who, Request::ENROL, request).status());
    return group_.has_etcd() ? Status::Ok() : Report(who);
  }
  Status Init(const std::string& who) {
    proto::SecurityRequest invite;
    invite.set_force(true);
    return Join(who, invite);
  }
  Result<proto::MachineView> Finish(const std::string& by, const std::string& who) {
    Request request;
    request.set_other(Id(who));
    return Ask(by, Request::FINISH_REMOVAL, request);
  }
  // The identity's name.
  std::string Redeem(const std::string& who) {
    const auto joined = parts().join_tokens.Redeem(
        {identity::RoleTokenSecret(Secret(who), proto::ROLE_MASTER), "key", "", ""});
    if (!joined.ok()) return "";
    parts().machine_enrolment.NoteJoined(*joined);
    return joined->name();
  }
  proto::StatusResponse Findings() {
    proto::StatusResponse status;
    JudgeMasterGroup(&group_);
    AddMasterGroup(group_, &status);
    AddMachineFindings(parts().machines, group_, &status);
    return status;
  }
  std::string ListedStates() {
    proto::SecurityResponse list;
    ListMachines(parts().machines, parts().servers, group_, &list);
    std::string states;
    for (const proto::MachineInfo& machine : list.machines()) states += machine.state() + " ";
    return states;
  }
  void Wait(int64_t seconds) {
    h_.clock().Advance(seconds * kNanosPerSecond);
    h_.Settle();
  }

  void AddMaster(const std::string& name, const std::string& role) {
    proto::MasterStatus* master = group_.add_masters();
    master->set_name(name);
    master->set_role(role);
    master->set_address(name + ":9400");
  }
  void RunSingleMaster(const std::string& name) {
    group_.Clear();
    group_.set_answered_by(name);
    AddMaster(name, "leader");
  }
  void Replicate(int count) {
    for (int i = 2; i <= count; ++i) ASSERT_TRUE(Join("m" + std::to_string(i)).ok());
    ASSERT_EQ(Ask("m1", Request::FOUND_ETCD)->founding().machines_size(), 3);
    for (int i = 1; i <= count; ++i) {
      const std::string name = "m" + std::to_string(i);
      if (i > 1) AddMaster(name, "standby");
      group_.mutable_etcd()->add_members()->set_address(name + ":9479");
      ASSERT_TRUE(Report(name).ok());
    }
  }

  Harness h_;
  proto::MasterGroupStatus group_;
};

TEST_F(MasterMachines, AnIdleSyncWritesNothing) {
  h_.Settle();
  ASSERT_TRUE(Report("m1").ok());
  EXPECT_FALSE(parts().pipeline.has_uncommitted());
}

TEST_F(MasterMachines, AJoinCanBeFinishedADayLater) {
  Wait(86'400);
  EXPECT_EQ(Redeem("m1"), "");
  ASSERT_TRUE(Ask("m1", Request::ENROL).ok());
  EXPECT_EQ(Redeem("m1"), "master@m1");
}

TEST_F(MasterMachines, TheyNeedTheirFeatureLevel) {
  parts().pipeline.Write([](MetaTxn* txn) { SetFeatureLevel(txn, 10); });
  EXPECT_EQ(Join("m2").code(), StatusCode::kFailedPrecondition);
}

TEST_F(MasterMachines, EtcdIsFoundedOnceAndWithTheRunningMaster) {
  ASSERT_TRUE(Join("a1").ok());
  EXPECT_EQ(Findings().notes_size(), 1);
  EXPECT_FALSE(Ask("m1", Request::FOUND_ETCD)->has_founding());
  ASSERT_TRUE(Join("a2").ok() && Join("a3").ok());
  const proto::EtcdFounding founding = Ask("m1", Request::FOUND_ETCD)->founding();
  EXPECT_EQ(std::ranges::count(founding.machines(), Id("m1")), 1);
  h_.Settle();
  h_.RestartMaster();
  EXPECT_EQ(Ask("m1", Request::FOUND_ETCD)->founding().token(), founding.token());
  EXPECT_FALSE(Ask("m1", Request::LEAVE).ok());
  ASSERT_TRUE(Ask("a1", Request::LEAVE).ok());
  EXPECT_FALSE(Finish("m1", "a1")->has_founding());
}

TEST_F(MasterMachines, ARemovalLeavesAMajorityOfTheOtherVotersWorking) {
  Replicate(5);
  for (unsigned down = 0; down < 32; ++down) {
    for (int i = 0; i < 5; ++i)
      group_.mutable_etcd()->mutable_members(i)->set_role((down >> i & 1) != 0 ? "down" : "follower");
    EXPECT_EQ(Ask("m1", Request::PREVIEW_LEAVE).ok(), std::popcount(down >> 1) <= 1) << down;
  }
}

TEST_F(MasterMachines, LeavingAndUnknownVotersCannotBeCountedOn) {
  Replicate(3);
  group_.mutable_etcd()->set_voters(5);
  EXPECT_FALSE(Ask("m3", Request::LEAVE).ok());
  group_.mutable_etcd()->set_voters(0);
  ASSERT_TRUE(Ask("m3", Request::LEAVE).ok());
  EXPECT_FALSE(Ask("m2", Request::LEAVE).ok());
  EXPECT_FALSE(Finish("m3", "m3").ok());
  ASSERT_TRUE(Finish("m1", "m3").ok());
  group_.mutable_masters(1)->set_role("seeding");
  EXPECT_FALSE(Ask("m1", Request::LEAVE).ok());
  EXPECT_TRUE(Ask("m2", Request::LEAVE).ok());
}

TEST_F(MasterMachines, AReplacementGetsTheNamesEvenAtTheLimit) {
  Replicate(kMaxMasterMachines);
  EXPECT_EQ(Redeem("m2"), "master@m2");
  EXPECT_EQ(Join("m8").code(), StatusCode::kResourceExhausted);
  proto::SecurityRequest invite;
  invite.mutable_machine()->set_replaces("m2");
  ASSERT_TRUE(Join("m2+", invite).ok());
  EXPECT_EQ(StateOf("m2"), Record::LEAVING);
  EXPECT_EQ(Redeem("m2+"), "master@m2");
}

TEST_F(MasterMachines, TheMasterOfARemovedMachineIsLeftOver) {
  Replicate(3);
  ASSERT_TRUE(Ask("m3", Request::LEAVE).ok());
  EXPECT_EQ(Finish("m1", "m3")->master_addresses_size(), 2);
  group_.mutable_masters(2)->set_role("down");
  AddMaster("by-hand", "down");
  EXPECT_EQ(LeftoverMasters(parts().machines.Masters(), group_), std::vector<std::string>{"m3"});
  ASSERT_TRUE(Join("m3+").ok());
  EXPECT_TRUE(LeftoverMasters(parts().machines.Masters(), group_).empty());
}

TEST_F(MasterMachines, AdoptionReplacesOnlyTheSingleMastersMachine) {
  ASSERT_TRUE(Join("m2").ok() && Init("m1").ok());
  EXPECT_TRUE(parts().machines.all().at(Id("m2")).report().set_up());
  RunSingleMaster("n1");
  ASSERT_TRUE(Init("n1").ok());
  EXPECT_EQ(StateOf("m1"), Record::REMOVED);
  EXPECT_EQ(StateOf("m2"), Record::MEMBER);
}

TEST_F(MasterMachines, AdoptionKeepsTheFirstMachineThatHasNotReportedItsVoteYet) {
  ASSERT_TRUE(Join("m2").ok() && Join("m3").ok());
  ASSERT_TRUE(Ask("m1", Request::FOUND_ETCD)->has_founding());
  RunSingleMaster("n1");
  ASSERT_TRUE(Init("n1").ok());
  EXPECT_EQ(StateOf("m1"), Record::MEMBER);
}

TEST_F(MasterMachines, AfterAdoptionDeadMastersFoundNothingAndCanBeRemoved) {
  Replicate(3);
  EXPECT_FALSE(Init("m1+").ok());
  RunSingleMaster("m1");
  ASSERT_TRUE(Init("m1+").ok());
  EXPECT_EQ(StateOf("m1"), Record::REMOVED);
  EXPECT_FALSE(Ask("m1+", Request::FOUND_ETCD)->has_founding());
  EXPECT_TRUE(Ask("m2", Request::LEAVE).ok() && Ask("m3", Request::LEAVE).ok());
}

TEST_F(MasterMachines, ADeadMastersMachineIsDownAndToBeReplaced) {
  Replicate(3);
  group_.mutable_masters(1)->set_role("down");
  AddMaster("by-hand", "down");
  EXPECT_EQ(ListedStates(), "ready down ready ");
  const std::string status = Findings().SerializeAsString();
  EXPECT_NE(status.find("machine invite --replace"), std::string::npos);
  EXPECT_NE(status.find("master remove by-hand"), std::string::npos);
  EXPECT_NE(group_.SerializeAsString().find("machine invite --replace"), std::string::npos);
}

TEST_F(MasterMachines, ASilentMachineIsDownUnlessADaemonRuns) {
  ASSERT_TRUE(Join("m2").ok());
  EXPECT_EQ(ListedStates(), "ready waiting ");
  Wait(310);
  EXPECT_EQ(ListedStates(), "ready down ");
}

TEST_F(MasterMachines, SilenceIsAWarning) {
  Wait(290);
  EXPECT_EQ(CountMachineWarnings(Findings()), 0U);
  Wait(20);
  EXPECT_EQ(CountMachineWarnings(Findings()), 1U);
  ASSERT_TRUE(Report("m1").ok());
  EXPECT_EQ(CountMachineWarnings(Findings()), 0U);
}

TEST(MachineFuzz, SenselessRequestsKeepTheRegistrysRules) {
  fuzz::Composer composer(fuzz::Seed());
  size_t enrolled = 0;
  for (uint64_t round = fuzz::Rounds(20); round > 0 && !HasFailure(); --round) {
    fuzz::HostileMachines machines(&composer);
    for (int i = 0; i < 200; ++i) machines.Talk();
    enrolled += machines.enrolled();
  }
  EXPECT_GT(enrolled, 2 * fuzz::Rounds(20)) << "nearly all requests are refused at once";
}

}  // namespace
}  // namespace cairn::master
