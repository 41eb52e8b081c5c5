#include "client/copy/copy_planner.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "client/layout/read_source.h"
#include "common/wire/messages.h"

namespace cairn::client {
namespace {

constexpr size_t kMaxParts = 1024;

// Joins what goes on where the last part ended.
void AddPart(std::vector<CopyPart>* parts, CopyPart part) {
  if (part.length == 0) return;
  if (!parts->empty() && parts->back().kind == part.kind && part.kind != CopyPart::kReplicas) {
    parts->back().length += part.length;
  } else {
    parts->push_back(std::move(part));
  }
}

}  // namespace

CopyPlanner::CopyPlanner(const FileShape& shape, const LeaseState& lease, LayoutCache& layout,
                         Flusher& flusher, WriteView& view, ExtentFinder& extents)
    : shape_(shape), lease_(lease), layout_(layout), flusher_(flusher), view_(view), extents_(extents) {}

Result<std::vector<CopyPart>> CopyPlanner::Plan(uint64_t offset, uint64_t length, uint64_t max_bytes) {
  CAIRN_RETURN_IF_ERROR(lease_.CheckReadable());
  // The replicas copy: what is buffered has to be there first.
  CAIRN_RETURN_IF_ERROR(flusher_.Flush());
  std::vector<CopyPart> parts;
  if (offset >= shape_.size()) return parts;
  const uint64_t attachment = lease_.attachment();
  const uint64_t end = offset + std::min(length, shape_.size() - offset);
  const uint64_t last = (end - 1) / shape_.chunk_bytes();
  uint64_t at = offset;
  uint64_t known_to = 0;  // chunks below it, from `offset` on, are all loaded or holes
  uint64_t planned = 0;   // bytes, without holes
  while (at < end && parts.size() < kMaxParts && planned < max_bytes) {
    const uint64_t index = at / shape_.chunk_bytes();
    if (index >= known_to) {
      CAIRN_ASSIGN_OR_RETURN(known_to, layout_.LoadPage(index, last));
      continue;
    }
    const uint64_t present = view_.NextChunk(index, known_to);
    if (present > index) {
      const uint64_t to = present > last ? end : present * shape_.chunk_bytes();
      AddPart(&parts, {.kind = CopyPart::kHole, .length = to - at});
      at = to;
      continue;
    }
    const uint64_t chunk_end = std::min(end, (index + 1) * shape_.chunk_bytes());
    const uint64_t stop = std::min(chunk_end, at + (max_bytes - planned));
    const size_t before = parts.size();
    CAIRN_ASSIGN_OR_RETURN(const bool named, PlanChunk(index, stop, &at, &parts));
    if (attachment != lease_.attachment()) return LeaseGivenBack();
    if (!named) {
      AddPart(&parts, {.kind = CopyPart::kBytes, .length = stop - at});
      at = stop;
      break;  // the next plan begins behind it
    }
    for (size_t i = before; i < parts.size(); ++i) {
      if (parts[i].kind == CopyPart::kReplicas) planned += parts[i].length;
    }
  }
  return parts;
}

// Plans [*at, end) within this chunk, and advances *at. False: the next bytes have no exact version now.
Result<bool> CopyPlanner::PlanChunk(uint64_t index, uint64_t end, uint64_t* at,
                                    std::vector<CopyPart>* parts) {
  const uint64_t begin = index * shape_.chunk_bytes();
  const std::optional<ReadSource> source = view_.CopySourceAt(index);
  if (!source) return false;
  CopyPart data{.kind = CopyPart::kReplicas,
                .chunk = source->chunk,
                .stamp = source->want,
                .carriers = source->servers};
  const uint64_t data_end =
      source->kind == ReadSource::kZeros ? begin : std::min(end, begin + source->length);
  if (*at < data_end) {
    const uint64_t from_here = *at;
    // Releases the lock: the chunk may be gone afterwards.
    const Result<wire::ExtentsReply> extents = extents_.Query(*source, *at - begin);
    if (extents.code() == StatusCode::kInterrupted || extents.code() == StatusCode::kCancelled)
      return extents.status();
    if (!extents.ok()) return false;
    for (const wire::DataRange& range : extents->ranges) {
      const uint64_t from = std::max(*at, begin + range.offset);
      const uint64_t to = std::min(data_end, begin + range.offset + range.length);
      if (from >= data_end) break;
      AddPart(parts, {.kind = CopyPart::kHole, .length = from - *at});
      data.offset = from - begin;
      data.length = to - from;
      *at = to;
      AddPart(parts, data);
      if (parts->size() >= kMaxParts) return true;
    }
    // After the last extent there is a hole, as far as the reply is complete.
    const uint64_t told =
        extents->complete_to < extents->chunk_length ? begin + extents->complete_to : data_end;
    const uint64_t hole_to = std::min(data_end, told);
    if (hole_to > *at) {
      AddPart(parts, {.kind = CopyPart::kHole, .length = hole_to - *at});
      *at = hole_to;
    }
    // The caller looks the chunk up again for the rest. A reply that brings no progress is a failure.
    if (*at < data_end) return *at > from_here;
  }
  if (end > *at) AddPart(parts, {.kind = CopyPart::kHole, .length = end - *at});
  *at = end;
  return true;
}

}  // namespace cairn::client
