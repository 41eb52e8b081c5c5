#include "client/read/quorum_reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "common/checksum.h"
#include "common/replication/quorum.h"
#include "common/wire/read_reply.h"

namespace cairn::client {
namespace {

constexpr uint64_t kQuorumPieceBytes = 1u << 20;
// After this much silence another replica is asked as well.
constexpr int64_t kQuorumPatienceNanos = 500 * kNanosPerMilli;

Result<ReplicaContent> DecodeReplicaContent(ServerId server, const wire::ReadRequest& request,
                                            std::span<const std::byte> meta, std::span<const std::byte> data,
                                            Stamp* stamp) {
  CAIRN_ASSIGN_OR_RETURN(const wire::ReadReply reply, wire::DecodeReadReply(meta));
  ReplicaContent content{.server = server};
  if (reply.status.code() == StatusCode::kCorrupt) content.bad_blocks.insert(request.offset / kBlockBytes);
  content.damaged = !content.bad_blocks.empty() || reply.status.code() == StatusCode::kDamaged;
  if (content.damaged) return content;
  const Status checked = wire::CheckReadReply(request.chunk, request.offset, request.length, reply, data);
  if (!checked.ok() && checked.code() != StatusCode::kCorrupt) return checked;
  for (size_t i = 0; !checked.ok() && i < reply.checksums.size(); ++i) {
    const auto rest = data.subspan(i * kBlockBytes);
    const uint64_t block = reply.offset / kBlockBytes + i;
    const auto bytes = rest.first(std::min<size_t>(rest.size(), kBlockBytes));
    if (BlockChecksum(request.chunk, block, bytes) != reply.checksums[i]) content.bad_blocks.insert(block);
  }
  data = data.subspan(std::min<uint64_t>(request.offset - reply.offset, data.size()));
  if (!data.empty()) content.bytes.assign(reinterpret_cast<const char*>(data.data()), data.size());
  content.bytes.resize(request.length);
  *stamp = reply.stamp;
  return content;
}

}  // namespace

// One attempt at a piece. Guarded by the file lock, except for `request`, which is constant.
struct QuorumReader::Round {
  wire::ReadRequest request;
  TallyRule rule;
  std::vector<ServerId> order;
  size_t asked = 0;                      // the first so many of `order`
  std::map<ServerId, int64_t> asked_ns;  // of those that have not answered
  std::vector<ReplicaContent> contents;
  std::set<Stamp> stamps;
  std::vector<replication::MemberProblem> problems;

