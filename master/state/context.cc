#include "master/state/context.h"

#include "common/content_history.h"

namespace cairn::master {
namespace {

uint64_t Moved(uint64_t value, int64_t by) {
  const uint64_t moved = value + static_cast<uint64_t>(by);
  CAIRN_CHECK(by >= 0 || moved <= value, "a counter of the metadata fell below zero");
  return moved;
}

}  // namespace

Result<InodeId> Context::NewInode() {
  if (command_.new_inode() == 0) {
    if (preview_) return kPlaceholderInode;
    return Status(StatusCode::kFailedPrecondition, "the command carries no inode number");
  }
  const InodeId inode(command_.new_inode());
  if (txn_->Get(Family::kInodes, keys::Inode(inode))) {
    return Status(StatusCode::kFailedPrecondition, "inode number " + ToString(inode) + " is in use");
  }
  if (command_.queued()) {
    auto record = Load<proto::SessionRecord>(*txn_, Family::kSessions, keys::Session(session()));
    if (!record || inode.value() < record->next_inode() || inode.value() >= record->end_inode())
      return Status(StatusCode::kFailedPrecondition, "inode number " + ToString(inode) + " is not reserved for this session");
    record->set_next_inode(inode.value() + 1);
    Save(txn_, Family::kSessions, keys::Session(session()), *record);
  }
  return inode;
}

Epoch Context::NewEpoch() const {
  if (command_.new_epoch() == 0 && preview_) return Epoch(UINT64_MAX);
  return Epoch(command_.new_epoch());
}

const proto::Placement* Context::NextPlacement() {
  if (next_placement_ >= command_.placements_size()) return nullptr;
  return &command_.placements(next_placement_++);
}

void Context::Touch(proto::InodeRecord* record) const {
  // Moves with every change, also when a mount whose clock is ahead has set it.
  proto::Time next = record->ctime();
  next.set_nanos(next.nanos() + 1);
  if (next.nanos() >= 1'000'000'000) {
    next.set_nanos(0);
    next.set_seconds(next.seconds() + 1);
  }
  const bool clock_is_later = std::pair(stamp().seconds(), stamp().nanos()) > std::pair(next.seconds(), next.nanos());
  *record->mutable_ctime() = clock_is_later ? stamp() : next;
  record->set_generation(record->generation() + 1);
}

void Context::TouchKeeping(proto::InodeRecord* record, uint64_t kept_bytes) const {
  Touch(record);
  if (IsRegular(*record)) Explain(record->generation(), kept_bytes, UINT64_MAX, record->mutable_history());
}

void Context::MarkWritten(proto::InodeRecord* file) const {
  *file->mutable_mtime() = now();
  file->set_written_seconds(now().seconds());
}

void Context::Claim(proto::InodeRecord* record) const {
  if (IsDirectory(*record) && record->xattrs() > 0 && session() && !of_gateway_) record->set_claimed(true);
}

void Context::TouchEntries(proto::InodeRecord* directory) const {
  *directory->mutable_mtime() = stamp();
  Touch(directory);
}

void Context::ChangeCounters(int64_t inodes, int64_t chunks, int64_t deleting, int64_t policies) {
  proto::Counters counters = LoadCounters(*txn_);
  counters.set_inodes(Moved(counters.inodes(), inodes));
  counters.set_chunks(Moved(counters.chunks(), chunks));
  counters.set_deleting(Moved(counters.deleting(), deleting));
  counters.set_policies(Moved(counters.policies(), policies));
  Save(txn_, Family::kMeta, keys::kCounters, counters);
}

}  // namespace cairn::master
