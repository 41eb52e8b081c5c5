#include "client/session/session.h"

#include <algorithm>
#include <utility>

#include "client/interrupt.h"
#include "client/session/convert.h"
#include "client/session/wait_limit.h"
#include "common/log.h"
#include "common/requests/request_traits.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

std::string OpName(const proto::Request& request) {
  const auto* field = proto::Request::descriptor()->FindFieldByNumber(request.op_case());
  return field == nullptr ? "unknown" : field->name();
}

constexpr auto kPoll = milliseconds(50);  // how soon an interruption is noticed

constexpr auto kRepeatPause = milliseconds(300);

bool MayRepeat(const proto::Request& request) { return !TraitsOf(request).Has(RequestTraits::kPipelined); }

bool NeededToReturnLease(const proto::Request& request) { return TraitsOf(request).Has(RequestTraits::kReturnsLease); }

bool LeaseCouldSpare(const proto::Request& request) { return TraitsOf(request).Has(RequestTraits::kSparedByLease); }

bool ChangesInode(const proto::Request& request) {
  const RequestTraits traits = TraitsOf(request);
  return traits.session_loss == RequestTraits::SessionLoss::kInDoubt && !traits.targets.empty();
}

Status PauseForChunkservers(steady_clock::time_point until) {
  while (steady_clock::now() < until) {
    AboutToWait(Awaited::kChunkservers);
    std::this_thread::sleep_until(std::min(until, steady_clock::now() + kPoll));
    if (ThreadInterrupted()) return {StatusCode::kInterrupted, "interrupted while waiting for chunkservers"};
  }
  return Status::Ok();
}

}  // namespace

Session::Session(SessionOptions options, MasterConnector* connector, SessionObserver* observer,
                 const Clock* clock)
    : options_(std::move(options)),
      connector_(connector),
      observer_(observer),
      clock_(clock),
      finder_({.addresses = options_.masters,
               .backoff_min_ms = options_.backoff_min_ms,
               .backoff_max_ms = options_.backoff_max_ms,
               .prober = connector->prober(),
               .check_ms = options_.standby_check_ms,
               .further_addresses = connector->further_addresses()}),
      term_(options_.rules) {}

Session::~Session() { Stop(false); }

Status Session::Start() {
  if (options_.masters.empty()) return Status(StatusCode::kInvalidArgument, "no master address was given");
  const bool inherited = session_ != 0;
  reader_ = std::thread([this] { ReaderMain(); });
  keeper_ = std::thread([this] { KeeperMain(); });
  if (inherited) return Status::Ok();
  const auto deadline = steady_clock::now() + milliseconds(options_.connect_timeout_ms);
  std::unique_lock lock(mu_);
  while (!ready_ && !final_error_ && steady_clock::now() < deadline) {
    changed_.wait_until(lock, std::min(deadline, steady_clock::now() + kPoll));
    if (ThreadInterrupted()) return Status(StatusCode::kInterrupted, "interrupted while connecting");
  }
  if (ready_) return Status::Ok();
  if (!last_error_.ok()) return last_error_;
  return Status(StatusCode::kUnavailable, "master " + options_.masters.front() + ": no answer after " +
                                              std::to_string(options_.connect_timeout_ms) + " ms");
}

void Session::EnqueueGoodbye() {
  auto message = std::make_shared<proto::ClientMessage>();
  message->mutable_goodbye();
  meter_.Report(message.get());
  queue_.push_back({std::move(message), nullptr});
}

bool Session::RepeatsGoodbye() const { return several_masters_ && options_.rules.Hold(ServiceRule::kGoodbyeIsConfirmed); }

