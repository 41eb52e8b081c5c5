// Syncs that reach the disks of all servers.
#include <gtest/gtest.h>

#include <string>

#include "client/transactions/tree_sync.h"
#include "tests/client/client_fixture.h"

namespace cairn::client::testing {
namespace {

class SyncEverythingTest : public ClientTest {
 protected:
  SyncEverythingTest() {
    sync_servers = [this](int64_t, SyncedServers*) {
      ++syncs_;
      return outcome_;
    };
  }
  // Writes a file and closes it.
  void Write(Client& client) {
    auto created = client.Create(root, kRoot, "a", {}, {.write = true});
    ASSERT_TRUE(created.ok());
    ASSERT_TRUE(client.Write(created->handle, 0, Bytes("hello")).ok());
    ASSERT_TRUE(client.Close(created->handle).ok());
  }
  int syncs_ = 0;
  Status outcome_;
};

TEST_F(SyncEverythingTest, WhatWasClosedGetsToTheDisksOfServersAndMaster) {
  auto client = Connect();
  Write(*client);
  const Status status = client->SyncEverything();
  EXPECT_TRUE(status.ok()) << status.ToString();
  EXPECT_EQ(syncs_, 1);
  EXPECT_EQ(master.Count(proto::Request::kSync), 1);
  EXPECT_FALSE(master.commits().empty()) << "the size is told";
  outcome_ = Status(StatusCode::kUnavailable, "cs2 does not answer");
  EXPECT_EQ(client->SyncEverything().code(), StatusCode::kUnavailable);
}

TEST_F(SyncEverythingTest, TheEndOfAMountSyncsTheServersButDoesNotFailForOneOfThem) {
  auto client = Connect();
  Write(*client);
  outcome_ = Status(StatusCode::kUnavailable, "cs2 does not answer");
  EXPECT_TRUE(client->SyncAll().ok());
  EXPECT_EQ(syncs_, 1);
}

TEST_F(SyncEverythingTest, OneSilentServerDoesNotHideAtTheEndWhatOthersMayHaveForgotten) {
  UnsyncedWrites record;
  unsynced = &record;
  sync_servers = [](int64_t, SyncedServers* synced) {
    synced->floors = {Epoch(9), Epoch(9)};
    return Status(StatusCode::kUnavailable, "cs3 does not answer");
  };
  Write(*Connect());
  auto client = Connect();
  const InodeId file = client->Lookup(root, kRoot, "a").value().attr.inode;
  record.Note(file, {.chunk = ChunkId(1), .config = {.write_quorum = 2}}, {Epoch(1), 1});
  const std::string file_sync = "durable " + std::to_string(file.value());
  const int before = replicas.CountOf(file_sync);
  EXPECT_TRUE(client->SyncAll().ok());
  EXPECT_EQ(replicas.CountOf(file_sync), before + 1);
}

TEST_F(SyncEverythingTest, TheErrorOfOneDiskIsNotTakenForALostWrite) {
  auto client = Connect();
  outcome_ = Status(StatusCode::kIoError, "a disk of cs2 failed to sync");
  EXPECT_TRUE(IsUnconfirmedSync(client->SyncEverything().code()));
}

}  // namespace
}  // namespace cairn::client::testing
