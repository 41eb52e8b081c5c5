#include "chunkserver/control/sharing.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <vector>

#include "chunkserver/control/proto_values.h"
#include "common/checksum.h"

namespace cairn::chunkserver {
namespace {

constexpr int kMaxDifferenceBounds = 8192;

// Where a member's run of stored blocks begins or ends.
struct RunEdge {
  int disk;
  uint64_t origin;  // the address that block 0 would have
  uint64_t block;
  bool begins;
  int member;

  auto operator<=>(const RunEdge&) const = default;
};

Result<std::vector<RunEdge>> EdgesOf(const DiskSet& disks, const proto::SharingCommand& command) {
  std::vector<RunEdge> edges;
  for (int i = 0; i < command.members_size(); ++i) {
    const ChunkId chunk(command.members(i).chunk());
    const int disk = disks.Locate(chunk);
    CAIRN_ASSIGN_OR_RETURN(const auto placed, disks.Placement(chunk, FromProto(command.members(i).stamp())));
    if (disks.Locate(chunk) != disk) return Status(StatusCode::kBusy, "the chunk moved to another disk");
    for (const PlacedBlocks& run : placed) {
      const uint64_t origin = run.address - run.first * kBlockBytes;
      edges.push_back({disk, origin, run.first, true, i});
      edges.push_back({disk, origin, run.end, false, i});
    }
  }
  std::ranges::sort(edges);
  return edges;
}

void AddDifferences(const std::set<std::pair<uint64_t, uint64_t>>& ranges, proto::Sharing* sharing) {
  auto& bounds = *sharing->mutable_differences();
  for (const auto& [begin, end] : ranges) {
    if (!bounds.empty() && (begin <= *bounds.rbegin() || bounds.size() == kMaxDifferenceBounds)) {
      *bounds.rbegin() = std::max(*bounds.rbegin(), end);
    } else {
      bounds.Add(begin);
      bounds.Add(end);
    }
  }
}

}  // namespace

Status MeasureSharing(const DiskSet& disks, const proto::SharingCommand& command, proto::Sharing* sharing) {
  const int members = command.members_size();
  if (static_cast<size_t>(members) > 2 * replication::kMaxFamilyChunks)
    return {StatusCode::kInvalidArgument, "more chunks than a family can have"};
  CAIRN_ASSIGN_OR_RETURN(const std::vector<RunEdge> edges, EdgesOf(disks, command));
  sharing->mutable_added_bytes()->Resize(members, 0);
  sharing->mutable_sole_bytes()->Resize(members, 0);
  std::set<std::pair<uint64_t, uint64_t>> differences;
  std::set<int> holders;
  int live = 0;
  uint64_t from = 0;
  for (const RunEdge& edge : edges) {
    const uint64_t to = edge.block * kBlockBytes;
    if (!holders.empty() && from < to) {
      sharing->mutable_added_bytes()->at(*holders.begin()) += to - from;
      if (holders.size() == 1) sharing->mutable_sole_bytes()->at(*holders.begin()) += to - from;
      if (live == 0) sharing->set_not_live_bytes(sharing->not_live_bytes() + to - from);
      if (command.with_differences() && std::ssize(holders) < members) differences.emplace(from, to);
    }
    from = to;
    if (command.members(edge.member).live()) live += edge.begins ? 1 : -1;
    if (edge.begins) {
      holders.insert(edge.member);
    } else {
      holders.erase(edge.member);
    }
  }
  AddDifferences(differences, sharing);
  return Status::Ok();
}

}  // namespace cairn::chunkserver
