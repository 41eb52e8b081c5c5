#include "client/read/fetcher.h"

#include <algorithm>
#include <utility>

#include "client/layout/master_trouble.h"
#include "common/log.h"
#include "common/net/compressor.h"
#include "common/wire/read_reply.h"

namespace cairn::client {
namespace {

using replication::MemberProblem;
using wire::MessageType;

// A server that is silent for so long has not merely lost packets on a full link.
constexpr int64_t kSurelyStalledNanos = kNanosPerSecond;
constexpr int64_t kHedgePollNanos = 20 * kNanosPerMilli;
constexpr uint32_t kMaxHedges = 2;  // two silent replicas of three must not keep a reader from the third
// From this size on, a local read saves enough copying to pay for fetching the chunk's map.
constexpr uint32_t kLocalBytes = 128u << 10;
constexpr int64_t kLocalTimeoutMs = 1000;  // others are asked before that

// Whether the master names a version or a replica that the fetch does not know.
bool HasMoved(const Fetch& fetch, const ChunkPlace& place) {
  if (place.chunk != fetch.chunk) return place.chunk > fetch.chunk;
  const auto is_new = [&](ServerId server) { return std::ranges::count(fetch.servers, server) == 0; };
  return place.sealed > fetch.want ||
         (place.sealed == fetch.want && std::ranges::any_of(place.carriers, is_new));
}

}  // namespace

Fetcher::Fetcher(InodeId inode, const FileDataOptions& options, DataCounters& counters,
                 const ServerDirectory& servers, MasterPort& master, LocalReader* local,
                 ReadMonitor& read_monitor, const ServerCaller& caller, ReplicaRanker& ranker)
    : inode_(inode),
      options_(options),
      counters_(counters),
      servers_(servers),
      master_(master),
      local_(local),
      read_monitor_(read_monitor),
      caller_(caller),
      ranker_(ranker) {}

net::TransferWindow::Progress Fetcher::Progress() const {
  return [this](ServerId server, int64_t called_ns) { return caller_.ProgressNanos(server, called_ns); };
}

Fetcher::Turn Fetcher::Admit(uint64_t bytes, const std::function<bool()>& leave) const {
  Waiter& waiter = read_monitor_.waiter();
  AboutToWait(Awaited::kChunkservers);
  const auto sleep = [&waiter](CondVar& turn, Mutex& mu, int64_t timeout_ns)
                         CAIRN_REQUIRES(mu) { waiter.WaitFor(turn, mu, timeout_ns); };
  return servers_.read_window().Admit(bytes, {.clock = read_monitor_.clock(),
                                              .progress = Progress(),
                                              .cancelled = leave,
                                              .sleep = sleep,
                                              .wake = [&waiter](CondVar& turn) { waiter.NotifyAll(turn); }});
}

FetchRef Fetcher::Start(const ReadSource& source, uint64_t offset, uint32_t length) {
  auto fetch = std::make_shared<Fetch>();
  fetch->chunk = source.chunk;
  fetch->epoch = source.epoch;
  fetch->want = source.want;
  fetch->exact = source.exact;
  fetch->offset = offset;
  fetch->length = length;
  const std::vector<ServerId> order = ranker_.Rank(source.servers, fetch->chunk);
  fetch->servers = order;
  fetch->first = order.empty() ? ServerId{} : order.front();
  fetch->began_ns = read_monitor_.Now();
  const int64_t usual = ranker_.UsualNanos(order, ServerId{});
  fetch->hedge_after_ns = std::max(options_.hedge_after_ms * kNanosPerMilli, kHedgeUsualTimes * usual);
  fetch->reader.emplace(
      order, replication::ReaderOptions{.hedge_after_ns = fetch->hedge_after_ns, .max_hedges = kMaxHedges});
  Poll(fetch);
  return fetch;
}

// The master does not tell clients that it has removed a server, so silence counts too.
bool Fetcher::SeemsMoved(const Fetch& fetch, int64_t now_ns) const {
  const std::vector<MemberProblem> refusals = fetch.reader->Reportable();
  return std::ranges::all_of(fetch.servers, [&](ServerId server) {
    const auto refusal = std::ranges::find(refusals, server, &MemberProblem::server);
    if (refusal != refusals.end()) return refusal->status.code() != StatusCode::kCorrupt;
    const std::optional<ServerEntry> entry = servers_.Find(server);
    if ((entry && !entry->alive) || servers_.trust().Distrusted(server, now_ns)) return true;
    const auto asked = std::ranges::find(fetch.unanswered, server, &Fetch::Asked::server);
    return asked != fetch.unanswered.end() && SilentNanos(*asked, now_ns) >= 2 * fetch.hedge_after_ns;
  });
}

// The fetch goes on meanwhile: its servers may only be slow, and the master may be away.
void Fetcher::LookUp(const FetchRef& fetch, uint64_t index) {
  if (!fetch->exact || fetch->looked_up || std::exchange(looking_up_, true)) return;
  fetch->looked_up = true;
  read_monitor_.Run([this, fetch, index] {
    const Result<std::vector<ChunkPlace>> places = master_.Layout(inode_, index, 1);
    const ReadLock lock(read_monitor_);
    looking_up_ = false;
    fetch->moved = places.ok() && !places->empty() && HasMoved(*fetch, places->front());
    read_monitor_.NotifyAll();
  });
}

int64_t Fetcher::SilentNanos(const Fetch::Asked& asked, int64_t now_ns) const {
  return now_ns - std::max(asked.at_ns, caller_.ProgressNanos(asked.server, asked.at_ns));
}

Status Fetcher::Wait(const FetchRef& fetch, uint64_t index, ReadDeadline& deadline) {
  for (;;) {
    const int64_t now = read_monitor_.Now();
    for (const auto& [server, at_ns] : fetch->unanswered)
      deadline.OnProgress(at_ns, caller_.ProgressNanos(server, at_ns));
    const bool expired = deadline.Expired(now);
    if (fetch->finished) break;
    if (read_monitor_.shut_down()) return ShuttingDown();
    if (!deadline.retried() && SeemsMoved(*fetch, now)) {
      if (fetch->moved || !fetch->reader->Reportable().empty()) {
        for (const Fetch::Asked& asked : fetch->unanswered) servers_.trust().Disappointed(asked.server, now);
        return {StatusCode::kUnavailable,
                "chunk " + ToString(fetch->chunk) + " is on none of its servers that answer"};
      }
      LookUp(fetch, index);
    }
    if (expired) {
      std::vector<MemberProblem> problems = fetch->reader->problems();
      for (const Fetch::Asked& asked : fetch->unanswered)
        problems.push_back({asked.server, Status(StatusCode::kTimeout, "no answer")});
      return Status(StatusCode::kTimeout, "read refused: no replica of chunk " + ToString(fetch->chunk) +
                                              " answered within " + std::to_string(options_.read_timeout_ms) +
                                              " ms (" + replication::DescribeProblems(problems) + ")");
    }
    Poll(fetch);  // hedges, when it takes unusually long
    const int64_t poll =
        fetch->reader->NextPollNanos().value_or(now + std::min(fetch->hedge_after_ns, kNanosPerSecond));
    if (read_monitor_.Wait(poll > now ? poll : now + kHedgePollNanos)) {
      return Status(StatusCode::kInterrupted, "interrupted while reading");
    }
  }
  if (fetch->status.ok()) deadline.OnDelivered(read_monitor_.Now());
  const auto refused = [](const MemberProblem& problem) {
    return ReadDeadline::IsRefusal(problem.status.code());
  };
  if (!fetch->status.ok() && !fetch->servers.empty() &&
      std::ranges::all_of(fetch->reader->problems(), refused))
    deadline.OnRefused();
  return fetch->status;
}

LocalReader::Outcome Fetcher::ReadLocally(const ServerEntry& server, const wire::ReadRequest& request,
                                          int64_t timeout_ms, LocalReader::Data* data) {
  if (local_ == nullptr || !local_->MayServe(server)) return LocalReader::Outcome::kElsewhere;
  const LocalReader::Outcome outcome =
      local_->Read(server, request.chunk, request.want, request.offset, request.length, timeout_ms, data);
  if (outcome == LocalReader::Outcome::kRead) {
    ++counters_.local_reads;
    counters_.local_read_bytes += request.length;
  }
  return outcome;
}

// A server that has stopped is always replaced. One that is only late may share a full link with the others,
// so that hedge needs budget.
bool Fetcher::MayHedge(const Fetch& fetch, int64_t now_ns) const {
  const std::optional<int64_t> due_ns = fetch.reader->NextPollNanos();
  if (!due_ns || now_ns < *due_ns) return false;
  if (servers_.hedges().TrySpend(fetch.length)) return true;
  return std::ranges::all_of(fetch.unanswered, [&](const Fetch::Asked& asked) {
    const int64_t silent_ns = SilentNanos(asked, now_ns);
    if (silent_ns >= kSurelyStalledNanos) return true;
    return silent_ns >= fetch.hedge_after_ns && (servers_.trust().Distrusted(asked.server, now_ns) ||
                                                 servers_.read_window().Idle(now_ns, Progress()));
  });
}

void Fetcher::Poll(const FetchRef& fetch) {
  const int64_t now = read_monitor_.Now();
  if (!fetch->unanswered.empty() && !MayHedge(*fetch, now)) return;
  for (ServerId server : fetch->reader->Poll(now)) {
    if (!fetch->unanswered.empty()) ++counters_.hedged_reads;
    Ask(fetch, server);
  }
}

void Fetcher::Ask(const FetchRef& fetch, ServerId server) {
  fetch->unanswered.push_back({server, read_monitor_.Now()});
  if (fetch->exact && fetch->length >= kLocalBytes && local_ != nullptr) {
    std::optional<ServerEntry> entry = servers_.Find(server);
    if (entry && !read_monitor_.shut_down() && local_->MayServe(*entry) && local_->BeginFetch()) {
      read_monitor_.Run([this, fetch, entry = *std::move(entry)] { FetchLocally(fetch, entry); });
      return;
    }
  }
  AskRemotely(fetch, server);
}

// On a thread that may wait for the disk.
void Fetcher::FetchLocally(const FetchRef& fetch, const ServerEntry& server) {
  const wire::ReadRequest request{
      .chunk = fetch->chunk, .want = fetch->want, .offset = fetch->offset, .length = fetch->length};
  LocalReader::Data data;
  const LocalReader::Outcome outcome = ReadLocally(server, request, kLocalTimeoutMs, &data);
  local_->EndFetch();
  const ReadLock lock(read_monitor_);
  if (outcome == LocalReader::Outcome::kElsewhere) {
    if (!read_monitor_.shut_down() && !fetch->finished) AskRemotely(fetch, server.server);
    return;
  }
  const Status status = outcome == LocalReader::Outcome::kRead
                            ? Status::Ok()
                            : Status(StatusCode::kTimeout,
                                     "the disk of " + ToString(server.server) + " did not answer in time");
  FinishAsk(fetch, server.server, status, status, data.buffer.Share(), data.offset);
}

void Fetcher::AskRemotely(const FetchRef& fetch, ServerId server) {
  const wire::ReadRequest request{.chunk = fetch->chunk,
                                  .want = fetch->want,
                                  .exact = fetch->exact,
                                  .offset = fetch->offset,
                                  .length = fetch->length};
  const net::TransferWindow::Slot slot =
      fetch->length > kSmallFetchBytes
          ? servers_.read_window().Begin(server, fetch->length, read_monitor_.Now())
          : nullptr;
  caller_.Call(server, MessageType::kRead, net::SharedBytes::Own(wire::Encode(request)), {}, kAskTimeoutMs,
               [self = read_monitor_.Pin(this), fetch, server, slot](
                   const Status& transport, std::span<const std::byte> meta, net::SharedBytes data) {
                 if (slot && !data.empty()) slot->Delivered(self->read_monitor_.Now(), net::RatedBytes(data));
                 self->OnFetchReply(fetch, server, transport, meta, std::move(data));
               });
}

void Fetcher::OnFetchReply(const FetchRef& fetch, ServerId server, const Status& transport,
                           std::span<const std::byte> meta, net::SharedBytes data) {
  Status status = transport;
  uint64_t data_offset = 0;
  if (status.ok()) {
    Result<wire::ReadReply> reply = wire::DecodeReadReply(meta);
    status = reply.status();
    if (reply.ok()) {
      status = wire::CheckReadReply(fetch->chunk, fetch->offset, fetch->length, *reply, data.bytes);
      data_offset = reply->offset;
      if (status.code() == StatusCode::kCorrupt && reply->status.ok()) ++counters_.corrupt_replies;
    }
  }
  const ReadLock lock(read_monitor_);
  FinishAsk(fetch, server, transport, status, std::move(data), data_offset);
}

void Fetcher::FinishAsk(const FetchRef& fetch, ServerId server, const Status& transport, const Status& status,
                        net::SharedBytes data, uint64_t data_offset) {
  std::erase_if(fetch->unanswered, [server](const Fetch::Asked& asked) { return asked.server == server; });
  if (read_monitor_.shut_down() || fetch->finished) return;
  if (status.ok()) {
    fetch->data = std::move(data);
    fetch->data_offset = data_offset;
    fetch->reader->OnSuccess(server);
    servers_.hedges().OnRead(fetch->length);
    if (server != fetch->first && !fetch->first_answered) {
      servers_.trust().Disappointed(fetch->first, read_monitor_.Now());
    } else if (server == fetch->first && fetch->length <= kSmallFetchBytes) {
      ranker_.NoteAnswer(server, fetch->servers, read_monitor_.Now() - fetch->began_ns);
    }
  } else {
    ++counters_.read_failovers;
    ranker_.Suspect(server);
    if (!transport.ok()) servers_.trust().Disappointed(server, read_monitor_.Now());
    if (server == fetch->first) fetch->first_answered = true;
    fetch->reader->OnFailure(server, status);
  }
  Settle(fetch);
}

void Fetcher::Settle(const FetchRef& fetch) {
  if (fetch->reader->done()) {
    fetch->finished = true;
  } else if (fetch->reader->failed()) {
    fetch->finished = true;
    fetch->status =
        fetch->reader->Failure("chunk " + ToString(fetch->chunk) + " at version " + ToString(fetch->want));
  } else {
    Poll(fetch);
    if (SeemsMoved(*fetch, read_monitor_.Now())) read_monitor_.NotifyAll();
    return;
  }
  const std::vector<MemberProblem> problems = fetch->reader->Reportable();
  if (!problems.empty()) {
    const std::string text =
        fmt::format("inode {}: chunk {} at {} has moved, or needs repair, on {}", ToString(inode_),
                    ToString(fetch->chunk), ToString(fetch->want), replication::DescribeProblems(problems));
    // Each read of a damaged chunk names other blocks.
    const std::string subject = ToString(fetch->chunk) + " " + ToString(fetch->want);
    if (std::exchange(last_warning_, subject) != subject) CAIRN_LOG(Warning, "{}", text);
    read_monitor_.Run([this, chunk = fetch->chunk, epoch = fetch->epoch, failures = ToFailures(problems)] {
      // Only a report: the master also finds out by itself, later.
      (void)master_.ChunkTrouble(inode_, chunk, epoch, failures, /*need_replacement=*/false);
    });
  }
  read_monitor_.NotifyAll();
}

}  // namespace cairn::client
