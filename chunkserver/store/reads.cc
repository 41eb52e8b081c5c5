// Reading: extents, then the segments; holes are zeros with the checksum of zeros.
#include <algorithm>
#include <cstring>

#include "chunkserver/store/reads.h"
#include "common/check.h"
#include "common/wire/content_digest.h"

namespace cairn::chunkserver {
namespace {

using replication::ReplicaInfo;

constexpr uint64_t kMaxDigests = 16384;
constexpr uint64_t kLargePiece = 64 << 10;
// Reads of a region past the page cache; from then on it is worth a place there.
constexpr uint32_t kDirectReads = 2;

Status NotHere(ChunkId chunk) {
  return {StatusCode::kUnknownChunk, "chunk " + ToString(chunk) + " is not on this disk"};
}

bool Visible(const std::optional<ChunkEntry>& entry) { return entry && entry->quarantine_until == 0; }

// Digests are compared without a wanted stamp: they show what has to be replaced.
Status CheckReadable(ChunkId chunk, const ChunkEntry& entry, Stamp want, bool exact) {
  CAIRN_RETURN_IF_ERROR(replication::CheckRead(entry.state, want, exact));
  if (entry.damage != Damage::kMissed) return Status::Ok();
  return {StatusCode::kDamaged, "chunk " + ToString(chunk) +
                                    " may lack changes here: records of it were lost with a damaged part of the log, or "
                                    "other replicas outvoted it; it is repaired from another replica"};
}

Status FirstDamage(ChunkId chunk, uint64_t offset, std::span<const std::byte> data,
                   const std::vector<uint32_t>& checksums) {
  for (size_t i = 0; i < checksums.size(); ++i) {
    const auto rest = data.subspan(i * kBlockBytes);
    const uint64_t block = offset / kBlockBytes + i;
    if (BlockChecksum(chunk, block, rest.first(std::min<size_t>(rest.size(), kBlockBytes))) != checksums[i]) {
      return {StatusCode::kCorrupt,
              "chunk " + ToString(chunk) + " is damaged at offset " + std::to_string(block * kBlockBytes) +
                  " (block " + std::to_string(block) + "): the stored data does not match its checksum"};
    }
  }
  return Status::Ok();
}

}  // namespace

ReplicaInfo StoreReader::InfoOf(ChunkId chunk, const ChunkEntry& entry) const {
  ReplicaInfo info;
  info.chunk = chunk;
  info.promised = std::max(entry.state.promised, index_->epoch_floor());
  info.accepted = entry.state.accepted;
  info.durable = DurableStamp(entry, log_->synced());
  info.length = entry.state.length;
  info.sealed = entry.state.sealed;
  info.tombstone = entry.state.tombstone;
  // Also after the master set a floor: a replica that has not been written or synced since may lack what it confirmed before.
  info.amnesic = directory_.amnesic() || entry.state.accepted.epoch < index_->epoch_floor();
  if (info.amnesic && !directory_.amnesic()) info.floor = index_->epoch_floor();
  info.corrupt = entry.damage != Damage::kNone;
  info.missed = entry.damage == Damage::kMissed;
  info.lineage = entry.lineage;
  return info;
}

// Bytes [offset, offset + data.size()) of the chunk, offset block aligned, out of extents that cover them or
// not. Memory behind data up to a whole block may be overwritten. `checksums`, when wanted, gets one per
// block.
Status StoreReader::Assemble(ChunkId chunk, const std::vector<Extent>& extents, uint64_t offset,
                             std::span<std::byte> data, ReadMode mode,
                             std::vector<uint32_t>* checksums) const {
  const uint64_t first = offset / kBlockBytes;
  const uint64_t end_block = first + BlocksTouched(offset, data.size());
  std::vector<Piece> pieces;  // what the index stores in parts is read in one
  uint64_t next = first;      // blocks below are done
  const auto hole_until = [&](uint64_t block) {
    if (checksums != nullptr) {
      for (uint64_t b = next; b < block; ++b) checksums->push_back(BlockChecksum(chunk, b, {}));
    }
    next = block;
  };
  for (const Extent& whole : extents) {
    const uint64_t begin = std::max(whole.block, next);
    const uint64_t end = std::min(whole.end_block(), end_block);
    if (begin >= end) continue;
    hole_until(begin);
    const uint64_t skip = begin - whole.block;
    const LogPosition at{whole.at.segment, static_cast<uint32_t>(whole.at.offset + skip * kBlockBytes)};
    const uint64_t to = (begin - first) * kBlockBytes;
    const uint64_t bytes =
        std::min({whole.bytes - skip * kBlockBytes, (end - begin) * kBlockBytes, data.size() - to});
    if (!pieces.empty() && pieces.back().at.segment == at.segment &&
        pieces.back().at.offset + pieces.back().bytes == at.offset &&
        pieces.back().to + pieces.back().bytes == to) {
      pieces.back().bytes += bytes;
    } else {
      pieces.push_back({at, to, bytes});
    }
    if (checksums != nullptr) {
      const auto from = whole.checksums.begin() + static_cast<ptrdiff_t>(skip);
      checksums->insert(checksums->end(), from, from + static_cast<ptrdiff_t>(end - begin));
    }
    next = end;
  }
  hole_until(end_block);
  // In order: what one piece overwrites behind its end is a hole or comes with the next.
  uint64_t done = 0;
  for (const Piece& piece : pieces) {
    std::fill(data.begin() + static_cast<ptrdiff_t>(done), data.begin() + static_cast<ptrdiff_t>(piece.to),
              std::byte{0});
    Status read = ReadPiece(piece, data.subspan(piece.to, piece.bytes), mode);
    if (!read.ok()) return read.WithContext("chunk " + ToString(chunk));
    done = piece.to + piece.bytes;
  }
  std::fill(data.begin() + static_cast<ptrdiff_t>(done), data.end(), std::byte{0});
  return Status::Ok();
}

Status StoreReader::ReadPiece(const Piece& piece, std::span<std::byte> data, ReadMode mode) const {
  // Small records lie anywhere and went through the page cache; large ones begin a block and went past it.
  const bool was_cached = piece.at.offset % kBlockBytes != 0;
  ReadHistory& history = data.size() >= kLargePiece ? large_reads_ : small_reads_;
  if (mode == ReadMode::kMemory) {
    // Asking for pages that are not there makes the kernel read them into the page cache: only where they
    // should be.
    const bool expected = was_cached || history.Count(piece.at) > kDirectReads;
    const auto open = expected ? log_->FileIfOpen(piece.at.segment) : nullptr;
    if (open != nullptr && open->ReadCached(piece.at.offset, data)) return Status::Ok();
    return {StatusCode::kBusy, "the data has to be read from disk"};
  }
  CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(piece.at.segment));
  if (was_cached) return file->Read(piece.at.offset, data);
  const uint32_t reads = mode == ReadMode::kDisk ? 0 : history.Note(piece.at);
  if (reads < kDirectReads) return file->ReadDirect(piece.at.offset, data);
  // Small reads of one region again and again: the rest of it comes along.
  if (reads == kDirectReads && data.size() < kLargePiece) {
    file->ReadAhead(small_reads_.RegionOf(piece.at).offset, small_reads_.region_bytes());
  }
  return file->Read(piece.at.offset, data);
}

