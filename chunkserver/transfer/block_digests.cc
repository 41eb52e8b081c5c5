#include "chunkserver/transfer/block_digests.h"

#include <algorithm>

#include "common/checksum.h"
#include "common/stripes/stripe_format.h"

namespace cairn::chunkserver {

Result<std::vector<wire::Digest>> BlockDigests(const DiskSet& disks, const wire::DigestsRequest& request) {
  const wire::ReadRequest range{request.chunk, request.want, /*exact=*/true, request.offset,
                                static_cast<uint32_t>(request.length)};
  replication::ReplicaInfo visible;
  CAIRN_RETURN_IF_ERROR(disks.Query(request.chunk, &visible));
  CAIRN_ASSIGN_OR_RETURN(const ReadData read, request.want == Stamp{} ? disks.ReadAside(range)
                                                                      : disks.Read(range, /*verify=*/true));
  std::vector<wire::Digest> digests;
  for (size_t at = 0; at < read.data.size(); at += kBlockBytes) {
    const ByteSpan block = read.data.bytes.subspan(at, std::min<size_t>(kBlockBytes, read.data.size() - at));
    std::ranges::copy(ShortHash().Add(block).Finish(), digests.emplace_back().begin());
  }
  return digests;
}

std::vector<wire::DataRange> DifferingBlocks(wire::DataRange range, const std::vector<wire::Digest>& own,
                                             const std::vector<wire::Digest>& theirs) {
  std::vector<wire::DataRange> runs;
  for (uint64_t block = 0; block * kBlockBytes < range.length; ++block) {
    if (block < std::min(own.size(), theirs.size()) && own[block] == theirs[block]) continue;
    const uint64_t offset = range.offset + block * kBlockBytes;
    if (runs.empty() || runs.back().offset + runs.back().length != offset) runs.push_back({offset, 0});
    runs.back().length += std::min<uint64_t>(kBlockBytes, range.length - block * kBlockBytes);
  }
  return runs;
}

}  // namespace cairn::chunkserver
