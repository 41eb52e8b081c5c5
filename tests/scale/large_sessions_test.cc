// Sessions that hold more than one round may touch. The harness fails a round that exceeds its limit.
#include "master/access/access_records.h"
#include "tests/master/core_fixture.h"

namespace cairn::master {
namespace {

class LargeSessionTest : public CoreFixture {
 protected:
  std::vector<uint64_t> OpenFiles(int count) {
    std::vector<uint64_t> files(count);
    for (int i = 0; i < count; ++i) files[i] = a_->Create(kRoot, std::to_string(i)).entry().attr().inode();
    return files;
  }
  size_t LiveLeases() {
    return std::ranges::count(WriteLeasesOfSession(h_.core().txn(), SessionId(a_->session)), false,
                              &WriteLease::vanished);
  }
  void End() {
    h_.core().Post([this](TestMaster& master) {
      master.parts().lifecycle.EndSession(*master.sessions().Find(SessionId(a_->session)), SessionEnd::kLost,
                                          "a test");
    });
    h_.Settle();
  }
  void ExpectGone() {
    h_.Advance(30'000);
    EXPECT_TRUE(WriteLeasesOfSession(h_.core().txn(), SessionId(a_->session)).empty());
    EXPECT_FALSE(SessionRecordOf(h_.core().txn(), SessionId(a_->session)));
  }
};

TEST_F(LargeSessionTest, ThousandsOfWriteLeasesEndInSlices) {
  const std::vector<uint64_t> files = OpenFiles(6000);
  End();
  ExpectGone();
  EXPECT_EQ(CodeOf(b_->Wait(b_->SendLease(files.back(), proto::LEASE_WRITE))), StatusCode::kOk);
}

TEST_F(LargeSessionTest, AHalfEndedSessionFreesNothingEarlyAndCannotBeResumed) {
  const std::vector<uint64_t> files = OpenFiles(600);
  h_.publish_durable = false;
  End();
  EXPECT_EQ(LiveLeases(), 600U - 256U);
  EXPECT_EQ(h_.core().leases().Writer(InodeId(files.front())), SessionId(a_->session));
  h_.publish_durable = true;
  h_.RestartMaster();
  for (uint32_t server = 1; server <= 3; ++server) h_.StartServer(server);
  const auto again = h_.NewClient();
  again->SendHello(a_->session, {}, {});
  EXPECT_EQ(again->hello.value_or(proto::HelloReply()).status().code(),
            static_cast<uint32_t>(StatusCode::kSessionUnknown));
  ExpectGone();
}

TEST_F(LargeSessionTest, ATenantsFullCacheIsCheckedInSlicesWithinTheGracePeriod) {
  proto::IdentityRecord record;
  record.mutable_grant()->set_role(proto::ROLE_HOST);
  record.mutable_grant()->set_all_volumes(proto::ACCESS_READ);
  h_.core().parts().pipeline.Put(Family::kMeta, IdentityKey(7), record.SerializeAsString());
  const uint64_t file = h_.SealedFile(*a_, "f").first;
  const auto connect = [this] {
    auto client = h_.NewClient();
    client->identity = {.role = security::Role::kHost, .id = 7};
    return client;
  };
  auto message = std::make_shared<proto::ClientMessage>();
  proto::Hello& hello = *message->mutable_hello();
  hello.set_wire_version(wire::kWireVersion);
  hello.set_session(connect()->Hello().session());
  for (uint64_t inode = file + 50'000; inode >= file; --inode) {
    proto::LeaseClaim& claim = *hello.add_claims();
    claim.set_inode(inode);
    claim.set_mode(proto::LEASE_READ);
    claim.set_number(1);
  }
  a_->Goodbye();
  b_->Goodbye();
  h_.RestartMaster();
  const auto tenant = connect();
  h_.core().inbox().Push(SessionMessageEvent{tenant, message});
  for (int round = 0; !tenant->hello; ++round) {
    ASSERT_LT(round, 100);
    ASSERT_TRUE(h_.core().sessions().InGrace(h_.core().now()));
    ASSERT_EQ(h_.core().RunOnce(0).ToString(), "ok");
  }
  EXPECT_FALSE(h_.core().sessions().InGrace(h_.core().now()));
  EXPECT_EQ(h_.core().leases().ReadLeases(SessionId(hello.session())), std::vector{InodeId(file)});
}

TEST_F(LargeSessionTest, ThousandsOfOpenFilesAndLocksReturnInSlices) {
  proto::ClientMessage message;
  proto::Hello& hello = *message.mutable_hello();
  hello.set_wire_version(wire::kWireVersion);
  const std::vector<uint64_t> files = OpenFiles(9000);
  hello.mutable_open_inodes()->Add(files.begin(), files.end());
  const auto greet = [&] {
    const auto client = h_.NewClient();
    h_.core().inbox().Push(SessionMessageEvent{client, std::make_shared<proto::ClientMessage>(message)});
    for (int i = 0; i < 100 && !client->hello; ++i) h_.Advance(1);
    return client->hello.value_or(proto::HelloReply());
  };
  const SessionId session(greet().session());
  EXPECT_EQ(HoldsOfSession(h_.core().txn(), session).size(), files.size());

  hello.set_session(session.value());
  for (uint64_t i = 0; i < 2 * files.size(); ++i) {
    proto::FileLock& lock = *hello.add_locks();
    lock.set_inode(files[i / 2]);
    lock.set_owner(i);
    lock.set_type(proto::LOCK_SHARED);
  }
  h_.RestartMaster();
  const proto::HelloReply resumed = greet();
  EXPECT_EQ(resumed.session(), session.value());
  EXPECT_EQ(resumed.lost_locks_size(), 0);
}

}  // namespace
}  // namespace cairn::master
