#include "chunkserver/transfer/local_copy.h"

#include <algorithm>
#include <string>
#include <vector>

#include "common/checksum.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kLocalPieceBytes = 1u << 20;

Status CopyLocalPiece(DiskSet& disks, const LocalSource& source, ChunkId target, uint64_t offset,
                      uint32_t length) {
  const Result<ReadData> read =
      disks.Read({source.chunk, source.stamp, /*exact=*/true, offset, length}, /*verify=*/true);
  if (read.code() == StatusCode::kCorrupt) (void)disks.MarkCorrupt(source.chunk, offset);
  CAIRN_RETURN_IF_ERROR(read.status());
  const std::span<const std::byte> data = read->data.bytes;
  std::vector<uint32_t> checksums(BlocksTouched(offset, data.size()));
  for (size_t i = 0; i < checksums.size(); ++i) {
    const auto rest = data.subspan(i * kBlockBytes);
    checksums[i] = BlockChecksum(target, offset / kBlockBytes + i,
                                 rest.first(std::min<size_t>(rest.size(), kBlockBytes)));
  }
  return disks.SyncWrite(target, offset, data, checksums);
}

}  // namespace

Status CopyLocally(DiskSet& disks, const LocalSource& source, ChunkId target, uint64_t length,
                   const std::function<Status()>& advance) {
  CAIRN_RETURN_IF_ERROR(disks.CheckResponsive(source.chunk));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t allocated, disks.AllocatedBytes(source.chunk));
  CAIRN_RETURN_IF_ERROR(disks.SyncRoom(target, allocated, CopyUrgency::kSomebodyWaits));
  for (uint64_t from = 0; from < length;) {
    CAIRN_ASSIGN_OR_RETURN(const wire::ExtentsReply extents,
                           disks.Extents({source.chunk, source.stamp, /*exact=*/true, from}));
    if (extents.chunk_length != length) {
      return {StatusCode::kStaleReplica, "chunk " + ToString(source.chunk) + " has " +
                                             std::to_string(extents.chunk_length) + " bytes here, not " +
                                             std::to_string(length)};
    }
    for (const wire::DataRange& range : extents.ranges) {
      for (uint64_t done = 0; done < range.length; done += kLocalPieceBytes) {
        CAIRN_RETURN_IF_ERROR(advance());
        const auto bytes = static_cast<uint32_t>(std::min(kLocalPieceBytes, range.length - done));
        CAIRN_RETURN_IF_ERROR(CopyLocalPiece(disks, source, target, range.offset + done, bytes));
      }
    }
    from = extents.complete_to;
  }
  return Status::Ok();
}

}  // namespace cairn::chunkserver
