#include "chunkserver/transfer/block_salvage.h"

#include <algorithm>

#include "common/checksum.h"

namespace cairn::chunkserver {

BlockSalvage::BlockSalvage(ChunkId chunk, uint64_t offset, uint64_t length)
    : chunk_(chunk), offset_(offset), data_(length), checksums_(BlocksTouched(offset, length)) {
  for (size_t block = 0; block < checksums_.size(); ++block) missing_.insert(block);
}

void BlockSalvage::TakeFrom(const Reader& read) {
  if (complete()) return;
  if (TakeBlocks(read, *missing_.begin(), *missing_.rbegin() + 1).code() != StatusCode::kCorrupt) return;
  // One unreadable sector fails a whole request.
  for (const size_t block : std::vector(missing_.begin(), missing_.end())) {
    const Status taken = TakeBlocks(read, block, block + 1);
    if (!taken.ok() && taken.code() != StatusCode::kCorrupt) return;
  }
}

std::vector<BlockSalvage::Part> BlockSalvage::FoundParts() const {
  std::vector<Part> parts;
  for (size_t first = 0; first < checksums_.size();) {
    const auto gap = missing_.lower_bound(first);
    const size_t end = gap == missing_.end() ? checksums_.size() : *gap;
    const size_t begin = first * kBlockBytes;
    const size_t length = std::min<size_t>(end * kBlockBytes, data_.size()) - begin;
    if (first < end) {
      parts.push_back({offset_ + begin, std::span(data_).subspan(begin, length),
                       std::span(checksums_).subspan(first, end - first)});
    }
    first = end + 1;
  }
  return parts;
}

Status BlockSalvage::TakeBlocks(const Reader& read, size_t first, size_t end) {
  const size_t begin = first * kBlockBytes;
  const size_t length = std::min<size_t>(end * kBlockBytes, data_.size()) - begin;
  CAIRN_ASSIGN_OR_RETURN(const ReadData got, read(offset_ + begin, static_cast<uint32_t>(length)));
  if (got.data.size() < length || got.checksums.size() < end - first) {
    return {StatusCode::kMalformed, "a replica returned fewer bytes than were asked for"};
  }
  for (size_t block = first; block < end; ++block) {
    const size_t at = (block - first) * kBlockBytes;
    const auto bytes = got.data.bytes.subspan(at, std::min<size_t>(kBlockBytes, length - at));
    const uint32_t stored = got.checksums[block - first];
    if (BlockChecksum(chunk_, offset_ / kBlockBytes + block, bytes) != stored) continue;
    if (missing_.erase(block) == 0) continue;
    std::copy(bytes.begin(), bytes.end(), data_.data() + begin + at);
    checksums_[block] = stored;
  }
  return Status::Ok();
}

}  // namespace cairn::chunkserver