// With the write lock held, unlike the other reads here: it goes through the caches of changes.
Result<std::optional<uint32_t>> StoreReader::ReadBlock(ChunkId chunk, uint64_t block,
                                                       std::span<std::byte> out) const {
  const auto entry = index_->Find(chunk);
  if (!entry.ok()) return directory_.IndexError(entry.status());
  if (!Visible(*entry)) return std::optional<uint32_t>();
  const BlockRange range{block, block + 1};
  const auto touched = index_->Touch(chunk, std::span(&range, 1), Index::Heat::kUnchanged);
  if (!touched.ok()) return directory_.IndexError(touched.status());
  if (touched->extents.empty()) return std::optional<uint32_t>();
  const Extent extent = touched->extents.front()->Slice(block, block + 1);
  CAIRN_RETURN_IF_ERROR(log_->Read(extent.at, out.first(extent.bytes)));
  if (options_.rules.Hold(StoreRule::kVerifyBeforeMerge))
    CAIRN_RETURN_IF_ERROR(FirstDamage(chunk, block * kBlockBytes, out.first(extent.bytes), extent.checksums));
  return std::optional<uint32_t>(extent.bytes);
}

Status StoreReader::Query(ChunkId chunk, ReplicaInfo* info) const {
  auto entry = index_->Peek(chunk);
  if (!entry.ok()) return directory_.IndexError(entry.status());
  if (!Visible(*entry)) return NotHere(chunk);
  *info = InfoOf(chunk, **entry);
  return Status::Ok();
}

Status StoreReader::ForEachAfter(ChunkId after, const std::function<bool(const ReplicaInfo&)>& visit) const {
  const Status done = index_->ForEach(after, [&](ChunkId chunk, const ChunkEntry& entry) {
    return entry.quarantine_until != 0 || visit(InfoOf(chunk, entry));
  });
  return done.ok() ? done : directory_.IndexError(done);
}