void Session::SayGoodbye(std::unique_lock<std::mutex>& lock) {
  constexpr auto kAnswer = milliseconds(500);
  constexpr auto kFailover = milliseconds(8'000);
  leaving_ = true;
  if (ready_) {
    EnqueueGoodbye();
    Drain(lock);
    // Another thread may be writing, and takes the goodbye along. Without it the leases would stay for a term.
    changed_.wait_for(lock, kAnswer, [&] { return !writing_; });
    changed_.wait_for(lock, kAnswer, [&] { return !ready_; });
  }
  // A new leader that hears no goodbye keeps everybody waiting for a whole term.
  const SteadyTime deadline = steady_clock::now() + kFailover;
  while (RepeatsGoodbye() && !stopping_ && refused_.ok() && !TermIsOver() && steady_clock::now() < deadline && !ThreadInterrupted())
    changed_.wait_for(lock, kPoll);
}

bool Session::StopIfLeaving() {
  std::lock_guard lock(mu_);
  stopping_ |= leaving_;
  changed_.notify_all();
  return leaving_;
}

void Session::Stop(bool goodbye) {
  std::unique_lock lock(mu_);
  if (goodbye && !stopping_) SayGoodbye(lock);
  stopping_ = true;
  finder_.Stop();
  if (stream_) stream_->Cancel();
  for (auto& [number, call] : pending_) {
    if (call->done || call->applying) continue;
    call->failure = Status(StatusCode::kCancelled, "the client is shutting down");
    call->done = true;
    call->done_cv.notify_all();
  }
  changed_.notify_all();
  keeper_wake_.notify_all();
  lock.unlock();
  if (reader_.joinable()) reader_.join();
  if (keeper_.joinable()) keeper_.join();
}

Result<proto::Reply> Session::Call(proto::Request request, const CallOptions& options) {
  const bool own_limit = options_.quorum_timeout_ms > 0;
  const int64_t limit_ms = TimeLeftMs(own_limit ? options_.quorum_timeout_ms : write_timeout_ms());
  const SteadyTime began = steady_clock::now();
  const SteadyTime deadline = began + milliseconds(limit_ms);
  for (int64_t left_ms = limit_ms;;) {
    if (left_ms < write_timeout_ms()) request.set_wait_ms(static_cast<uint32_t>(left_ms));
    CAIRN_ASSIGN_OR_RETURN(const Ticket ticket, Begin(std::move(request), options));
    Result<proto::Reply> reply = Wait(ticket);
    if (reply.code() != StatusCode::kNoQuorum) return reply;
    request = ticket.call_->message->request();
    if (own_limit && MayRepeat(request)) {
      if (left_ms == limit_ms && steady_clock::now() < deadline)
        CAIRN_LOG(Warning, "{} waits for chunkservers: {}", OpName(request), reply.status().message());
      CAIRN_RETURN_IF_ERROR(PauseForChunkservers(std::min(deadline, steady_clock::now() + kRepeatPause)));
      left_ms = std::chrono::floor<milliseconds>(deadline - steady_clock::now()).count();
      if (left_ms > 0) continue;
    }
    ChargeFailedWait(std::chrono::floor<milliseconds>(steady_clock::now() - began).count());
    return reply;
  }
}

Result<proto::Reply> Session::Wait(const Ticket& ticket) {
  AboutToWait(Awaited::kMaster);
  std::unique_lock lock(mu_);
  Result<proto::Reply> reply = Await(lock, ticket.call_, ticket.deadline_);
  if (ticket.call_->abandoned && reply.code() != StatusCode::kInterrupted) ChargeFailedWait(ticket.timeout_ms_);
  return reply;
}

Result<Session::Ticket> Session::Begin(proto::Request request, const CallOptions& options) {
  const int64_t timeout_ms = TimeLeftMs(options.timeout_ms > 0 ? options.timeout_ms : options_.request_timeout_ms);
  auto call = std::make_shared<Pending>();
  call->on_reply = options.on_reply;
  call->raw = options.raw;
  call->message = std::make_shared<proto::ClientMessage>();
  call->message->mutable_request()->Swap(&request);

  std::unique_lock lock(mu_);
  while (paused_ && !stopping_ && !NeededToReturnLease(call->message->request())) {
    if (ThreadInterrupted()) return Status(StatusCode::kInterrupted, "interrupted");
    AboutToWait(Awaited::kMaster);
    changed_.wait_for(lock, kPoll);
  }
  const SteadyTime deadline = steady_clock::now() + milliseconds(timeout_ms);
  while (pending_.size() >= options_.max_outstanding && !stopping_) {
    if (ThreadInterrupted()) return Status(StatusCode::kInterrupted, "interrupted");
    if (steady_clock::now() >= deadline) {
      ChargeFailedWait(timeout_ms);
      return Status(StatusCode::kResourceExhausted,
                    std::to_string(options_.max_outstanding) + " requests to the master are unanswered");
    }
    AboutToWait(Awaited::kMaster);
    changed_.wait_for(lock, kPoll);
  }
  if (stopping_) return Status(StatusCode::kCancelled, "the client is shutting down");
  requests_.fetch_add(1, std::memory_order_relaxed);
  const uint64_t number = next_number_++;
  // Nothing below the oldest unanswered request can be asked for again.
  const uint64_t acked = pending_.empty() ? number - 1 : pending_.begin()->first - 1;
  call->message->mutable_request()->set_number(number);
  call->message->mutable_request()->set_acked_through(acked);
  pending_.emplace(number, call);
  // The master logs the same numbers when it answers (master/requests/request_op.cc).
  CAIRN_LOG(Debug, "session={} request={} op={}", session_, number, OpName(call->message->request()));
  Ticket ticket;
  ticket.call_ = call;
  if (ready_) {
    if (BriefTermIsDue()) EnqueueRenew(steady_clock::now());  // so that the reply's leases can be used
    queue_.push_back({call->message, call});
    Drain(lock);
  }
  ticket.deadline_ = deadline;
  ticket.timeout_ms_ = timeout_ms;
  return ticket;
}

void Session::Post(proto::Request request, bool elsewhere) {
  auto call = std::make_shared<Pending>();
  call->abandoned = true;
  call->message = std::make_shared<proto::ClientMessage>();
  call->message->mutable_request()->Swap(&request);
  std::unique_lock lock(mu_);
  if (stopping_) return;
  if (!call->message->request().has_accessed()) requests_.fetch_add(1, std::memory_order_relaxed);
  const uint64_t number = next_number_++;
  call->message->mutable_request()->set_number(number);
  call->message->mutable_request()->set_acked_through(pending_.empty() ? number - 1
                                                                       : pending_.begin()->first - 1);
  pending_.emplace(number, call);
  if (!ready_) return;
  queue_.push_back({call->message, call});
  if (elsewhere) {
    keeper_wake_.notify_all();
  } else {
    Drain(lock);
  }
}

bool Session::OutlastsInterruption(const Pending& call) const {
  return call.written && ChangesInode(call.message->request()) && !TermIsOver() && observer_->MayHoldLocks();
}

Result<proto::Reply> Session::Await(std::unique_lock<std::mutex>& lock, const std::shared_ptr<Pending>& call,
                                    SteadyTime deadline) {
  WaitLimit limit(deadline);
  while (!call->done) {
    const auto now = steady_clock::now();
    call->done_cv.wait_until(lock, now < deadline ? std::min(deadline, now + kPoll) : now + kPoll);
    if (call->done || call->applying) continue;
    const bool interrupted = ThreadInterrupted() && !OutlastsInterruption(*call);
    CancelBlockedWrite();
    if (LeaseCouldSpare(call->message->request()) && OnlyBriefTermIsOver()) limit.Skip();
    limit.NoteProgress(recall_advanced_);
    if (!interrupted && refused_.ok() && !limit.Expired()) continue;
    call->abandoned = true;
    if (!call->written) {
      const uint64_t number = call->message->request().number();
      pending_.erase(number);
      std::erase_if(queue_, [&](const Outgoing& out) { return out.call == call; });
      changed_.notify_all();
    }
    if (interrupted) return Status(StatusCode::kInterrupted, "interrupted while waiting for the master");
    if (!refused_.ok()) return refused_;
    if (call->written) return Status(StatusCode::kTimeout, "the master did not answer in time" + OutageSuffixLocked());
    return last_error_.ok() ? Status(StatusCode::kUnavailable, "the master cannot be reached") : last_error_;
  }
  if (!call->failure.ok()) return call->failure;
  if (call->reply.status().code() != 0 && !call->raw) return FromProto(call->reply.status());
  return std::move(call->reply);
}

void Session::CancelBlockedWrite() {
  if (ready_ && writing_ && steady_clock::now() - write_began_ > milliseconds(lease_ms_)) stream_->Cancel();
}

uint64_t Session::SendRecallReply(proto::RecallReply reply) {
  auto message = std::make_shared<proto::ClientMessage>();
  message->mutable_recall_reply()->Swap(&reply);
  std::unique_lock lock(mu_);
  const uint64_t renewal = term_.last_sent();
  if (stopping_) return renewal;
  if (message->recall_reply().done()) answers_.Sent(message, next_number_, renewal);
  if (!ready_) return renewal;
  queue_.push_back({std::move(message), nullptr});
  Drain(lock);
  return renewal;
}

void Session::Drain(std::unique_lock<std::mutex>& lock) {
  if (writing_) return;  // that thread takes what was just queued along
  writing_ = true;
  while (ready_ && !queue_.empty()) {
    Outgoing out = std::move(queue_.front());
    queue_.pop_front();
    if (out.call) {
      if (out.call->done) continue;
      out.call->written = true;
    }
    const std::shared_ptr<MasterStream> stream = stream_;
    write_began_ = steady_clock::now();
    lock.unlock();
    const bool written = stream->Write(*out.message);
    if (!written) stream->Cancel();
    lock.lock();
    // The reader notices the break and queues everything again; waiting for it here keeps this loop from
    // spinning.
    if (!written && stream == stream_) ready_ = false;
  }
  writing_ = false;
  changed_.notify_all();
}

int64_t Session::ValidUntilNanos() const {
  if (!options_.brief_leases) return term_.valid_until_ns();
  leases_used_.store(true, std::memory_order_relaxed);
  return std::min(term_.valid_until_ns(), term_.brief_until_ns());
}

bool Session::ConfirmLeases() { return LeasesValid() || (options_.brief_leases && !Away() && WaitLeasesValid(2'000).ok()); }

bool Session::BriefTermIsDue() const {
  return options_.brief_leases && !term_.waiting() &&
         term_.brief_until_ns() - clock_->NowNanos() < term_.brief_ms() * kNanosPerMilli / 2;
}

Status Session::WaitLeasesValid(int64_t timeout_ms) {
  WaitLimit limit(steady_clock::now() + milliseconds(timeout_ms));
  std::unique_lock lock(mu_);
  while (!LeasesValid()) {
    CAIRN_RETURN_IF_ERROR(refused_);
    if (stopping_) return Status(StatusCode::kCancelled, "the client is shutting down");
    if (ThreadInterrupted())
      return Status(StatusCode::kInterrupted, "interrupted while waiting for the master");
    CancelBlockedWrite();
    if (OnlyBriefTermIsOver()) {
      limit.Skip();
    } else if (limit.Expired()) {
      ChargeFailedWait(timeout_ms);
      return last_error_.ok() ? Status(StatusCode::kUnavailable, "the master does not answer renewals")
                              : last_error_;
    }
    renew_now_ = true;
    keeper_wake_.notify_all();
    AboutToWait(Awaited::kMaster);
    changed_.wait_for(lock, kPoll);
  }
  return Status::Ok();
}

void Session::SetPaused(bool paused) {
  std::lock_guard lock(mu_);
  paused_ = paused;
  changed_.notify_all();
}

bool Session::AllAnswered() const {
  std::lock_guard lock(mu_);
  return pending_.empty();
}

std::string Session::cluster_id() const {
  std::lock_guard lock(mu_);
  return cluster_id_;
}

std::string Session::State() const {
  std::lock_guard lock(mu_);
  if (ready_) return "connected";
  if (!last_error_.ok()) return "reconnecting: " + last_error_.message();
  return "connecting";
}

std::string Session::leader() const {
  std::lock_guard lock(mu_);
  return ready_ ? address_ : "";
}

std::string Session::OutageSuffix() const {
  std::lock_guard lock(mu_);
  return OutageSuffixLocked();
}

std::string Session::OutageSuffixLocked() const { return ready_ || last_error_.ok() ? "" : "; " + last_error_.message(); }

void Session::BreakStream() {
  std::lock_guard lock(mu_);
  if (stream_) stream_->Cancel();
}

}  // namespace cairn::client
