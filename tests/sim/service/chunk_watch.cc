#include "tests/sim/service/chunk_watch.h"

#include <algorithm>

namespace cairn::sim::service {

void ChunkWatch::OnPlaces(InodeId inode, const std::vector<client::ChunkPlace>& places) {
  for (const client::ChunkPlace& place : places) {
    places_[place.chunk] = {inode, place.index, place.allocated_bytes > place.length};
    if (place.chunk) lowest_write_quorum_ = std::min(lowest_write_quorum_, place.config.write_quorum);
  }
}

// What cannot be decoded is reported by the server.
void ChunkWatch::OnRequest(wire::MessageType type, std::span<const std::byte> meta) {
  if (type == wire::MessageType::kMutate) {
    if (const auto request = wire::DecodeMutateRequest(meta); request.ok()) OnMutation(request->mutation);
  } else if (type == wire::MessageType::kSeal) {
    const auto request = wire::DecodeSealRequest(meta);
    if (!request.ok()) return;
    for (const wire::SealItem& item : request->items) OnSeal(item.chunk);
  }
}

void ChunkWatch::OnMutation(const replication::Mutation& mutation) {
  const auto [inode, index, overlong] = places_.at(mutation.chunk);
  File& file = files_[inode];
  if (!file.open.insert(index).second) return;
  if (file.open.size() > 1) world_.Mark("several chunks of a file were open at once");
  if (mutation.kind == replication::MutationKind::kTruncate && (overlong || file.shrinks == 0)) {
    world_.Mark("a chunk was cut before it was written to");
  }
}

void ChunkWatch::OnSeal(ChunkId chunk) {
  const auto [inode, index, overlong] = places_.at(chunk);
  files_[inode].open.erase(index);
  files_[inode].writes.erase(index);
}

void ChunkWatch::OnShrink(InodeId inode, uint64_t chunks) {
  File& file = files_[inode];
  ++file.shrinks;
  if (file.open.lower_bound(chunks) != file.open.end()) world_.Mark("an open chunk was cut off");
  file.open.erase(file.open.lower_bound(chunks), file.open.end());
  file.writes.erase(file.writes.lower_bound(chunks), file.writes.end());
}

std::vector<uint64_t> ChunkWatch::UnsealedWrites(InodeId inode) {
  std::vector<uint64_t> all;
  for (const auto& [index, tokens] : files_[inode].writes)
    all.insert(all.end(), tokens.begin(), tokens.end());
  return all;
}

}  // namespace cairn::sim::service