Result<ReadData> StoreReader::Read(const wire::ReadRequest& request, bool verify) const {
  const ReadMode mode = verify ? ReadMode::kDisk : ReadMode::kServe;
  const ReadPins::Pin pin(&pins_);
  ReadPlan plan;
  CAIRN_RETURN_IF_ERROR(Plan(request, mode, &plan));
  CAIRN_ASSIGN_OR_RETURN(ReadData result, Execute(plan, mode));
  if (verify) {
    CAIRN_RETURN_IF_ERROR(FirstDamage(request.chunk, result.offset, result.data.bytes, result.checksums));
  }
  return result;
}

StartedRead StoreReader::StartRead(const wire::ReadRequest& request) const {
  const auto pin = std::make_shared<const ReadPins::Pin>(&pins_);
  ReadPlan plan;
  const Status planned = Plan(request, ReadMode::kMemory, &plan);
  if (planned.code() == StatusCode::kBusy) return [this, request] { return Read(request, /*verify=*/false); };
  if (!planned.ok()) return Result<ReadData>(planned);
  Result<ReadData> result = Execute(plan, ReadMode::kMemory);
  if (result.code() != StatusCode::kBusy) return result;
  return [this, pin, plan = std::move(plan)] { return Execute(plan, ReadMode::kServe); };
}

