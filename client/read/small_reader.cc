#include "client/read/small_reader.h"

#include <algorithm>
#include <cstring>
#include <utility>
#include <vector>

#include "client/layout/read_source.h"
#include "client/read/local_reader.h"
#include "common/wire/read_reply.h"

namespace cairn::client {
namespace {

constexpr size_t kSmallReadBytes = 64u << 10;
// A blocking call cannot be interrupted, so behind bulk data it waits this long at most.
constexpr int64_t kLongestBlockingMs = 1000;

}  // namespace

SmallReader::SmallReader(const FileDataOptions& options, DataCounters& counters,
                         const ServerDirectory& servers, Transport& transport, FilesAhead* ahead,
                         FileMonitor& monitor, const FileShape& shape, const LeaseState& lease,
                         LayoutCache& layout, WriteView& view, ReplicaRanker& ranker, Fetcher& fetcher,
                         Prefetcher& prefetcher)
    : options_(options),
      counters_(counters),
      servers_(servers),
      transport_(transport),
      ahead_(ahead),
      monitor_(monitor),
      shape_(shape),
      lease_(lease),
      layout_(layout),
      view_(view),
      ranker_(ranker),
      fetcher_(fetcher),
      prefetcher_(prefetcher) {}

bool SmallReader::ReadFileAhead(uint64_t offset, std::span<std::byte> out) {
  if (ahead_ == nullptr || !lease_.reading() || shape_.size() > FilesAhead::kMaxFileBytes) return false;
  const ChunkPlace* place = layout_.Find(0);
  if (place == nullptr || offset + out.size() > place->length) return false;
  const FilesAhead::FileRef file = ahead_->Find(place->chunk, place->sealed);
  if (file == nullptr) return false;
  const std::vector<ServerId> carriers = place->carriers;
  const FilesAhead::Outcome outcome = monitor_.Unlocked([&] { return ahead_->Await(file, offset, out); });
  // The Fetcher reports only the replicas that it asks, so rank the bad one first.
  for (const ServerId other : carriers) {
    if (outcome == FilesAhead::Outcome::kBadAnswer && other != file->server) ranker_.Suspect(other);
  }
  return outcome == FilesAhead::Outcome::kRead;
}

std::optional<Status> SmallReader::Read(uint64_t offset, std::span<std::byte> out) {
  const uint64_t in_chunk = offset % shape_.chunk_bytes();
  const uint64_t end = in_chunk + out.size();
  if (out.size() > kSmallReadBytes || end > shape_.chunk_bytes()) return std::nullopt;
  if (prefetcher_.Overlaps(offset, offset + out.size())) return std::nullopt;
  const uint64_t index = offset / shape_.chunk_bytes();
  if (layout_.Find(index) == nullptr || view_.IsBuffered(index, in_chunk, out.size())) return std::nullopt;
  const Result<ReadSource> source = view_.SourceAt(index);
  if (!source.ok() || source->kind != ReadSource::kReplicas || end > source->length) return std::nullopt;
  if (source->servers.empty()) return std::nullopt;
  if (!source->exact) view_.NoteOpenChunkRead(index);
  const std::vector<ServerId>& servers = source->servers;
  const ServerId server = ranker_.Rank(servers, source->chunk).front();
  std::optional<ServerEntry> entry = servers_.Find(server);
  if (!entry || !entry->alive || entry->address.empty()) return std::nullopt;
  // Then so are all the others. A blocking call could not notice that the chunk has moved.
  if (servers_.trust().Distrusted(server, monitor_.Now())) return std::nullopt;
  // On a full link the usual timeout would fail every call, and each read would cross it twice.
  const Transport::Load load = transport_.Outstanding(server);
  const int64_t timeout_ms = std::max(
      options_.hedge_after_ms, std::min(kLongestBlockingMs, 2 * load.smoothed_rtt_ns / kNanosPerMilli));
  // An idle connection serves as well, and brings its round-trip time up to date.
  if (timeout_ms > options_.hedge_after_ms && load.requests == 0) return std::nullopt;

  const wire::ReadRequest request{.chunk = source->chunk,
                                  .want = source->want,
                                  .exact = source->exact,
                                  .offset = in_chunk,
                                  .length = static_cast<uint32_t>(out.size())};
  const uint64_t attachment = lease_.attachment();
  // Most chunks are read once, in one piece: for that a map of them costs as much as the read.
  const bool again = layout_.NoteSmallRead(index);
  Status status;
  const auto use = [&](std::span<const std::byte> meta, std::span<const std::byte> data) {
    const Result<wire::ReadReply> reply = wire::DecodeReadReply(meta);
    status =
        reply.ok() ? wire::CheckReadReply(request.chunk, in_chunk, out.size(), *reply, data) : reply.status();
    if (!status.ok()) return;
    const size_t skip = in_chunk - reply->offset;
    const size_t have = std::min(out.size(), data.size() - std::min(skip, data.size()));
    if (have != 0) std::memcpy(out.data(), data.data() + skip, have);
    std::memset(out.data() + have, 0, out.size() - have);
  };
  const int64_t began_ns = monitor_.Now();
  const Transport::Outcome outcome = monitor_.Unlocked([&] {
    auto tried = again && request.exact ? ReadSmallFile(*entry, request, out) : Transport::Outcome::kNotTried;
    if (tried != Transport::Outcome::kNotTried) return tried;
    ++counters_.requests;
    tried = transport_.CallBlocking({server, std::move(entry->address)}, wire::MessageType::kRead,
                                    wire::Encode(request), timeout_ms, use);
    if (tried == Transport::Outcome::kNotTried) --counters_.requests;
    return tried;
  });
  if (outcome == Transport::Outcome::kFailed) {
    ranker_.Suspect(server);
    servers_.trust().Disappointed(server, monitor_.Now());
  } else if (outcome == Transport::Outcome::kAnswered) {
    ranker_.NoteAnswer(server, servers, monitor_.Now() - began_ns);
  }
  if (outcome != Transport::Outcome::kAnswered || !status.ok()) return std::nullopt;
  if (attachment != lease_.attachment()) return LeaseGivenBack();
  return Status::Ok();
}

// The same from the files of a chunkserver of this machine.
Transport::Outcome SmallReader::ReadSmallFile(const ServerEntry& server, const wire::ReadRequest& request,
                                              std::span<std::byte> out) {
  LocalReader::Data data;
  switch (fetcher_.ReadLocally(server, request, options_.hedge_after_ms, &data)) {
    case LocalReader::Outcome::kRead:
      std::memcpy(out.data(), data.buffer.bytes.data() + (request.offset - data.offset), out.size());
      return Transport::Outcome::kAnswered;
    case LocalReader::Outcome::kLate:
      return Transport::Outcome::kFailed;
    case LocalReader::Outcome::kElsewhere:
      break;
  }
  return Transport::Outcome::kNotTried;
}

}  // namespace cairn::client
