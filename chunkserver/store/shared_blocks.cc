#include "chunkserver/store/shared_blocks.h"

#include <algorithm>
#include <set>
#include <utility>

namespace cairn::chunkserver {

Result<SharedBlocks> SharedBlocks::Collect(const Index& index, ChunkId family, uint32_t segment) {
  SharedBlocks shared;
  shared.segment_ = segment;
  std::set<std::pair<uint32_t, uint32_t>> seen;  // most extents recur in every member
  CAIRN_ASSIGN_OR_RETURN(const Family found, index.families().Find(family));
  for (const ChunkId member : found.members) {
    CAIRN_ASSIGN_OR_RETURN(Index::View view, index.Survey(member, {0, kAllBlocks}));
    std::erase_if(view.extents, [segment](const Extent& extent) { return extent.at.segment != segment; });
    if (view.entry && !view.extents.empty()) shared.cost_bytes_ += view.entry->map_bytes;
    for (Extent& extent : view.extents) {
      if (!seen.emplace(extent.at.offset, extent.bytes).second) continue;
      ConvertChecksums(member, family, extent.block, extent.checksums);
      for (uint32_t i = 0; i < extent.checksums.size(); ++i) {
        const Block block{extent.block + i, std::min(kBlockBytes, extent.bytes - i * kBlockBytes),
                          extent.checksums[i]};
        if (shared.by_offset_.emplace(extent.at.offset + i * kBlockBytes, block).second)
          shared.cost_bytes_ += block.bytes;
      }
    }
  }
  return shared;
}

std::vector<Extent> SharedBlocks::Remap(const std::vector<Extent>& extents,
                                        std::vector<uint64_t>* damaged) const {
  std::vector<Extent> remapped;
  for (const Extent& extent : extents) {
    if (extent.at.segment != segment_) {
      remapped.push_back(extent);
      continue;
    }
    std::vector<Extent> parts;
    for (uint64_t number = extent.block; number < extent.end_block(); ++number) {
      Extent block = extent.Slice(number, number + 1);
      if (const auto found = by_offset_.find(block.at.offset); found != by_offset_.end()) {
        if (found->second.moved_to.segment != 0) block.at = found->second.moved_to;
        if (found->second.damaged) damaged->push_back(number);
      }
      AppendBlock(std::move(block), &parts);
    }
    remapped.insert(remapped.end(), parts.begin(), parts.end());
  }
  return remapped;
}

void AppendBlock(Extent block, std::vector<Extent>* extents) {
  Extent* const last = extents->empty() ? nullptr : &extents->back();
  if (last == nullptr || last->block * kBlockBytes + last->bytes != block.block * kBlockBytes ||
      last->at.Pack() + last->bytes != block.at.Pack())
    return extents->push_back(std::move(block));
  last->bytes += block.bytes;
  last->checksums.push_back(block.checksums.front());
}

}  // namespace cairn::chunkserver
