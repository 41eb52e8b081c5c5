// FileCore: one verified read of a range of a chunk, from whichever carrier delivers it.
#include <algorithm>
#include <string>
#include <utility>

#include "client/data/file_core.h"
#include "common/wire/read_reply.h"
#include "common/log.h"

namespace cairn::client {
namespace {

using replication::MemberProblem;
using replication::ReadCandidate;
using wire::MessageType;

// Asking a second carrier costs a whole transfer: only for answers far outside of what is usual.
constexpr int64_t kHedgeUsualTimes = 8;
constexpr int64_t kLateAtLeastNanos = 20 * kNanosPerMilli;
constexpr uint32_t kSmallBytes = 64u << 10;
constexpr uint32_t kMaxHedges = 2;  // two silent replicas of three must not keep a reader from the third
constexpr int64_t kSuspectNanos = 5 * kNanosPerSecond;
// From here on the copies that a read from files saves are worth a map of the chunk.
constexpr uint32_t kLocalBytes = 128u << 10;
constexpr int64_t kLocalTimeoutMs = 1000;  // others are asked before that

}  // namespace

std::vector<ServerId> FileCore::RankLocked(const std::vector<ServerId>& servers, ChunkId chunk) const {
  std::vector<ReadCandidate> candidates;
  candidates.reserve(servers.size());
  const int64_t now = Now();
  for (ServerId server : servers) {
    ReadCandidate candidate = context_.servers->AsCandidate(server, context_.options.host_id, context_.options.zone, now);
    const auto suspect = suspect_until_ns_.find(server);
    candidate.suspect |= suspect != suspect_until_ns_.end() && now < suspect->second;
    candidates.push_back(candidate);
  }
  return replication::RankReplicas(std::move(candidates), chunk.value() ^ inode_.value());
}

// Others are asked first for a while.
void FileCore::SuspectLocked(ServerId server) { suspect_until_ns_[server] = Now() + kSuspectNanos; }

FileCore::FetchRef FileCore::StartFetchLocked(const ChunkState& chunk, const Source& source, uint64_t offset,
                                              uint32_t length) {
  auto fetch = std::make_shared<Fetch>();
  fetch->chunk = chunk.place.chunk;
  fetch->epoch = chunk.place.config.epoch;
  fetch->want = source.want;
  fetch->exact = source.exact;
  fetch->offset = offset;
  fetch->length = length;
  const std::vector<ServerId> order = RankLocked(source.servers, fetch->chunk);
  fetch->servers = order;
  fetch->first = order.empty() ? ServerId{} : order.front();
  fetch->began_ns = Now();
  const int64_t usual = UsualNanos(order, ServerId{});
  fetch->reader.emplace(order, replication::ReaderOptions{
                                   .hedge_after_ns = std::max(context_.options.hedge_after_ms * kNanosPerMilli, kHedgeUsualTimes * usual),
                                   .max_hedges = kMaxHedges});
  PollFetchLocked(fetch);
  return fetch;
}

void FileCore::PollFetchLocked(const FetchRef& fetch) {
  for (ServerId server : fetch->reader->Poll(Now())) {
    if (fetch->asked > fetch->answered) ++context_.counters->hedged_reads;
    AskLocked(fetch, server);
  }
}

// Of these servers, the shortest time of late in which one answers; 0: not known.
int64_t FileCore::UsualNanos(const std::vector<ServerId>& servers, ServerId without) const {
  int64_t usual = 0;
  for (ServerId server : servers) {
    if (server == without) continue;
    const int64_t rtt = context_.transport->Outstanding(server).smoothed_rtt_ns;
    if (rtt != 0 && (usual == 0 || rtt < usual)) usual = rtt;
  }
  return usual;
}

// How a small read went. Large ones take as long as what else is on its way.
void FileCore::NoteAnswer(ServerId server, const std::vector<ServerId>& servers, int64_t took_ns) {
  ServerTrust& trust = context_.servers->trust();
  if (took_ns < kLateAtLeastNanos) return trust.Answered(server, Now());
  const int64_t usual = UsualNanos(servers, server);
  if (took_ns > kHedgeUsualTimes * usual) trust.AnsweredLate(server, Now());
}

void FileCore::AskLocked(const FetchRef& fetch, ServerId server) {
  ++fetch->asked;
  if (fetch->exact && fetch->length >= kLocalBytes && context_.local != nullptr) {
    std::optional<ServerEntry> entry = context_.servers->Find(server);
    if (entry && !shut_down_ && context_.local->MayServe(*entry) && context_.local->BeginFetch()) {
      RunLocked([self = shared_from_this(), fetch, entry = *std::move(entry)] { self->FetchLocally(fetch, entry); });
      return;
    }
  }
  AskRemotelyLocked(fetch, server);
}

LocalReader::Outcome FileCore::ReadLocally(const ServerEntry& server, const wire::ReadRequest& request, int64_t timeout_ms,
                                           LocalReader::Data* data) {
  if (context_.local == nullptr || !context_.local->MayServe(server)) return LocalReader::Outcome::kElsewhere;
  const LocalReader::Outcome outcome =
      context_.local->Read(server, request.chunk, request.want, request.offset, request.length, timeout_ms, data);
  if (outcome == LocalReader::Outcome::kRead) {
    ++context_.counters->local_reads;
    context_.counters->local_read_bytes += request.length;
  }
  return outcome;
}

// On a thread that may wait for the disk.
void FileCore::FetchLocally(const FetchRef& fetch, const ServerEntry& server) {
  const wire::ReadRequest request{.chunk = fetch->chunk, .want = fetch->want, .offset = fetch->offset, .length = fetch->length};
  LocalReader::Data data;
  const LocalReader::Outcome outcome = ReadLocally(server, request, kLocalTimeoutMs, &data);
  context_.local->EndFetch();
  std::lock_guard lock(mu_);
  if (outcome == LocalReader::Outcome::kElsewhere) {
    if (!shut_down_ && !fetch->finished) AskRemotelyLocked(fetch, server.server);
    return;
  }
  const Status status = outcome == LocalReader::Outcome::kRead
                            ? Status::Ok()
                            : Status(StatusCode::kTimeout, "the disk of " + ToString(server.server) + " did not answer in time");
  FinishAskLocked(fetch, server.server, status, status, data.buffer.Share(), data.offset);
}

void FileCore::AskRemotelyLocked(const FetchRef& fetch, ServerId server) {
  const wire::ReadRequest request{.chunk = fetch->chunk,
                                  .want = fetch->want,
                                  .exact = fetch->exact,
                                  .offset = fetch->offset,
                                  .length = fetch->length};
  CallLocked(server, MessageType::kRead, net::SharedBytes::Own(wire::Encode(request)), {}, kAskTimeoutMs,
             [self = shared_from_this(), fetch, server](
                 const Status& transport, std::span<const std::byte> meta, net::SharedBytes data) {
               self->OnFetchReply(fetch, server, transport, meta, std::move(data));
             });
}

void FileCore::OnFetchReply(const FetchRef& fetch, ServerId server, const Status& transport,
                            std::span<const std::byte> meta, net::SharedBytes data) {
  Status status = transport;
  uint64_t data_offset = 0;
  if (status.ok()) {
    Result<wire::ReadReply> reply = wire::DecodeReadReply(meta);
    status = reply.status();
    if (reply.ok()) {
      status = wire::CheckReadReply(fetch->chunk, fetch->offset, fetch->length, *reply, data.bytes);
      data_offset = reply->offset;
      if (status.code() == StatusCode::kCorrupt && reply->status.ok()) ++context_.counters->corrupt_replies;
    }
  }
  std::lock_guard lock(mu_);
  FinishAskLocked(fetch, server, transport, status, std::move(data), data_offset);
}

void FileCore::FinishAskLocked(const FetchRef& fetch, ServerId server, const Status& transport, const Status& status,
                               net::SharedBytes data, uint64_t data_offset) {
  ++fetch->answered;
  if (shut_down_ || fetch->finished) return;
  if (status.ok()) {
    fetch->data = std::move(data);
    fetch->data_offset = data_offset;
    fetch->reader->OnSuccess(server);
    if (server != fetch->first && !fetch->first_answered) {
      context_.servers->trust().Disappointed(fetch->first, Now());
    } else if (server == fetch->first && fetch->length <= kSmallBytes) {
      NoteAnswer(server, fetch->servers, Now() - fetch->began_ns);
    }
  } else {
    ++context_.counters->read_failovers;
    SuspectLocked(server);
    if (!transport.ok()) context_.servers->trust().Disappointed(server, Now());
    if (server == fetch->first) fetch->first_answered = true;
    fetch->reader->OnFailure(server, status);
  }
  SettleFetchLocked(fetch);
}

void FileCore::SettleFetchLocked(const FetchRef& fetch) {
  if (fetch->reader->done()) {
    fetch->finished = true;
  } else if (fetch->reader->failed()) {
    fetch->finished = true;
    fetch->status =
        fetch->reader->Failure("chunk " + ToString(fetch->chunk) + " at " + ToString(fetch->want));
  } else {
    PollFetchLocked(fetch);
    return;
  }
  const std::vector<MemberProblem> problems = fetch->reader->Reportable();
  if (!problems.empty()) {
    std::string text = fmt::format("inode {}: chunk {} at {} is not as it should be on {}", ToString(inode_),
                                   ToString(fetch->chunk), ToString(fetch->want), replication::DescribeProblems(problems));
    if (text != last_warning_) CAIRN_LOG(Warning, "{}", text);
    last_warning_ = std::move(text);
    ReportReplicasLocked(fetch->chunk, fetch->epoch, problems);
  }
  context_.waiter->NotifyAll(changed_);
}

Status FileCore::WaitFetchLocked(Lock& lock, const FetchRef& fetch, int64_t deadline_ns) {
  while (!fetch->finished) {
    if (shut_down_) return Status(StatusCode::kCancelled, "the client is shutting down");
    const int64_t now = Now();
    if (now >= deadline_ns) {
      return Status(StatusCode::kTimeout, "read refused: no replica of chunk " + ToString(fetch->chunk) +
                                              " answered within " +
                                              std::to_string(context_.options.read_timeout_ms) + " ms (" +
                                              replication::DescribeProblems(fetch->reader->problems()) + ")");
    }
    PollFetchLocked(fetch);  // hedges, when it takes unusually long
    const int64_t poll = fetch->reader->NextPollNanos().value_or(deadline_ns);
    if (WaitLocked(lock, std::min(deadline_ns, poll))) {
      return Status(StatusCode::kInterrupted, "interrupted while reading");
    }
  }
  return fetch->status;
}

}  // namespace cairn::client
