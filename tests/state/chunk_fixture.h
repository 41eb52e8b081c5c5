// A file under a write lease, and the commands that its chunks go through.
#pragma once

#include <vector>

#include "master/state/chunk_queries.h"
#include "tests/state/state_fixture.h"

namespace cairn::master {

class ChunkTest : public testing::Test {
 protected:
  // A file under a write lease of kSession with chunk 0 announced.
  ChunkTest() {
    const ApplyResult made = fs_.Create(kRootInode, "f", 0644, true, /*want_write=*/true);
    file_ = FileSystem::InodeOf(made);
    EXPECT_EQ(made.reply.leases_size(), 1);
    lease_ = made.reply.leases(0).number();
    EXPECT_EQ(made.reply.entry().layout_size(), 1);
    chunk_ = ChunkId(made.reply.entry().layout(0).chunk());
  }

  proto::ChunkRecord Record(ChunkId chunk) {
    const auto record = ChunkRecordOf(fs_.txn(), chunk);
    EXPECT_TRUE(record.has_value());
    return record.value_or(proto::ChunkRecord());
  }
  proto::InodeCommit CommitOf(proto::LeaseMode keep = proto::LEASE_WRITE) {
    proto::InodeCommit commit;
    commit.set_inode(file_.value());
    commit.set_lease(lease_);
    commit.set_keep(keep);
    return commit;
  }
  static void AddSeal(proto::InodeCommit* commit, ChunkId chunk, proto::Stamp stamp, uint64_t length,
                      std::vector<uint32_t> carriers) {
    proto::ChunkSeal* seal = commit->add_seals();
    seal->set_chunk(chunk.value());
    *seal->mutable_stamp() = stamp;
    seal->set_length(length);
    for (const uint32_t server : carriers) seal->add_carriers(server);
  }
  // Seals chunk 0 at (its epoch, seq).
  ApplyResult SealAt(uint64_t seq, uint64_t length, proto::LeaseMode keep = proto::LEASE_WRITE) {
    proto::InodeCommit commit = CommitOf(keep);
    AddSeal(&commit, chunk_, MakeStamp(Record(chunk_).epoch(), seq), length, {1, 2, 3});
    commit.set_size(length);
    return fs_.WriteBack({commit});
  }
  uint64_t Begin(ChunkId chunk) {
    proto::LogCommand command = fs_.Command(SessionId(0));
    proto::BeginReconfigurationCmd* op = command.mutable_begin_reconfiguration();
    op->set_chunk(chunk.value());
    op->set_epoch(command.new_epoch());
    op->set_reason("test");
    EXPECT_TRUE(fs_.Apply(command).ok());
    return command.new_epoch();
  }
  proto::ActivateConfigurationCmd Activation(ChunkId chunk, uint64_t epoch, proto::Stamp base,
                                             uint64_t length, bool sealed) {
    proto::ActivateConfigurationCmd op;
    op.set_chunk(chunk.value());
    op.set_epoch(epoch);
    for (const uint32_t server : {1, 2, 4}) op.add_members(server);
    op.set_write_quorum(2);
    *op.mutable_base() = base;
    op.set_length(length);
    for (const uint32_t server : {1, 4}) op.add_carriers(server);
    op.set_sealed(sealed);
    return op;
  }
  ApplyResult Activate(const proto::ActivateConfigurationCmd& op) {
    proto::LogCommand command = fs_.Command(SessionId(0));
    *command.mutable_activate_configuration() = op;
    return fs_.Apply(command);
  }

  FileSystem fs_;
  InodeId file_;
  uint64_t lease_ = 0;
  ChunkId chunk_;
};

}  // namespace cairn::master