Status StoreReader::Plan(const wire::ReadRequest& request, ReadMode mode, ReadPlan* plan) const {
  if (request.length == 0 || request.length > wire::kMaxTransferBytes) {
    return {StatusCode::kInvalidArgument, "a read of " + std::to_string(request.length) + " bytes"};
  }
  const uint64_t begin = request.offset / kBlockBytes * kBlockBytes;
  const uint64_t wanted_end =
      request.offset > UINT64_MAX - 2 * wire::kMaxTransferBytes
          ? begin
          : (request.offset + request.length + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
  auto view =
      index_->Look(request.chunk, begin / kBlockBytes, wanted_end / kBlockBytes, mode == ReadMode::kMemory);
  // Recording an error writes to the disk.
  if (!view.ok() && mode == ReadMode::kMemory) return {StatusCode::kBusy, view.status().message()};
  if (!view.ok()) return directory_.IndexError(view.status());
  if (plan->as_it_is ? !view->entry : !Visible(view->entry)) return NotHere(request.chunk);
  const replication::ReplicaState& state = view->entry->state;
  CAIRN_RETURN_IF_ERROR(CheckReadable(request.chunk, *view->entry, plan->as_it_is ? state.accepted : request.want, request.exact));
  plan->chunk = request.chunk;
  plan->answer.stamp = state.accepted;
  plan->answer.chunk_length = state.length;
  plan->answer.offset = begin;
  const uint64_t end = std::min(wanted_end, state.length);
  if (request.offset < state.length && begin < end) plan->bytes = end - begin;
  plan->answer.extents = view->extents.size();
  plan->extents = std::move(view->extents);
  return Status::Ok();
}

Result<ReadData> StoreReader::Execute(const ReadPlan& plan, ReadMode mode) const {
  ReadData result = plan.answer;
  if (plan.bytes == 0) return result;
  const net::PooledBuffer buffer = read_buffers_.Acquire(RoundUp(plan.bytes, kBlockBytes));
  result.checksums.reserve(BlocksTouched(0, plan.bytes));
  CAIRN_RETURN_IF_ERROR(Assemble(plan.chunk, plan.extents, result.offset, buffer.bytes.first(plan.bytes),
                                 mode, &result.checksums));
  result.data = {buffer.bytes.first(plan.bytes), buffer.owner};
  return result;
}

Result<std::vector<wire::Digest>> StoreReader::Digests(const wire::DigestsRequest& request,
                                                       uint64_t* chunk_length) const {
  constexpr uint64_t kRange = wire::kDigestRangeBytes;
  if (request.offset % kRange != 0 || request.length % kRange != 0 || request.length / kRange > kMaxDigests ||
      request.offset > UINT64_MAX / 2) {
    return Status(StatusCode::kInvalidArgument, "digests of " + std::to_string(request.length) +
                                                    " bytes at " + std::to_string(request.offset) +
                                                    ": not whole ranges, or too many");
  }
  const ReadPins::Pin pin(&pins_);
  std::vector<wire::Digest> digests;
  const net::PooledBuffer buffer = read_buffers_.Acquire(kRange);
  const std::span<std::byte> range = buffer.bytes;
  for (uint64_t at = request.offset; at < request.offset + request.length; at += kRange) {
    auto view = index_->Look(request.chunk, at / kBlockBytes, (at + kRange) / kBlockBytes);
    if (!view.ok()) return directory_.IndexError(view.status());
    if (!Visible(view->entry)) return NotHere(request.chunk);
    const replication::ReplicaState& state = view->entry->state;
    if (request.want != Stamp{}) CAIRN_RETURN_IF_ERROR(CheckReadable(request.chunk, *view->entry, request.want, true));
    *chunk_length = state.length;
    if (at >= state.length) break;
    std::fill(range.begin(), range.end(), std::byte{0});
    std::vector<uint32_t> checksums;
    const auto data = range.first(std::min(kRange, state.length - at));
    Status read = Assemble(request.chunk, view->extents, at, data, ReadMode::kDisk, &checksums);
    if (read.ok()) read = FirstDamage(request.chunk, at, data, checksums);
    if (read.code() == StatusCode::kCorrupt) {
      digests.push_back(wire::Digest{});  // no data has it: whoever compares will replace this range
      continue;
    }
    CAIRN_RETURN_IF_ERROR(read);
    digests.push_back(view->extents.empty() ? wire::DigestOfHole() : wire::DigestOfRange(data));
  }
  return digests;
}

Result<wire::ExtentsReply> StoreReader::Extents(const wire::ExtentsRequest& request) const {
  auto view = index_->Look(request.chunk, request.offset / kBlockBytes, UINT64_MAX);
  if (!view.ok()) return directory_.IndexError(view.status());
  if (!Visible(view->entry)) return NotHere(request.chunk);
  const replication::ReplicaState& state = view->entry->state;
  CAIRN_RETURN_IF_ERROR(CheckReadable(request.chunk, *view->entry, request.want, request.exact));
  wire::ExtentsReply reply;
  reply.chunk_length = state.length;
  reply.complete_to = state.length;
  for (const Extent& extent : view->extents) {
    const uint64_t begin = extent.block * kBlockBytes;
    const uint64_t end = std::min(extent.end_block() * kBlockBytes, state.length);
    if (begin >= end) continue;
    if (!reply.ranges.empty() && reply.ranges.back().offset + reply.ranges.back().length == begin) {
      reply.ranges.back().length += end - begin;
    } else if (reply.ranges.size() == wire::kMaxExtents) {
      reply.complete_to = begin;
      break;
    } else {
      reply.ranges.push_back({begin, end - begin});
    }
  }
  return reply;
}

Result<uint64_t> StoreReader::AllocatedBytes(ChunkId chunk) const {
  const auto entry = index_->Find(chunk);
  if (!entry.ok()) return directory_.IndexError(entry.status());
  if (!Visible(*entry)) return NotHere(chunk);
  const auto blocks = index_->AllocatedBlocks(chunk);
  if (!blocks.ok()) return directory_.IndexError(blocks.status());
  return *blocks * kBlockBytes;
}

Result<ReadData> StoreReader::ReadAside(const wire::ReadRequest& request) const {
  const ReadPins::Pin pin(&pins_);
  ReadPlan plan{.as_it_is = true};
  CAIRN_RETURN_IF_ERROR(Plan(request, ReadMode::kDisk, &plan));
  CAIRN_ASSIGN_OR_RETURN(ReadData result, Execute(plan, ReadMode::kDisk));
  CAIRN_RETURN_IF_ERROR(FirstDamage(request.chunk, result.offset, result.data.bytes, result.checksums));
  return result;
}

std::vector<ReplicaInfo> StoreReader::Lenders(ChunkId family) const {
  auto found = index_->families().Find(family);
  // Replicas that await their erasure count here, but not at the master.
  if (!family || !found.ok() || found->members.size() >= 2 * replication::kMaxFamilyChunks) return {};
  // The first chunk joins its family when it first lends.
  if (!std::ranges::binary_search(found->members, family)) found->members.push_back(family);
  std::vector<ReplicaInfo> lenders;
  for (const ChunkId member : found->members) {
    if (ReplicaInfo info; Query(member, &info).ok() && !info.corrupt && !info.tombstone && info.length != 0) lenders.push_back(info);
  }
  return lenders;
}

Result<std::vector<PlacedBlocks>> StoreReader::Placement(ChunkId chunk, Stamp stamp) const {
  const auto view = index_->Survey(chunk, {0, kAllBlocks});
  if (!view.ok()) return directory_.IndexError(view.status());
  if (!Visible(view->entry)) return NotHere(chunk);
  CAIRN_RETURN_IF_ERROR(CheckReadable(chunk, *view->entry, stamp == Stamp{} ? view->entry->state.accepted : stamp, /*exact=*/true));
  std::vector<PlacedBlocks> placed;
  for (const Extent& extent : view->extents) placed.push_back({extent.block, extent.end_block(), extent.at.Pack()});
  return placed;
}

}  // namespace cairn::chunkserver
