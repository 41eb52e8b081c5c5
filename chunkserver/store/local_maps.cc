// Where a part of a chunk lies, for clients of this machine that read it from there.
//
// What keeps this right: a place in a segment that an extent names never gets other bytes. They are only ever given back, by Reclaim, which
// warns whoever was told of the place first, and cannot miss anybody: the lookup and the registration of who asked are under one pin, and
// Reclaim waits for the pins that are older than the index that no longer names the place.
#include <algorithm>

#include "chunkserver/store/reads.h"

namespace cairn::chunkserver {

Result<LocalMap> StoreReader::MapLocally(const wire::LocalMapRequest& request) const {
  LocalMap map;
  map.pin = std::make_shared<const ReadPins::Pin>(&pins_);
  if (request.offset > UINT64_MAX / 2) return Status(StatusCode::kInvalidArgument, "a part beyond every chunk");
  const uint64_t first = request.offset / kBlockBytes;
  const auto view = index_->Look(request.chunk, first, first + wire::kMapPartBlocks);
  if (!view.ok()) return directory_.IndexError(view.status());
  if (!view->entry || view->entry->quarantine_until != 0) {
    return Status(StatusCode::kUnknownChunk, "chunk " + ToString(request.chunk) + " is not on this disk");
  }
  const replication::ReplicaState& state = view->entry->state;
  CAIRN_RETURN_IF_ERROR(CheckRead(state, request.want, /*exact=*/true));
  // Its reader would find the damage again and again, and has to ask here in any case.
  if (view->entry->damage != Damage::kNone) return Status(StatusCode::kNotSupported, "chunk " + ToString(request.chunk) + " is damaged");
  map.reply.chunk_length = state.length;
  for (const Extent& whole : view->extents) {
    const uint64_t begin = std::max(whole.block, first);
    const uint64_t end = std::min(whole.end_block(), first + wire::kMapPartBlocks);
    if (begin >= end) continue;
    const Extent part = whole.Slice(begin, end);
    const auto known = std::find(map.segments.begin(), map.segments.end(), part.at.segment);
    const auto file = static_cast<uint32_t>(known - map.segments.begin());
    if (known == map.segments.end()) map.segments.push_back(part.at.segment);
    if (map.segments.size() > wire::kMaxMapFiles) {
      return Status(StatusCode::kNotSupported, "chunk " + ToString(request.chunk) + " lies in too many segments");
    }
    const auto block = static_cast<uint32_t>(begin - first);
    std::vector<wire::MappedExtent>& extents = map.reply.extents;
    if (!extents.empty() && extents.back().file == file && extents.back().end_block() == block &&
        extents.back().bytes % kBlockBytes == 0 && extents.back().offset + extents.back().bytes == part.at.offset) {
      extents.back().bytes += part.bytes;  // what the index stores in parts
    } else {
      extents.push_back({block, part.bytes, file, part.at.offset});
    }
    map.reply.checksums.insert(map.reply.checksums.end(), part.checksums.begin(), part.checksums.end());
  }
  map.reply.files = static_cast<uint32_t>(map.segments.size());
  for (const uint32_t segment : map.segments) {
    CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(segment));
    for (const auto access : {SegmentFile::Access::kDirect, SegmentFile::Access::kCached}) {
      CAIRN_ASSIGN_OR_RETURN(net::Socket descriptor, file->OpenToRead(access));
      map.files.push_back(std::move(descriptor));
    }
  }
  return map;
}

}  // namespace cairn::chunkserver
