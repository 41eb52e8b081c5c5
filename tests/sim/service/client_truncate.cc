// ClientNode: truncations, as a mount does them: the master logs the smaller size first, then the
// chunk in which the file ends is cut; growth is local.
#include <algorithm>
#include <utility>

#include "tests/sim/service/client_node.h"

namespace cairn::sim::service {

using client::LeaseKind;

void ClientNode::DoTruncate() {
  OpenFile& file = FileOf(op_->inode);
  if (!op_->cut && !op_->planned && world_.Chance(150)) op_->cut = 0;
  const auto view = session_.cache().Peek(op_->inode);
  if (session_.cache().Lease(op_->inode).kind != LeaseKind::kWrite && !file.recall && !file.lowering) {
    const uint64_t cells = view ? view->attr.size / kCellBytes : 0;
    if (!op_->cut && !op_->planned && cells > 1 && world_.Chance(500)) op_->cut = 1 + world_.Random(cells - 1);
    if (op_->cut && *op_->cut < std::max<uint64_t>(cells, 1)) return TruncateWithLease();
  }
  if (!HoldsWriteLease(file, view && view->attr.size != 0 ? std::optional(world_.Random(view->attr.size / kCellBytes)) : std::nullopt)) return;
  UseLease(op_->inode, LeaseKind::kWrite);
  if (!op_->cut && op_->planned) op_->cut = file.size() - std::min(file.size(), 1 + world_.Random(2));  // less than is written between two
  if (!op_->cut) op_->cut = world_.Random(file.size() + (world_.Chance(300) ? 4 : 0) + 1);
  const uint64_t size = *op_->cut;
  if (size == file.size()) return Finish();
  if (size > file.size()) return Extend(file, size);
  if (file.committing) return;  // sizes reach the master in order
  file.truncating = true;
  op_->phase = Phase::kWait;
  const auto seq = std::make_shared<uint64_t>();
  const auto prepare = [&file, size, seq]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(*seq, file.data->TruncationSeq(size * kCellBytes));
    return Status::Ok();
  };
  CallData(file, prepare, [this, &file, size, seq, number = op_->number](const Status& status) {
    if (status.ok()) return LogTruncation(file, size, *seq, number);
    file.truncating = false;
    if (Is(number)) Finish();
  });
}

// `seq`: the number that the truncation of the chunk in which the file will end has. The operation `number` may have been given up.
void ClientNode::LogTruncation(OpenFile& file, uint64_t size, uint64_t seq, uint64_t number) {
  proto::Request request;
  request.mutable_set_attr()->set_inode(file.inode.value());
  request.mutable_set_attr()->set_size(size * kCellBytes);
  request.mutable_set_attr()->set_shrink_seq(seq);
  session_.Call(
      std::move(request), [this, number, inode = file.inode, attachment = file.attachment, size,
                           truncation = history_.OnTruncateStart(file.inode, size)](const Status& status, const proto::Reply&) {
        if (status.ok()) {
          history_.OnTruncated(inode, truncation);
        } else if (status.code() != StatusCode::kMayHaveCommitted) {
          history_.OnTruncateFailed(inode, truncation);
        }
        OpenFile& mine = FileOf(inode);
        if (mine.attachment == attachment && status.ok()) {
          Truncate(mine, size);
        } else if (mine.attachment == attachment) {
          mine.truncating = false;
          mine.data->CancelTruncation();
          if (status.code() == StatusCode::kLeaseLost) LoseLease(mine);
        }
        if (!Is(number)) return;
        if (status.ok() && op_->planned && plan_.empty()) second_truncation_logged_();
        Finish();
      });
}

// The master has logged it.
void ClientNode::Truncate(OpenFile& file, uint64_t size) {
  world_.Mark("a file was truncated by its writer");
  if (size % file.chunk_cells != 0) world_.Mark("a file was truncated within a chunk");
  data_->watch().OnShrink(file.inode, (size + file.chunk_cells - 1) / file.chunk_cells);
  file.extensions.clear();
  file.cached.reset();
  CallData(file, [this, &file, size] { return file.data->Truncate(size * kCellBytes, WallTime()); }, [this, &file](const Status& status) {
    file.truncating = false;
    if (!status.ok() && file.lease != 0) GiveUpLease(file);  // the master's size holds
  });
}

void ClientNode::Extend(OpenFile& file, uint64_t size) {
  op_->phase = Phase::kWait;
  file.cached.reset();
  const uint64_t token = ToToken({.client = node_, .number = next_number_++});
  history_.OnExtended(file.inode, token, size);
  const auto extend = [this, &file, size] { return file.data->Truncate(size * kCellBytes, WallTime()); };
  CallData(file, extend, [this, &file, token, number = op_->number](const Status& status) {
    if (status.ok()) {
      world_.Mark("a file was extended by a hole");
      file.extensions.push_back(token);
    } else {
      history_.OnToldLost(file.inode, token);
    }
    if (Is(number)) Finish();
  });
}

// As open(O_TRUNC) or truncate of a file that somebody else may be writing. Refused, it may have been carried out: the lease comes with the new chunk.
void ClientNode::TruncateWithLease() {
  proto::Request request;
  request.mutable_lease()->set_inode(op_->inode.value());
  request.mutable_lease()->set_mode(proto::LEASE_WRITE);
  const uint64_t size = *op_->cut;
  const uint64_t chunk_cells = size == 0 ? 1 : session_.cache().Peek(op_->inode)->attr.chunk_bytes / kCellBytes;
  request.mutable_lease()->set_truncate_to_zero(size == 0);
  request.mutable_lease()->set_shrink_to(size * kCellBytes);
  request.mutable_lease()->set_first(size / chunk_cells);
  request.mutable_lease()->set_count(size == 0 || size % chunk_cells != 0 ? 1 : 0);
  op_->phase = Phase::kWait;
  op_->request = session_.Call(std::move(request), [this, size, number = op_->number, inode = op_->inode,
                                                    truncation = history_.OnTruncateStart(op_->inode, size)](const Status& status,
                                                                                                          const proto::Reply& reply) {
    if (status.ok()) FileOf(inode).cached.reset();
    // The master leaves it to a session that got the lease from an earlier request meanwhile: with another size, it may or may not have been done.
    if (status.ok() && reply.layout().attr().size() == size * kCellBytes) {
      history_.OnTruncated(inode, truncation);
      world_.Mark(size == 0 ? "a file was truncated with its lease" : "a file was shortened with its lease");
    }
    if (!Is(number)) return;
    // The cache may know the size of before, if the answer is a repeated one: then once more, under the lease.
    OpenFile& mine = FileOf(inode);
    if (!status.ok() || !Attach(mine) || mine.lease == 0 || mine.size() == size) return Finish();
    op_->phase = Phase::kAct;
  });
}

}  // namespace cairn::sim::service
