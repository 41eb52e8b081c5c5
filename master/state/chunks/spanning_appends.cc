#include "master/state/chunks/spanning_appends.h"

#include <algorithm>
#include <optional>
#include <string>

#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/chunks/cuts.h"
#include "master/state/keys.h"
#include "master/state/pending_shrinks.h"
#include "master/state/records.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr int kMaxSpanningAppends = 64;
constexpr uint64_t kMaxSpanningBytes = 2u << 20;

// Empty if the inode has no write lease.
proto::WriteLeaseRecord LeaseWithSpans(const MetaReader& reader, InodeId inode) {
  return Load<proto::WriteLeaseRecord>(reader, Family::kWriteLeases, keys::Inode(inode))
      .value_or(proto::WriteLeaseRecord());
}

}  // namespace

Status DeclareSpanningAppends(Context& c, const proto::InodeCommit& commit) {
  if (commit.spanning_appends().empty() || FeatureLevel(c.txn()) < kLibraryFeatureLevel) return Status::Ok();
  if (commit.spanning_appends_size() > kMaxSpanningAppends)
    return {StatusCode::kInvalidArgument,
            "at most " + std::to_string(kMaxSpanningAppends) + " appends may be declared at once"};
  const InodeId inode(commit.inode());
  proto::WriteLeaseRecord lease = LeaseWithSpans(c.txn(), inode);
  lease.clear_spanning_appends();
  for (const proto::SpanningAppend& append : commit.spanning_appends()) {
    if (append.end() <= append.begin() || append.end() - append.begin() > kMaxSpanningBytes)
      return {StatusCode::kInvalidArgument,
              "a declared append has 1 to " + std::to_string(kMaxSpanningBytes) + " bytes"};
    proto::WriteLeaseRecord::Span* span = lease.add_spanning_appends();
    span->set_begin(append.begin());
    span->set_end(append.end());
  }
  Save(&c.txn(), Family::kWriteLeases, keys::Inode(inode), lease);
  return Status::Ok();
}

void ForgetSpanningAppends(Context& c, InodeId inode, uint64_t size) {
  proto::WriteLeaseRecord lease = LeaseWithSpans(c.txn(), inode);
  auto& spans = *lease.mutable_spanning_appends();
  const auto cut =
      std::remove_if(spans.begin(), spans.end(), [size](const auto& span) { return span.end() > size; });
  if (cut == spans.end()) return;
  spans.erase(cut, spans.end());
  Save(&c.txn(), Family::kWriteLeases, keys::Inode(inode), lease);
}

uint64_t SizeProvenBy(const MetaReader& reader, InodeId inode, uint64_t chunk_bytes, uint64_t end) {
  if (end == 0 || chunk_bytes == 0) return end;
  if (IsCutOff(reader, inode, (end - 1) / chunk_bytes)) return 0;
  if (end % chunk_bytes != 0) return end;
  const proto::WriteLeaseRecord lease = LeaseWithSpans(reader, inode);
  for (const auto& span : lease.spanning_appends()) {
    if (span.begin() < end && end < span.end()) return span.begin();
  }
  return end;
}

void RemoveIncompleteAppend(Context& c, InodeId inode) {
  const proto::WriteLeaseRecord lease = LeaseWithSpans(c.txn(), inode);
  const auto& spans = lease.spanning_appends();
  if (spans.empty()) return;
  const Result<proto::InodeRecord> file = LoadInode(c.txn(), inode);
  if (!file.ok() || file->chunk_bytes() == 0) return;
  if (std::none_of(spans.begin(), spans.end(), [&](const auto& span) {
        return span.begin() <= file->size() && file->size() < span.end();
      }))
    return;
  const uint64_t boundary = file->size() / file->chunk_bytes();
  const uint64_t rest = file->size() % file->chunk_bytes();
  const uint64_t first_gone = rest == 0 ? boundary : boundary + 1;
  for (const ChunkAt& at : ChunksOfInode(c.txn(), inode, boundary, SIZE_MAX)) {
    const std::optional<proto::ChunkRecord> chunk = LoadChunk(c.txn(), at.chunk);
    if (!chunk || !BelongsTo(*chunk, inode, at.index)) continue;
    if (at.index >= first_gone) {
      ChangeAllocation(c, inode, *chunk, proto::ChunkRecord());
    } else if (chunk->length() > rest && !IsFrozen(c.txn(), *chunk)) {
      // As after a truncation that its writer never sent: the next writer cuts the replicas.
      proto::ChunkRecord cut = *chunk;
      AddShrink(&cut, Epoch(lease.lease()), rest, /*seq=*/0);
      SettleShrinks(&cut);
      UpdateChunk(c, at.chunk, &*chunk, cut);
    }
  }
  DeleteChunks(c, inode, first_gone, /*deleted_by_quorum=*/false);
  c.effects().inodes.push_back(inode);
}

}  // namespace cairn::master