  Status Failure(const ReplicaTally& tally) const {
    if (tally.dispute) {
      return {StatusCode::kDamaged,
              fmt::format("the {} replicas of chunk {} differ at byte {} of the file, and no content has a "
                          "majority; restore the file from a backup",
                          rule.members, ToString(request.chunk),
                          tally.findings.file_offset + *tally.findings.undecided)};
    }
    std::vector<replication::MemberProblem> all = problems;
    for (const auto& [server, at_ns] : asked_ns) all.push_back({server, {StatusCode::kTimeout, "no answer"}});
    const StatusCode code = all.empty() ? StatusCode::kCorrupt : StatusCode::kUnavailable;
    for (const ReplicaContent& content : contents) {
      if (content.damaged || !content.bad_blocks.empty())
        all.push_back({content.server, {StatusCode::kCorrupt, "its replica is damaged"}});
    }
    const std::string lack =
        tally.findings.undecided
            ? "has replicas that differ, and too few answer for a majority"
            : fmt::format("has {} of the {} replicas required", asked - all.size(), rule.wanted);
    return {code, fmt::format("quorum read refused: chunk {} {} ({})", ToString(request.chunk), lack,
                              replication::DescribeProblems(all))};
  }
};

Result<size_t> QuorumReader::Read(uint64_t offset, std::span<std::byte> buffer, QuorumRead& read) const {
  CAIRN_RETURN_IF_ERROR(deps_.lease.CheckReadable());
  const uint64_t attachment = deps_.lease.attachment();
  const uint64_t size = deps_.shape.size();
  const size_t length = std::min<uint64_t>(buffer.size(), size - std::min(offset, size));
  if (length == 0) return length;
  CAIRN_RETURN_IF_ERROR(deps_.flusher.Flush({offset, length}));
  const uint64_t piece = std::min(kQuorumPieceBytes, deps_.shape.chunk_bytes());
  for (size_t done = 0; done < length;) {
    const size_t bytes = std::min<uint64_t>(length - done, piece - (offset + done) % piece);
    CAIRN_RETURN_IF_ERROR(ReadPiece(offset + done, buffer.subspan(done, bytes), read));
    if (attachment != deps_.lease.attachment()) return LeaseGivenBack();
    read.deadlines.erase(offset + done);
    done += bytes;
  }
  deps_.counters.bytes_read += length;
  return length;
}

Status QuorumReader::ReadPiece(uint64_t offset, std::span<std::byte> out, QuorumRead& read) const {
  const uint64_t index = offset / deps_.shape.chunk_bytes();
  ReadDeadline& deadline =
      read.deadlines.try_emplace(offset, deps_.options.read_timeout_ms, deps_.monitor.Now()).first->second;
  for (;;) {
    Status status = TryPiece(offset, out, read, deadline);
    const bool corrupt = status.code() == StatusCode::kCorrupt;
    if (!corrupt && status.code() != StatusCode::kUnavailable && status.code() != StatusCode::kTimeout)
      return status;
    const std::optional<int64_t> retry_ns = deadline.NextAttempt(status.code(), deps_.monitor.Now());
    if (!retry_ns) return {corrupt ? StatusCode::kDamaged : StatusCode::kNoQuorum, status.message()};
    deps_.layout.Forget(index, index);
    if (deps_.lease.PauseUntil(*retry_ns)) return Interruption("replicas");
    if (deps_.reader.recall_waits()) return {StatusCode::kLeaseLost, status.message()};
  }
}

Status QuorumReader::TryPiece(uint64_t offset, std::span<std::byte> out, QuorumRead& read,
                              ReadDeadline& deadline) const {
  const uint64_t index = offset / deps_.shape.chunk_bytes();
  const uint64_t in_chunk = offset % deps_.shape.chunk_bytes();
  CAIRN_RETURN_IF_ERROR(deps_.lease.CheckReadable());
  CAIRN_RETURN_IF_ERROR(deps_.layout.Load(index, index));
  const ChunkPlace* place = deps_.layout.Find(index);
  if (place == nullptr) return {StatusCode::kUnavailable, "the layout changed"};
  CAIRN_ASSIGN_OR_RETURN(const ReadSource source, deps_.view.SourceAt(index));
  const auto changing = [&source] {
    return Status(StatusCode::kUnavailable,
                  "quorum read refused: this client keeps changing chunk " + ToString(source.chunk));
  };
  if (source.kind == ReadSource::kWait) return changing();
  std::memset(out.data(), 0, out.size());
  if (source.kind == ReadSource::kZeros || in_chunk >= source.length) return Status::Ok();
  out = out.first(std::min<uint64_t>(out.size(), source.length - in_chunk));

  const auto round = std::make_shared<Round>();
  round->request = {source.chunk, source.want, source.exact, in_chunk, static_cast<uint32_t>(out.size())};
  round->order = deps_.ranker.Rank(source.servers, source.chunk);
  // The other members may have caught up. They check the stamp themselves.
  for (const ServerId member : place->config.members) {
    if (std::ranges::count(round->order, member) == 0) round->order.push_back(member);
  }
  const size_t members = round->order.size();
  const size_t quorum = std::max<size_t>(2, replication::ReadQuorum(place->config));
  round->rule = {.members = members, .wanted = read.all ? members : std::min(members, quorum)};

  CAIRN_ASSIGN_OR_RETURN(ReplicaTally tally, Collect(round, out, deadline));
  // Another thread's write has reached only some replicas.
  if (tally.findings.differ() && round->stamps.size() > 1) return changing();
  tally.findings.file_offset = offset - in_chunk;
  Status status = tally.complete ? Status::Ok() : round->Failure(tally);
  Note(source, std::move(tally.findings), read);
  return status;
}

Result<ReplicaTally> QuorumReader::Collect(const RoundRef& round, std::span<std::byte> out,
                                           ReadDeadline& deadline) const {
  const uint64_t attachment = deps_.lease.attachment();
  size_t goal = round->rule.wanted;
  const auto count = [&] { return TallyReplicas(round->contents, round->rule, round->request.offset, out); };
  for (size_t counted = 0;;) {
    if (round->contents.size() >= round->rule.wanted && round->contents.size() > counted) {
      counted = round->contents.size();
      if (ReplicaTally tally = count(); tally.complete) return tally;
      goal = round->rule.members;
    }
    const int64_t now = deps_.monitor.Now();
    size_t expected = round->contents.size();
    for (const auto& [server, at_ns] : round->asked_ns) {
      const int64_t progress_ns = deps_.caller.ProgressNanos(server, at_ns);
      deadline.OnProgress(at_ns, progress_ns);
      if (now - std::max(at_ns, progress_ns) < kQuorumPatienceNanos) {
        ++expected;
      } else {
        deps_.ranker.Suspect(server);
      }
    }
    for (; expected < goal && round->asked < round->order.size(); ++expected) AskNext(round);
    // Only silent servers are left. The next attempt has a new layout.
    const bool stuck =
        expected == round->contents.size() && (!deadline.retried() || deps_.reader.recall_waits());
    if (deadline.Expired(now) || stuck || round->asked_ns.empty()) return count();
    if (deps_.monitor.shut_down()) return ShuttingDown();
    if (deps_.monitor.Wait(now + kQuorumPatienceNanos)) return Interruption("replicas");
    if (attachment != deps_.lease.attachment()) return LeaseGivenBack();
  }
}

void QuorumReader::AskNext(const RoundRef& round) const {
  const ServerId server = round->order[round->asked++];
  round->asked_ns[server] = deps_.monitor.Now();
  auto answered = [self = deps_.monitor.Pin(this), waiting = std::weak_ptr(round), server](
                      const Status& transport, std::span<const std::byte> meta,
                      const net::SharedBytes& data) {
    const RoundRef open = waiting.lock();
    if (open == nullptr) return;
    Stamp stamp;
    Result<ReplicaContent> content =
        transport.ok() ? DecodeReplicaContent(server, open->request, meta, data.bytes, &stamp) : transport;
    const FileLock lock(self->deps_.monitor);
    open->asked_ns.erase(server);
    if (content.ok()) {
      if (!content->damaged) open->stamps.insert(stamp);
      open->contents.push_back(*std::move(content));
    } else {
      open->problems.push_back({server, content.status()});
    }
    self->deps_.monitor.NotifyAll();
  };
  deps_.caller.Call(server, wire::MessageType::kRead, net::SharedBytes::Own(wire::Encode(round->request)), {},
                    kAskTimeoutMs, std::move(answered));
}

void QuorumReader::Note(const ReadSource& source, ChunkFindings found, QuorumRead& read) const {
  if (!found.differ() && found.bad_checksums.empty()) return;
  ChunkFindings& known = read.findings[source.chunk];
  known.file_offset = found.file_offset;
  known.outvoted.merge(found.outvoted);
  if (found.undecided) known.undecided = found.undecided;
  std::vector<MemberFailure> failures;
  for (const auto& [server, offset] : found.bad_checksums) {
    if (!known.bad_checksums.emplace(server, offset).second) continue;
    failures.push_back({server, {StatusCode::kCorrupt, fmt::format("a checksum fails at byte {}", offset)}});
  }
  // Reported at once, because this read may be waiting for the repair. Not if the others differ: the repair
  // would copy from any of them.
  if (failures.empty() || known.differ()) return;
  deps_.monitor.Run([this, chunk = source.chunk, epoch = source.epoch, failures = std::move(failures)] {
    (void)deps_.master.ChunkTrouble(deps_.inode, chunk, epoch, failures, /*need_replacement=*/false);
  });
}

}  // namespace cairn::client
