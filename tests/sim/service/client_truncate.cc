// ClientNode: truncations, as ClientImpl::TruncateFile and client/data/write_path.cc do them: the master logs the smaller size first, then the
// chunk in which the file ends is cut; growth is local.
#include <algorithm>
#include <utility>

#include "tests/sim/service/client_node.h"

namespace cairn::sim::service {

using client::LeaseKind;

void ClientNode::DoTruncate() {
  OpenFile& file = FileOf(op_->inode);
  if (!file.truncating && (file.recall || file.lowering)) file.shrinking_from = UINT64_MAX;  // others go first
  if (!op_->cut && !op_->planned && world_.Chance(150)) op_->cut = 0;
  if (op_->cut == 0 && session_.cache().Lease(op_->inode).kind != LeaseKind::kWrite && !file.recall && !file.lowering) return TruncateWithLease();
  const auto view = session_.cache().Peek(op_->inode);
  if (!HoldsWriteLease(file, view && view->attr.size != 0 ? std::optional(world_.Random(view->attr.size / kCellBytes)) : std::nullopt)) return;
  UseLease(op_->inode, LeaseKind::kWrite);
  if (!op_->cut && op_->planned) op_->cut = file.size - std::min(file.size, 1 + world_.Random(2));  // less than is written between two
  if (!op_->cut) op_->cut = world_.Random(file.size + (world_.Chance(300) ? 4 : 0) + 1);
  const uint64_t size = *op_->cut;
  if (size >= file.size) {
    if (size > file.size) {
      if (!KnowTail(file)) return;
      Extend(file, size);
    }
    return Finish();
  }
  uint64_t seq = 0;
  if (!TruncationSeq(file, size, &seq)) return;
  file.truncating = true;
  proto::Request request;
  request.mutable_set_attr()->set_inode(op_->inode.value());
  request.mutable_set_attr()->set_size(size * kCellBytes);
  request.mutable_set_attr()->set_shrink_seq(seq);
  op_->phase = Phase::kWait;
  op_->request = session_.Call(
      std::move(request), [this, number = op_->number, inode = op_->inode, lease = file.lease, size,
                           truncation = history_.OnTruncateStart(op_->inode, size)](const Status& status, const proto::Reply&) {
        if (status.ok()) {
          history_.OnTruncated(inode, truncation);
        } else if (status.code() != StatusCode::kMayHaveCommitted) {
          history_.OnTruncateFailed(inode, truncation);
        }
        OpenFile& mine = FileOf(inode);
        if (mine.lease == lease) {
          mine.truncating = false;
          mine.shrinking_from = UINT64_MAX;
          if (status.ok()) Truncate(mine, size);
          if (status.code() == StatusCode::kLeaseLost) LoseLease(mine);
        }
        if (!Is(number)) return;
        if (status.ok() && op_->planned && plan_.empty()) second_truncation_logged_();
        Finish();
      });
}

// The number that the truncation of the chunk in which the file will end has; 0: none is needed. False: not known yet.
bool ClientNode::TruncationSeq(OpenFile& file, uint64_t size, uint64_t* seq) {
  const uint64_t boundary = size / file.chunk_cells;
  const uint64_t rest = size % file.chunk_cells;
  file.shrinking_from = boundary + (rest != 0 ? 1 : 0);
  if (file.announces != 0) return false;  // those come before the truncation at the master
  *seq = 0;
  if (rest == 0) return true;
  if (!KnowPlaces(file, boundary, boundary)) return false;
  const OpenChunk& chunk = file.Chunk(boundary);
  const uint64_t last = chunk.writer != nullptr            ? chunk.writer->last_seq()
                        : chunk.WritableUnder(file.lease) ? chunk.place.config.base.seq
                                                          : chunk.place.sealed.seq;
  *seq = last + chunk.log.size() + 1;
  return true;
}

// The master has logged it.
void ClientNode::Truncate(OpenFile& file, uint64_t size) {
  const uint64_t boundary = size / file.chunk_cells;
  const uint64_t rest = size % file.chunk_cells;
  ++file.shrinks;
  world_.Mark("a file was truncated by its writer");
  for (auto it = file.chunks.lower_bound(boundary + (rest != 0 ? 1 : 0)); it != file.chunks.end(); it = file.chunks.erase(it)) {
    if (it->second.Begun()) world_.Mark("an open chunk was cut off");
    std::erase_if(file.seals, [&](const proto::ChunkSeal& seal) { return seal.chunk() == it->second.place.chunk.value(); });
  }
  OpenChunk& last = file.Chunk(boundary);
  if (rest != 0 && last.length > rest) {
    world_.Mark("a file was truncated within a chunk");
    last.log.push_back(ToToken({.client = node_, .number = next_number_++, .truncates = true, .first = rest}));
    last.length = rest;
    last.last_write = world_.now();
  }
  file.uncut_size = 0;
  file.size = file.confirmed_size = size;
  file.reported_size = size;
  file.extensions.clear();
  file.last_write = world_.now();
  file.cached.reset();
}

void ClientNode::Extend(OpenFile& file, uint64_t size) {
  world_.Mark("a file was extended by a hole");
  const uint64_t token = ToToken({.client = node_, .number = next_number_++});
  file.extensions.push_back(token);
  file.size = size;
  file.last_write = world_.now();
  file.cached.reset();
  history_.OnExtended(file.inode, token, size);
}

// As open(O_TRUNC) of a file that somebody else may be writing. Refused, it may have been carried out: the lease comes with the new chunk.
void ClientNode::TruncateWithLease() {
  proto::Request request;
  request.mutable_lease()->set_inode(op_->inode.value());
  request.mutable_lease()->set_mode(proto::LEASE_WRITE);
  request.mutable_lease()->set_truncate_to_zero(true);
  request.mutable_lease()->set_count(1);
  op_->phase = Phase::kWait;
  op_->request = session_.Call(std::move(request), [this, number = op_->number, inode = op_->inode,
                                                    truncation = history_.OnTruncateStart(op_->inode, 0)](const Status& status,
                                                                                                          const proto::Reply& reply) {
    if (status.ok()) FileOf(inode).cached.reset();
    // The master leaves it to a session that got the lease from an earlier request meanwhile: with another size, it may or may not have been done.
    if (status.ok() && reply.layout().attr().size() == 0) {
      history_.OnTruncated(inode, truncation);
      world_.Mark("a file was truncated with its lease");
    }
    if (!Is(number)) return;
    // The cache may know the size of before, if the answer is a repeated one: then once more, under the lease.
    OpenFile& mine = FileOf(inode);
    if (!status.ok() || !Attach(mine) || mine.size == 0) return Finish();
    op_->phase = Phase::kAct;
  });
}

}  // namespace cairn::sim::service
