#include "chunkserver/store/families.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "chunkserver/store/codec.h"
#include "chunkserver/store/index.h"
#include "chunkserver/store/index_db.h"
#include "chunkserver/store/index_keys.h"

namespace cairn::chunkserver {
namespace {

// Up to so many blocks are looked up singly, and more by one scan.
constexpr size_t kBlocksLookedUpSingly = 32;

void SaveFamily(ChunkId id, const Family& family, IndexBatch* batch) {
  if (family.members.empty()) return batch->Delete(keys::FamilyOf(id));
  ByteWriter row;
  row.U64(family.newest_map.Pack());
  for (const ChunkId member : family.members) row.U64(member.value());
  batch->Put(keys::FamilyOf(id), std::string(row.view()));
}

}  // namespace

struct Families::Block {
  uint64_t number;
  LogPosition at;
  uint32_t bytes;

  auto operator<=>(const Block&) const = default;
};

Result<Family> Families::Find(ChunkId family) const {
  Family found;
  if (!family) return found;
  CAIRN_ASSIGN_OR_RETURN(const auto row, db_.Get(keys::FamilyOf(family)));
  if (!row) return found;
  ByteReader in(*row);
  found.newest_map = LogPosition::Unpack(in.U64());
  while (in.left() > 0) found.members.emplace_back(in.U64());
  return found;
}

Result<std::vector<ChunkId>> Families::In(uint32_t segment) const {
  const std::string prefix = keys::WithNumber('s', segment);
  CAIRN_ASSIGN_OR_RETURN(const auto it, db_.Scan(prefix));
  std::vector<ChunkId> families;
  for (it->Seek(prefix); it->Valid() && it->key().starts_with(prefix); it->Next())
    families.emplace_back(keys::ReadBigEndian(it->key().ToStringView().substr(prefix.size())));
  CAIRN_RETURN_IF_ERROR(FromRocks(it->status(), "read the index in " + db_.directory()));
  return families;
}

Result<bool> Families::MayShareIn(uint32_t segment, ChunkId family) const {
  if (!family) return false;
  CAIRN_ASSIGN_OR_RETURN(const auto row, db_.Get(keys::SharedIn(segment, family)));
  return row.has_value();
}

Result<bool> Families::MayShare(const Side& replica) const {
  CAIRN_ASSIGN_OR_RETURN(const Family family, Find(replica.family));
  return family.members.size() > 1 && std::ranges::any_of(replica.extents, [&](const Extent& extent) {
           return extent.at < family.newest_map;
         });
}

std::vector<Families::Block> Families::BlocksOf(const std::vector<Extent>& extents) {
  std::vector<Block> blocks;
  for (const Extent& extent : extents) {
    for (uint32_t skip = 0; skip < extent.bytes; skip += kBlockBytes) {
      blocks.push_back({extent.block + skip / kBlockBytes,
                        {extent.at.segment, extent.at.offset + skip},
                        std::min(kBlockBytes, extent.bytes - skip)});
    }
  }
  if (!std::ranges::is_sorted(blocks)) std::ranges::sort(blocks);
  return blocks;
}

Result<std::vector<Extent>> Families::ExtentsAround(ChunkId member, const std::vector<Block>& blocks) const {
  const bool singly = blocks.size() <= kBlocksLookedUpSingly;
  std::vector<Extent> extents;
  for (const Block& block : blocks) {
    if (!extents.empty() && block.number < extents.back().end_block()) continue;
    CAIRN_ASSIGN_OR_RETURN(Index::View view,
                           index_.Look(member, block.number, (singly ? block : blocks.back()).number + 1));
    std::ranges::move(view.extents, std::back_inserter(extents));
    if (!singly) break;
  }
  return extents;
}

Result<std::vector<Families::Block>> Families::SharedAmong(ChunkId chunk, ChunkId family,
                                                           std::vector<Block> blocks) const {
  std::vector<Block> shared;
  if (blocks.empty()) return shared;
  CAIRN_ASSIGN_OR_RETURN(Family others, Find(family));
  std::erase(others.members, chunk);
  // The nearest relatives have the most in common with it.
  std::ranges::sort(others.members, {}, [chunk](ChunkId other) {
    return std::max(other, chunk).value() - std::min(other, chunk).value();
  });
  for (const ChunkId member : others.members) {
    CAIRN_ASSIGN_OR_RETURN(const std::vector<Extent> extents, ExtentsAround(member, blocks));
    std::vector<Block> rest;
    auto extent = extents.begin();
    for (const Block& block : blocks) {
      while (extent != extents.end() && extent->end_block() <= block.number) ++extent;
      const bool same = extent != extents.end() && extent->block <= block.number &&
                        extent->at.Pack() + (block.number - extent->block) * kBlockBytes == block.at.Pack();
      (same ? shared : rest).push_back(block);
    }
    blocks = std::move(rest);
  }
  return shared;
}

Result<std::map<uint32_t, int64_t>> Families::SharedGrowth(ChunkId chunk, const Side& dropped,
                                                           const Side& put) const {
  std::vector<Block> gone = BlocksOf(dropped.extents);
  std::vector<Block> come = BlocksOf(put.extents);
  if (dropped.family == put.family) {
    const std::vector<Block> before = std::exchange(gone, {});
    const std::vector<Block> after = std::exchange(come, {});
    std::ranges::set_difference(before, after, std::back_inserter(gone));
    std::ranges::set_difference(after, before, std::back_inserter(come));
  }
  CAIRN_ASSIGN_OR_RETURN(const Family family, Find(dropped.family));
  std::erase_if(gone, [&](const Block& block) { return block.at > family.newest_map; });
  CAIRN_ASSIGN_OR_RETURN(gone, SharedAmong(chunk, dropped.family, std::move(gone)));
  CAIRN_ASSIGN_OR_RETURN(come, SharedAmong(chunk, put.family, std::move(come)));
  std::map<uint32_t, int64_t> growth;
  for (const Block& block : gone) growth[block.at.segment] -= block.bytes;
  for (const Block& block : come) growth[block.at.segment] += block.bytes;
  return growth;
}

Status Families::Enroll(const Record& record, ChunkId former_family, LogPosition at,
                        IndexBatch* batch) const {
  const ChunkId id = record.lineage.family;
  if (former_family && former_family != id) {
    CAIRN_ASSIGN_OR_RETURN(Family left, Find(former_family));
    std::erase(left.members, record.chunk);
    SaveFamily(former_family, left, batch);
  }
  if (!id) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(Family family, Find(id));
  if (former_family != id)
    family.members.insert(std::ranges::lower_bound(family.members, record.chunk), record.chunk);
  family.newest_map = at;
  SaveFamily(id, family, batch);
  std::set<uint32_t> segments;
  for (const Extent& extent : record.extents) segments.insert(extent.at.segment);
  for (const uint32_t segment : segments) batch->Put(keys::SharedIn(segment, id), "");
  return Status::Ok();
}

}  // namespace cairn::chunkserver
