// ClientNode: what changes names.
#include <utility>

#include "master/state/keys.h"
#include "tests/sim/service/client_node.h"

namespace cairn::sim::service {

void ClientNode::DoCreate() {
  proto::Request request;
  request.mutable_create()->set_parent(kRoot);
  request.mutable_create()->set_name(op_->name);
  request.mutable_create()->set_mode(0644);
  request.mutable_create()->set_exclusive(true);
  request.mutable_create()->set_want_write(world_.Chance(700));
  op_->phase = Phase::kWait;
  const size_t attempt = history_.OnCreateStart(op_->name);
  op_->request = session_.Call(
      std::move(request), [this, number = op_->number, attempt, name = op_->name](const Status& status,
                                                                                    const proto::Reply& reply) {
        if (status.ok()) {
          const InodeId inode(reply.entry().attr().inode());
          history_.OnCreated(name, attempt, inode);
          world_.Trace(NodeName(node_) + " created " + name + ", inode " + ToString(inode));
          Attach(FileOf(inode));
        } else if (status.code() != StatusCode::kMayHaveCommitted) {
          history_.OnCreateFailed(name, attempt);
        }
        if (Is(number)) Finish();
      });
}

void ClientNode::DoRemove() {
  proto::Request request;
  request.mutable_unlink()->set_parent(kRoot);
  request.mutable_unlink()->set_name(op_->name);
  history_.OnRemoveStart(op_->name);
  op_->phase = Phase::kWait;
  op_->request = session_.Call(
      std::move(request), [this, number = op_->number, name = op_->name](const Status& status,
                                                                           const proto::Reply& reply) {
        if (status.ok()) {
          const InodeId inode(reply.remove().inode_attr().inode());
          history_.OnRemoved(name, inode);
          if (!reply.remove().orphaned()) CheckTombstones(inode);
          world_.Trace(NodeName(node_) + " removed " + name + ", inode " + ToString(inode));
          world_.Mark("a file was removed");
        } else if (status.code() == StatusCode::kNoQuorum) {
          world_.Mark("a remove was refused for want of a quorum");
        }
        if (status.code() != StatusCode::kMayHaveCommitted) history_.OnRemoveEnd(name);
        if (Is(number)) Finish();
      });
}

// Promise 5: a delete succeeds when W members of every chunk have recorded a tombstone. Looked at as long as
// nobody has been told to erase the chunk.
void ClientNode::CheckTombstones(InodeId inode) const {
  if (!master_.up() || history_.MemoryLost()) return;
  size_t chunks = 0;
  for (auto it = master_.core()->txn().Scan(master::Family::kChunks, "", ""); it->Valid(); it->Next()) {
    proto::ChunkRecord record;
    if (!record.ParseFromArray(it->value().data(), static_cast<int>(it->value().size()))) continue;
    // Those that a truncation had cut off go without being asked for.
    if (record.inode() != inode.value() || record.state() != proto::CHUNK_DELETING || !record.deleted_by_quorum()) continue;
    const int64_t since = record.deleting_since().seconds() * kNanosPerSecond + record.deleting_since().nanos();
    if (master_.core()->wall() - since >= master_.core()->options().delete_grace_ms * kNanosPerMilli) continue;
    ++chunks;
    const ChunkId chunk(master::keys::NumberAt(it->key(), 0));
    int deleted = 0;
    for (const uint32_t member : record.members()) {
      const Replica* replica = servers_[member - 1]->Find(chunk, false);
      if (replica != nullptr && replica->state.tombstone) ++deleted;
    }
    // Of one that was never sealed R are enough, too; with W = 2 of 4 that is more than W.
    const int write_quorum = static_cast<int>(record.write_quorum());
    const int enough = record.sealed().epoch() != 0 ? write_quorum : std::min(write_quorum, record.members_size() - write_quorum + 1);
    if (deleted >= enough) continue;
    return world_.Fail("promise 5: inode " + ToString(inode) + " was deleted, and only " + std::to_string(deleted) + " members of its chunk " +
                       std::to_string(record.index()) + " have a tombstone");
  }
  if (chunks > 1) world_.Mark("several chunks were deleted at once");
}

void ClientNode::Unlink(const std::string& name, std::function<void(const Status&)> done) {
  proto::Request request;
  request.mutable_unlink()->set_parent(kRoot);
  request.mutable_unlink()->set_name(name);
  history_.OnRemoveStart(name);
  session_.Call(std::move(request), [done = std::move(done)](const Status& status, const proto::Reply&) { done(status); });
}

// Over whatever the new name leads to.
void ClientNode::DoRename(const std::string& to) {
  const std::string from = op_->name;
  if (from == to) return Finish();
  proto::Request request;
  proto::RenameOp* rename = request.mutable_rename();
  rename->set_parent(kRoot);
  rename->set_name(from);
  rename->set_new_parent(kRoot);
  rename->set_new_name(to);
  history_.OnRemoveStart(from);
  const size_t attempt = history_.OnCreateStart(to, /*moves=*/true);
  op_->phase = Phase::kWait;
  op_->request = session_.Call(
      std::move(request), [this, number = op_->number, from, to, attempt](const Status& status, const proto::Reply& reply) {
        if (status.ok()) {
          const InodeId moved(reply.remove().inode_attr().inode());
          const InodeId replaced(reply.remove().replaced_attr().inode());
          history_.OnRemoved(from, moved);
          if (replaced) history_.OnRemoved(to, replaced);
          history_.OnCreated(to, attempt, moved);
          world_.Trace(NodeName(node_) + " renamed " + from + ", inode " + ToString(moved) + ", to " + to +
                       (replaced ? ", which was inode " + ToString(replaced) : ""));
          world_.Mark(replaced ? "a file was replaced by a rename" : "a file was renamed");
        } else if (status.code() != StatusCode::kMayHaveCommitted) {
          history_.OnCreateFailed(to, attempt);
        }
        if (status.code() != StatusCode::kMayHaveCommitted) history_.OnRemoveEnd(from);
        if (Is(number)) Finish();
      });
}

}  // namespace cairn::sim::service
