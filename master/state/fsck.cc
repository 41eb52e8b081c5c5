#include "master/state/fsck.h"

#include <algorithm>

#include "master/state/chunk_queries.h"
#include "master/state/fsck_checker.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/snapshots/history.h"
#include "master/state/streams/staging.h"

namespace cairn::master {
namespace {

// The families in the order in which they are checked; a cursor is the stage's number and the last key seen.
constexpr Family kStages[] = {
    Family::kInodes,      Family::kDentries,     Family::kDirIndex,   Family::kLinks,   Family::kChunks,
    Family::kInodeChunks, Family::kServerChunks, Family::kChunkLists, Family::kOrphans, Family::kHolds,
    Family::kTrash,       Family::kXattrs,       Family::kPolicies,   Family::kWriteLeases,
    Family::kSessionRefs, Family::kResults,      Family::kMeta};
constexpr size_t kStageCount = std::size(kStages);

constexpr size_t kTotalsBytes = 6 * sizeof(uint64_t);

std::string Encode(const FsckTotals& totals) {
  return keys::Key(totals.inodes, totals.chunks, totals.deleting, totals.policies, totals.trash_inodes,
                   totals.trash_bytes);
}
void CountRecord(Family family, std::string_view key, std::string_view value, FsckTotals* totals) {
  const int size = static_cast<int>(value.size());
  if (family == Family::kInodes) ++totals->inodes;
  if (family == Family::kPolicies) ++totals->policies;
  if (proto::ChunkRecord chunk; family == Family::kChunks && chunk.ParseFromArray(value.data(), size))
    ++(chunk.state() == proto::CHUNK_DELETING ? totals->deleting : totals->chunks);
  if (family != Family::kTrash || !key.starts_with(static_cast<char>(keys::TrashList::kInode))) return;
  ++totals->trash_inodes;
  if (proto::TrashRecord trash; trash.ParseFromArray(value.data(), size)) totals->trash_bytes += trash.bytes();
}

FsckTotals DecodeTotals(std::string_view bytes) {
  return {keys::NumberAt(bytes, 0),  keys::NumberAt(bytes, 8),  keys::NumberAt(bytes, 16),
          keys::NumberAt(bytes, 24), keys::NumberAt(bytes, 32), keys::NumberAt(bytes, 40)};
}

void AddTotals(const FsckTotals& more, FsckTotals* totals) {
  totals->inodes += more.inodes;
  totals->chunks += more.chunks;
  totals->deleting += more.deleting;
  totals->policies += more.policies;
  totals->trash_inodes += more.trash_inodes;
  totals->trash_bytes += more.trash_bytes;
}

constexpr uint32_t kRecordsPerRange = 250;
// A page ends after the range that takes its problems beyond this, so that it fits into a message.
constexpr size_t kProblemBytesPerPage = 1 << 20;

// Neighbouring records of one family, and what their check found.
struct FsckRange {
  size_t stage = 0;
  std::string first;
  std::string last = {};
  FsckTotals totals = {};
  proto::FsckResponse found = {};
};

// Divides the next `limit` records. Returns whether more follow.
bool CutIntoRanges(const MetaReader& reader, size_t stage, std::string after, uint32_t limit, std::vector<FsckRange>* ranges) {
  for (uint32_t items = 0; stage < kStageCount; ++stage, after.clear()) {
    const std::string prefix(kStages[stage] == Family::kMeta ? kKeptRowPrefix : "");
    // The first key above `after`: a zero byte is the smallest thing that can follow.
    const std::string lower = after.empty() ? prefix : after + '\0';
    for (auto it = reader.Scan(kStages[stage], lower, keys::After(prefix)); it->Valid(); it->Next(), ++items) {
      if (items == limit) return true;
      if (items % kRecordsPerRange == 0 || ranges->back().stage != stage) ranges->push_back({stage, std::string(it->key())});
      ranges->back().last = it->key();
    }
  }
  return false;
}

void CheckFsckRange(const MetaReader& reader, InodeId inode, FsckRange* range) {
  FsckChecker checker(reader, inode, {}, &range->found);
  const Family family = kStages[range->stage];
  for (auto it = reader.Scan(family, range->first, range->last + '\0'); it->Valid(); it->Next())
    checker.Check(family, it->key(), it->value());
  range->totals = checker.totals();
}

}  // namespace

std::string FsckRecord(Family family, std::string_view key) {
  return std::string(1, static_cast<char>(family)) + std::string(key);
}

std::vector<proto::FsckProblem> CheckRecord(const MetaReader& reader, std::string_view record, bool add_up) {
  const Family family = FsckFamily(record);
  if (std::find(std::begin(kStages), std::end(kStages), family) == std::end(kStages)) return {};
  const std::string key(FsckKey(record));
  const std::optional<std::string> value = reader.Get(family, key);
  if (!value) return {};
  proto::FsckResponse response;
  FsckChecker checker(reader, kRootInode, {}, &response);
  checker.set_add_up(add_up);
  checker.Check(family, key, *value);
  return {response.problems().begin(), response.problems().end()};
}

Result<std::string> FsckResumption::Advance(const MetaReader& reader, uint32_t max_items) {
  const size_t last_stage = old_cursor_.size() > kTotalsBytes ? static_cast<unsigned char>(old_cursor_[0]) : kStageCount;
  if (last_stage >= kStageCount) return Status(StatusCode::kInvalidArgument, "this is not a cursor of a metadata check");
  CAIRN_RETURN_IF_ERROR(CheckNoneRolling(reader));
  const std::string last_key = old_cursor_.substr(1 + kTotalsBytes);
  FsckTotals totals = totals_.empty() ? FsckTotals() : DecodeTotals(totals_);
  for (uint32_t items = 0; stage_ <= last_stage; ++stage_, next_key_.clear()) {
    const Family family = kStages[stage_];
    if (family != Family::kInodes && family != Family::kChunks && family != Family::kPolicies && family != Family::kTrash) continue;
    for (auto it = reader.Scan(family, next_key_, stage_ == last_stage ? last_key + '\0' : ""); it->Valid(); it->Next()) {
      if (items++ == max_items) {
        next_key_ = it->key();
        totals_ = Encode(totals);
        return std::string();
      }
      CountRecord(family, it->key(), it->value(), &totals);
    }
  }
  CAIRN_RETURN_IF_ERROR(reader.status());
  totals_ = Encode(totals);
  return old_cursor_.substr(0, 1) + totals_ + last_key;
}

Result<proto::FsckResponse> CheckPage(const MetaReader& reader, InodeId inode, const std::string& cursor,
                                      uint32_t max_items, const FsckRunner& run) {
  if (!InodeExists(reader, inode))
    return Status(StatusCode::kStaleHandle, "inode " + ToString(inode) + " does not exist");
  if (cursor.empty()) CAIRN_RETURN_IF_ERROR(CheckNoneRolling(reader));
  size_t stage = 0;
  std::string after;
  FsckTotals totals;
  if (!cursor.empty()) {
    stage = static_cast<unsigned char>(cursor[0]);
    if (stage >= kStageCount || cursor.size() < 1 + kTotalsBytes)
      return Status(StatusCode::kInvalidArgument, "this is not a cursor of a metadata check");
    totals = DecodeTotals(std::string_view(cursor).substr(1));
    after = cursor.substr(1 + kTotalsBytes);
  }
  std::vector<FsckRange> ranges;
  const bool more = CutIntoRanges(reader, stage, after, std::max<uint32_t>(1, max_items), &ranges);
  if (run) run(ranges.size(), [&](size_t i) { CheckFsckRange(reader, inode, &ranges[i]); });
  proto::FsckResponse response;
  size_t problem_bytes = 0;
  for (FsckRange& range : ranges) {
    if (!run) CheckFsckRange(reader, inode, &range);
    response.mutable_problems()->MergeFrom(range.found.problems());
    response.set_inodes_checked(response.inodes_checked() + range.found.inodes_checked());
    response.set_chunks_checked(response.chunks_checked() + range.found.chunks_checked());
    AddTotals(range.totals, &totals);
    problem_bytes += range.found.ByteSizeLong();
    if (&range == &ranges.back() ? more : problem_bytes > kProblemBytesPerPage) {
      response.set_cursor(std::string(1, static_cast<char>(range.stage)) + Encode(totals) + range.last);
      break;
    }
  }
  if (response.cursor().empty()) FsckChecker(reader, inode, totals, &response).CheckCounters();
  CAIRN_RETURN_IF_ERROR(reader.status());
  return response;
}

}  // namespace cairn::master
