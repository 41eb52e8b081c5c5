// Well-formed nonsense from a client, a chunkserver and an administrator: the master refuses it or carries it out, goes on serving others,
// and its metadata stays consistent.
//
//   CAIRN_FUZZ_ROUNDS=1000000 CAIRN_FUZZ_SEED=7 build/release/tests/master_fuzz_test     a long run of the same
#include "tests/fuzz/mutator.h"
#include "tests/master/hostile_peers.h"

namespace cairn::master {
namespace {

constexpr uint64_t kRounds = 20'000;

void KeepTalking(void (HostilePeers::*talk)(), uint64_t rounds_per_new_file) {
  fuzz::Composer composer(fuzz::Seed());
  HostilePeers peers(&composer);
  for (uint64_t round = 0; round < fuzz::Rounds(kRounds) && !testing::Test::HasFailure(); ++round) {
    (peers.*talk)();
    if (round % rounds_per_new_file == 0) peers.MakeSomethingNew();
    if (round % 50 == 0) peers.TimePasses();
    if (round % 20 == 0) peers.OthersAreServed();
    if (round % 200 == 0) peers.MetadataIsConsistent();
  }
  peers.HostileOnesLeave();
  peers.EverybodyIsAnswered();
}

TEST(CoreFuzz, Clients) {
  KeepTalking(&HostilePeers::ClientTalks, 10);
  EXPECT_GT(HostileClient::carried_out, fuzz::Rounds(kRounds) / 20) << "most of it is refused at the first look";
}

TEST(CoreFuzz, Chunkservers) { KeepTalking(&HostilePeers::ServerTalks, 20); }

TEST(CoreFuzz, Administrators) { KeepTalking(&HostilePeers::AdministratorTalks, kRounds); }

}  // namespace
}  // namespace cairn::master
