// What the holders of write leases report: sizes, times, seals, durable stamps, and the return of leases.
#include <algorithm>
#include <functional>
#include <set>
#include <string>
#include <utility>

#include "common/content_history.h"
#include "master/state/acl.h"
#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/chunks/rollbacks.h"
#include "master/state/chunks/spanning_appends.h"
#include "master/state/effects.h"
#include "master/state/namespace_ops.h"
#include "master/state/ops/ops.h"
#include "master/state/pending_shrinks.h"

namespace cairn::master {
namespace {

Status RefuseWriteBack(ChunkId chunk, const std::string& why) {
  return {StatusCode::kFailedPrecondition, "chunk " + ToString(chunk) + ": " + why};
}

// The chunk of a seal, if it belongs to the inode.
Result<proto::ChunkRecord> LoadOwnChunk(Context& c, InodeId inode, ChunkId chunk) {
  std::optional<proto::ChunkRecord> record = LoadChunk(c.txn(), chunk);
  // A shared chunk has no writer, so a seal of it changes nothing.
  if (!record || (record->inode() != inode.value() && !record->shared()))
    return RefuseWriteBack(chunk, "not a chunk of inode " + ToString(inode));
  return *std::move(record);
}

// Announced, but nothing was written: a new chunk goes, an old one is as it was.
void Unopen(Context& c, ChunkId chunk, const proto::ChunkRecord& before) {
  if (!before.sealed().epoch()) {
    DropChunk(c, chunk, before);
    return;
  }
  proto::ChunkRecord record = before;
  record.set_state(proto::CHUNK_SEALED);
  record.clear_writer_lease();
  record.clear_writer_session();
  record.clear_lost_power();
  UpdateChunk(c, chunk, &before, record);
  c.effects().chunks_sealed.push_back(chunk);
}

Status CheckCarriers(const proto::ChunkRecord& record, const proto::ChunkSeal& seal) {
  const ChunkId chunk(seal.chunk());
  std::set<uint32_t> carriers;
  for (const uint32_t server : seal.carriers()) {
    if (std::find(record.members().begin(), record.members().end(), server) == record.members().end()) {
      return RefuseWriteBack(chunk, "cs" + std::to_string(server) + " confirmed a seal but is not in the replica set");
    }
    carriers.insert(server);
  }
  if (carriers.size() < record.write_quorum()) {
    return {StatusCode::kNoQuorum, "chunk " + ToString(chunk) + ": a seal needs " +
                                       std::to_string(record.write_quorum()) + " replicas, " +
                                       std::to_string(carriers.size()) + " confirmed it"};
  }
  return Status::Ok();
}

// Where the file ends at least, as the seal says. A truncation that was logged since counts more.
uint64_t EndOf(const proto::ChunkRecord& record, const proto::ChunkSeal& seal, uint64_t chunk_bytes) {
  const bool told = record.shrink_seq() != 0;  // otherwise the writer has sent it before it sealed
  const uint64_t length = told ? LengthInFile(record, seal.stamp().seq(), seal.length()) : seal.length();
  return length == 0 ? 0 : record.index() * chunk_bytes + length;
}

Status SealChunk(Context& c, InodeId inode, const WriteLease& lease, const proto::ChunkSeal& seal, uint64_t chunk_bytes,
                 uint64_t* end) {
  const ChunkId chunk(seal.chunk());
  if (seal.never_begun() && !LoadChunk(c.txn(), chunk)) return Status::Ok();  // a repeat
  CAIRN_ASSIGN_OR_RETURN(const proto::ChunkRecord before, LoadOwnChunk(c, inode, chunk));
  if (before.state() == proto::CHUNK_DELETING) return Status::Ok();  // cut off by a truncation meanwhile
  const Stamp stamp = FromProto(seal.stamp());
  const Stamp sealed = FromProto(before.sealed());
  // A seal may be told again when the answer to it, or to the announcement behind it, did not arrive. The chunk may have been opened, moved
  // and sealed any number of times since; what is on record holds all that this seal stands for.
  if (!seal.never_begun() && stamp.epoch < sealed.epoch && stamp.seq <= sealed.seq) return Status::Ok();
  if (before.writer_lease() == 0) {
    // A repeat of a seal that was recorded is fine, with perhaps more carriers than were known then.
    if (seal.never_begun() || stamp == sealed) return Status::Ok();
    return RefuseWriteBack(chunk, "is sealed at " + ToString(sealed) + ", not open");
  }
  // The repeat came after the chunk had been opened again on that very seal.
  if (!seal.never_begun() && stamp == sealed && stamp.epoch.value() < before.epoch()) return Status::Ok();
  if (before.writer_lease() != lease.lease.value()) {
    return {StatusCode::kLeaseLost,
            "chunk " + ToString(chunk) + " is open under lease " + std::to_string(before.writer_lease())};
  }
  if (seal.never_begun()) {
    if (before.pending_epoch() != 0)
      return RefuseWriteBack(chunk, "is being reconfigured; that decides what was begun");
    // A configuration that was activated under the writer stands on mutations that the seal on record does not have.
    if (FromProto(before.base()) != sealed)
      return RefuseWriteBack(chunk, "was reconfigured at " + ToString(FromProto(before.base())) + "; recovery decides what was begun");
    Unopen(c, chunk, before);
    return Status::Ok();
  }
  if (stamp.epoch.value() != before.epoch()) {
    return {StatusCode::kFenced, "chunk " + ToString(chunk) + " is in epoch " +
                                     std::to_string(before.epoch()) + ", the seal is of epoch " +
                                     ToString(stamp.epoch)};
  }
  if (stamp.seq < before.base().seq() || stamp < sealed) {
    return RefuseWriteBack(chunk, "a seal at " + ToString(stamp) + " is older than what is recorded");
  }
  if (seal.length() > chunk_bytes) return RefuseWriteBack(chunk, "is longer than chunks of this file can be");
  CAIRN_RETURN_IF_ERROR(CheckCarriers(before, seal));
  *end = std::max(*end, SizeProvenBy(c.txn(), inode, chunk_bytes, EndOf(before, seal, chunk_bytes)));
  proto::ChunkRecord record = before;
  record.set_state(proto::CHUNK_SEALED);
  *record.mutable_sealed() = seal.stamp();
  *record.mutable_carriers() = seal.carriers();
  record.set_length(seal.length());
  if (seal.has_allocated_bytes()) {
    record.set_allocated_bytes(seal.allocated_bytes());
  } else {
    record.clear_allocated_bytes();
  }
  record.clear_writer_lease();
  record.clear_writer_session();
  record.clear_lost_power();
  record.clear_detail();
  // A chunk that was sealed while idle may be truncated before its seal is told. That truncation is still to be sent.
  if (before.shrink_seq() == 0 || LengthInFile(before, stamp.seq, seal.length()) == seal.length()) ClearShrinks(&record);
  UpdateChunk(c, chunk, &before, record);
  ChangeAllocation(c, inode, before, record);
  c.effects().chunks_sealed.push_back(chunk);
  return Status::Ok();
}

Status RecordDurable(Context& c, InodeId inode, const proto::ChunkDurable& durable) {
  const ChunkId chunk(durable.chunk());
  // Cut off by a truncation, or forked, since. (A seal of a chunk that is not known is refused: there are bytes behind it.)
  const std::optional<proto::ChunkRecord> stored = LoadChunk(c.txn(), chunk);
  if (!stored || stored->state() == proto::CHUNK_DELETING) return Status::Ok();
  const proto::ChunkRecord& before = *stored;
  if (before.shared() ? !HasChunkRef(c.txn(), chunk, inode, 0) : before.inode() != inode.value()) return Status::Ok();
  const Stamp stamp = FromProto(durable.stamp());
  if (stamp <= FromProto(before.durable())) return Status::Ok();
  if (stamp.epoch.value() > before.epoch())
    return RefuseWriteBack(chunk, "a durable version of epoch " + ToString(stamp.epoch) + ", which is not open yet");
  // It would bar every repair of data that others depend on.
  if (before.writer_lease() == 0 && stamp > FromProto(before.sealed()) && IsFrozen(c.txn(), before))
    return RefuseWriteBack(chunk, "a durable version beyond the recorded version of a shared chunk");
  proto::ChunkRecord record = before;
  *record.mutable_durable() = durable.stamp();
  if (stamp.epoch.value() == before.epoch()) record.clear_lost_power();
  UpdateChunk(c, chunk, &before, record);
  return Status::Ok();
}

bool Later(const proto::Time& a, const proto::Time& b) {
  return std::pair(a.seconds(), a.nanos()) > std::pair(b.seconds(), b.nanos());
}

// Seals come some time after their writes. The ctime is closer, unless it is from an older client with a wrong clock.
int64_t TimeOfWrites(const Context& c, const proto::InodeCommit& commit, const proto::InodeRecord& record) {
  constexpr int64_t kMaxSealDelaySeconds = 60;
  const int64_t now = c.now().seconds();
  if (commit.times_follow()) return now;
  return std::clamp(std::max(record.ctime().seconds(), record.written_seconds()), now - kMaxSealDelaySeconds, now);
}

Status ApplyCommit(Context& c, const proto::InodeCommit& commit) {
  const InodeId inode(commit.inode());
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord record, LoadInode(c.txn(), inode));
  const std::optional<WriteLease> lease = WriteLeaseOf(c.txn(), inode);
  if (!lease || lease->vanished || lease->lease.value() != commit.lease() || lease->session != c.session()) {
    return {StatusCode::kLeaseLost,
            "write lease " + std::to_string(commit.lease()) + " on inode " + ToString(inode) + " has ended"};
  }
  if (IsDirectory(record)) {
    if (commit.keep() != proto::LEASE_WRITE) EndWriteLease(c, inode);
    return Status::Ok();
  }
  CAIRN_RETURN_IF_ERROR(DeclareSpanningAppends(c, commit));
  uint64_t end = 0;
  for (const proto::ChunkSeal& seal : commit.seals()) {
    CAIRN_RETURN_IF_ERROR(SealChunk(c, inode, *lease, seal, record.chunk_bytes(), &end));
  }
  for (const proto::ChunkDurable& durable : commit.durable())
    CAIRN_RETURN_IF_ERROR(RecordDurable(c, inode, durable));

