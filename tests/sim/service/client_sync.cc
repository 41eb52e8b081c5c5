// ClientNode: fsync: everything that the file shows gets to the disks of W members of
// each chunk, whoever wrote it, and what the master knows of the file to its own.
#include <utility>

#include "tests/sim/service/client_node.h"

namespace cairn::sim::service {

void ClientNode::DoFsync() {
  OpenFile& file = FileOf(op_->inode);
  if (file.lease == 0 || file.recall || file.lowering) return Finish();  // nothing was written here lately
  if (!session_.LeasesValid() || op_->committing || file.Busy()) return;
  if (!op_->covers) return SyncChunks(file);
  if (op_->attachment != file.attachment) return Finish();
  if (file.committing) return;  // what is on its way to the master is neither here nor on its disk
  if (file.synced_lease == file.lease && session_.AllDurable() && file.data->CommitIsRecoverable(/*times_too=*/false)) {
    // Lease and chunks are on record whatever happens: recovery finds the rest (docs/decisions/fsync-leaves-the-size-to-recovery.md).
    world_.Mark("an fsync returned without asking the master");
    history_.OnFsynced(file.inode, *op_->covers);
    return Finish();
  }
  if (world_.Chance(700)) return SyncMasterOnly(file);
  const client::PendingCommit pending = file.data->TakeCommit();
  if (pending.durable.size() > 1) world_.Mark("an fsync covered several open chunks");
  op_->committing = true;
  SendCommit(file, pending, {.durable = true}, [this, number = op_->number, inode = file.inode, lease = file.lease](const Status& status) {
    if (!Is(number)) return;
    if (status.ok() && !session_.TakeLostCommands()) {
      world_.Mark("an fsync returned");
      FileOf(inode).synced_lease = lease;
      history_.OnFsynced(inode, *op_->covers);
    }
    Finish();
  });
}

void ClientNode::SyncChunks(OpenFile& file) {
  op_->attachment = file.attachment;
  op_->covers = history_.Readable(file.inode);
  for (const uint64_t token : data_->watch().UnsealedWrites(file.inode)) op_->covers->push_back(token);
  CallData(file, [&file] { return file.data->FlushDurable(); }, [this, number = op_->number](const Status& status) {
    if (!Is(number)) return;
    if (status.ok()) return DoFsync();
    world_.Mark("an fsync failed");
    Finish();
  });
}

// What is on record of the file becomes durable; the rest of the fsync needs no answer of the master any more.
void ClientNode::SyncMasterOnly(OpenFile& file) {
  proto::Request request;
  request.mutable_sync();
  op_->committing = true;
  op_->request = session_.Call(std::move(request), [this, number = op_->number, inode = file.inode, lease = file.lease](const Status& status,
                                                                                                                        const proto::Reply&) {
    if (!Is(number)) return;
    op_->committing = false;
    if (!status.ok() || session_.TakeLostCommands()) return Finish();
    FileOf(inode).synced_lease = lease;
  });
}

}  // namespace cairn::sim::service
