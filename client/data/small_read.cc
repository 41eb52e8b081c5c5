// FileCore: a small read that nothing here can answer, carried out by the caller's thread itself.
#include <algorithm>
#include <cstring>
#include <string>
#include <utility>

#include "client/data/file_core.h"
#include "client/read/files_ahead.h"
#include "common/wire/read_reply.h"

namespace cairn::client {
namespace {

constexpr size_t kSmallReadBytes = 64u << 10;

}  // namespace

// May release the lock meanwhile.
bool FileCore::ReadFileAheadLocked(Lock& lock, uint64_t offset, std::span<std::byte> out) {
  if (context_.ahead == nullptr || mode_ != Mode::kRead || size_ > FilesAhead::kMaxFileBytes) return false;
  const auto found = chunks_.find(0);
  if (found == chunks_.end() || offset + out.size() > found->second->place.length) return false;
  const FilesAhead::FileRef file = context_.ahead->Find(found->second->place.chunk, found->second->place.sealed);
  if (file == nullptr) return false;
  const std::vector<ServerId> carriers = found->second->place.carriers;
  ++background_;  // Shutdown waits
  lock.unlock();
  const FilesAhead::Outcome outcome = context_.ahead->Await(file, offset, out);
  lock.lock();
  if (--background_ == 0 && shut_down_) context_.waiter->NotifyAll(changed_);
  // The usual read reports only carriers that it asks: so this one comes first.
  for (const ServerId other : carriers) {
    if (outcome == FilesAhead::Outcome::kBadAnswer && other != file->server) SuspectLocked(other);
  }
  return outcome == FilesAhead::Outcome::kRead;
}

// Nothing: to be read the usual way, which asks every carrier and reports those that are not as they should
// be.
std::optional<Status> FileCore::ReadSmallLocked(Lock& lock, uint64_t offset, std::span<std::byte> out) {
  const uint64_t in_chunk = offset % chunk_bytes_;
  const uint64_t end = in_chunk + out.size();
  if (out.size() > kSmallReadBytes || end > chunk_bytes_) return std::nullopt;
  if (cache_.Find(offset) != nullptr || cache_.NextStart(offset, offset + out.size()) < offset + out.size())
    return std::nullopt;
  const auto found = chunks_.find(offset / chunk_bytes_);
  if (found == chunks_.end() || !found->second->place_known) return std::nullopt;
  ChunkState& chunk = *found->second;
  if (chunk.dirty.Overlaps(in_chunk, out.size()) || chunk.log.Overlaps(in_chunk, out.size()))
    return std::nullopt;
  const Result<Source> source = SourceLocked(chunk);
  if (!source.ok() || source->kind != Source::kReplicas || end > source->length) return std::nullopt;
  if (source->servers.empty()) return std::nullopt;
  if (!source->exact) SealForReadsLocked(chunk);
  const std::vector<ServerId> servers = source->servers;
  const ServerId server = RankLocked(servers, chunk.place.chunk).front();
  std::optional<ServerEntry> entry = context_.servers->Find(server);
  if (!entry || !entry->alive || entry->address.empty()) return std::nullopt;

  const wire::ReadRequest request{.chunk = chunk.place.chunk,
                                  .want = source->want,
                                  .exact = source->exact,
                                  .offset = in_chunk,
                                  .length = static_cast<uint32_t>(out.size())};
  const uint64_t attachment = attachment_;
  // Most chunks are read once, in one piece: for that a map of them costs as much as the read.
  const bool again = std::exchange(chunk.read_small, true);
  ++background_;  // Shutdown waits
  lock.unlock();
  Status status;
  const auto use = [&](std::span<const std::byte> meta, std::span<const std::byte> data) {
    const Result<wire::ReadReply> reply = wire::DecodeReadReply(meta);
    status = reply.ok() ? wire::CheckReadReply(request.chunk, in_chunk, out.size(), *reply, data) : reply.status();
    if (!status.ok()) return;
    const size_t skip = in_chunk - reply->offset;
    const size_t have = std::min(out.size(), data.size() - std::min(skip, data.size()));
    if (have != 0) std::memcpy(out.data(), data.data() + skip, have);
    std::memset(out.data() + have, 0, out.size() - have);
  };
  const int64_t began_ns = Now();
  auto outcome = again && request.exact ? ReadSmallFile(*entry, request, out) : Transport::Outcome::kNotTried;
  if (outcome == Transport::Outcome::kNotTried) {
    ++context_.counters->requests;
    outcome = context_.transport->CallBlocking({server, std::move(entry->address)}, wire::MessageType::kRead,
                                                 wire::Encode(request), context_.options.hedge_after_ms, use);
    if (outcome == Transport::Outcome::kNotTried) --context_.counters->requests;
  }
  lock.lock();
  if (--background_ == 0 && shut_down_) context_.waiter->NotifyAll(changed_);
  if (outcome == Transport::Outcome::kFailed) {
    SuspectLocked(server);
    context_.servers->trust().Disappointed(server, Now());
  } else if (outcome == Transport::Outcome::kAnswered) {
    NoteAnswer(server, servers, Now() - began_ns);
  }
  if (outcome != Transport::Outcome::kAnswered || !status.ok()) return std::nullopt;
  if (attachment != attachment_) return Status(StatusCode::kLeaseLost, "the lease was given back meanwhile");
  return Status::Ok();
}

// The same from the files of a chunkserver of this machine.
Transport::Outcome FileCore::ReadSmallFile(const ServerEntry& server, const wire::ReadRequest& request,
                                                 std::span<std::byte> out) {
  LocalReader::Data data;
  switch (ReadLocally(server, request, context_.options.hedge_after_ms, &data)) {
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