  CAIRN_ASSIGN_OR_RETURN(record, LoadInode(c.txn(), inode));  // its space may have changed
  if (commit.has_size() && commit.size() > kMaxFileBytes)
    return {StatusCode::kFileTooLarge, "a file has at most " + std::to_string(kMaxFileBytes) + " bytes"};
  // Once seals are on record, no recovery looks for the size in these chunks any more, whatever the announcement knew of them.
  const uint64_t size = std::max({record.size(), commit.size(), end});
  // Seals told ahead of their commit bring no time. With `times_follow` the writer tells it or has told it, perhaps by
  // utimensat, and a lease that ends first moves it. (A size without a time comes after utimensat.)
  if (size > record.size() && !commit.has_size() && !commit.has_mtime() && !commit.times_follow())
    *record.mutable_mtime() = c.now();
  const bool written = size > record.size() || std::ranges::any_of(commit.seals(), std::not_fn(&proto::ChunkSeal::never_begun));
  NoteCommittedWrites(c, commit, size, &record);
  record.set_size(size);
  if (commit.has_atime()) *record.mutable_atime() = commit.atime();
  if (commit.has_mtime()) *record.mutable_mtime() = commit.mtime();
  // The master may have changed the inode since (chmod of a file that is being written).
  const bool from_fast_clock = record.ctime().seconds() > c.now().seconds() + 1;
  if (commit.has_ctime() && (from_fast_clock || Later(commit.ctime(), record.ctime()))) *record.mutable_ctime() = commit.ctime();
  if (written) record.set_written_seconds(TimeOfWrites(c, commit, record));
  if (commit.add_mode() != 0) {
    record.set_mode(record.mode() | (commit.add_mode() & 0777));
    if (!record.access_acl().empty()) record.set_access_acl(AclWithMode(record.access_acl(), record.mode()));
  }
  record.set_generation(record.generation() + 1);
  if (commit.has_overwritten())
    Explain(record.generation(), commit.overwritten().begin(), commit.overwritten().end(), record.mutable_history());
  SaveInode(&c.txn(), inode, record);
  c.effects().inodes.push_back(inode);
  NoteTimesFollow(c, commit);
  if (commit.still_open()) AddHold(c, inode, c.session());
  if (commit.keep() != proto::LEASE_WRITE) ReleaseWriteLease(c, inode);
  return Status::Ok();
}

}  // namespace

Status ApplyWriteBack(Context& c, const proto::WriteBackOp& op) {
  proto::WriteBackResult* result = c.reply().mutable_write_back();
  for (const proto::InodeCommit& commit : op.commits()) {
    c.txn().SetSavepoint();
    Effects of_others;
    std::swap(of_others, c.effects());
    const Status status = ApplyCommit(c, commit);
    std::swap(of_others, c.effects());
    if (status.ok()) {
      c.txn().DropSavepoint();
      AppendEffects(std::move(of_others), &c.effects());
      continue;
    }
    c.txn().RollbackToSavepoint();
    proto::CommitFailure* failure = result->add_failures();
    failure->set_inode(commit.inode());
    failure->mutable_status()->set_code(static_cast<uint32_t>(status.code()));
    failure->mutable_status()->set_message(status.message());
  }
  // The items that were applied stay applied: the caller of this function undoes nothing when it returns ok.
  if (result->failures_size() > 0) *c.reply().mutable_status() = result->failures(0).status();
  return Status::Ok();
}

}  // namespace cairn::master
