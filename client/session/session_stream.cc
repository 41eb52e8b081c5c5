// The life of a session's streams: connecting, hello, reading, renewing. The requests are in session.cc.
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "client/session/convert.h"
#include "client/session/session.h"
#include "common/features.h"
#include "common/log.h"
#include "common/requests/request_traits.h"
#include "common/wire/frame.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr size_t kMaxKeptBytes = 16 << 20;
// With several masters, the answers to renewals also show an idle client that its leader is alive.
constexpr int64_t kWatchfulRenewalMs = 500;
// One refusal may only mean that the mode just changed, or that the certificate is due for renewal.
constexpr int kRefusalsBeforeFailing = 3;

}  // namespace

void Session::ReaderMain() {
  using Outcome = discovery::LeaderFinder::Outcome;
  while (true) {
    const Result<std::string> address = finder_.Next();
    const Status status = address.ok() ? RunStream(*address) : address.status();
    if (address.ok()) finder_.Ended(status.ok() ? Outcome::kServed : Outcome::kFailed);
    std::lock_guard lock(mu_);
    if (stopping_) return;
    if (status.ok()) continue;
    const bool first_contact = session_ == 0 && incarnation_ == 0;
    if (status.code() == StatusCode::kWrongCluster || status.code() == StatusCode::kVersionMismatch) {
      final_error_ = first_contact;
    }
    if (status.code() == StatusCode::kAccessDenied && ++refusals_ >= kRefusalsBeforeFailing) {
      if (refused_.ok() && !first_contact) CAIRN_LOG(Error, "all operations fail: {}", status.message());
      refused_ = status;
      final_error_ = first_contact;
    }
    last_error_ = status;
    changed_.notify_all();
  }
}

Status Session::RunStream(const std::string& address) {
  auto opened = connector_->Open(address, std::min<int64_t>(options_.connect_timeout_ms, 3'000),
                                 [this] { return finder_.ShouldLeave(); });
  if (!opened.ok()) return opened.status();
  const std::shared_ptr<MasterStream> stream = std::move(opened).value();
  {
    std::lock_guard lock(mu_);
    if (stopping_) return Status(StatusCode::kCancelled, "stopping");
    stream_ = stream;
    stream_since_ = steady_clock::now();
    address_ = address;
  }
  finder_.Connected([stream] { stream->Cancel(); });
  bool established = false;
  Status status = Handshake(stream, address, &established);
  if (established) {
    CAIRN_LOG(Debug, "session established at master {}", address);
    while (stream->Read(&incoming_)) HandleMessage(incoming_);
  } else {
    // Either the master ended it (and Finish has its reason), or Handshake cancelled it.
    proto::MasterMessage ignored;
    while (stream->Read(&ignored)) {
    }
  }
  stream->Cancel();  // a master that has ended the stream need not read what a blocked writer still sends
  {
    // A writer may still be inside the stream that just ended.
    std::unique_lock lock(mu_);
    ready_ = false;
    queue_.clear();
    changed_.notify_all();
    changed_.wait(lock, [&] { return !writing_; });
    stream_ = nullptr;
  }
  const Status finish = stream->Finish();
  if (!established) {
    // A refusal in words is better than what gRPC says about a stream that this side cancelled.
    return status.code() == StatusCode::kCancelled ? finish : status;
  }
  if (stream->EndedSession() || !RepeatsGoodbye()) StopIfLeaving();
  std::lock_guard lock(mu_);
  if (!stopping_)
    CAIRN_LOG(Info, "connection to the master was lost, resuming the session: {}", finish.message());
  last_error_ = finish;
  return Status::Ok();
}

Status Session::Handshake(const std::shared_ptr<MasterStream>& stream, const std::string& address,
                          bool* established) {
  proto::ClientMessage message;
  proto::Hello* hello = message.mutable_hello();
  bool resuming = false;
  {
    std::lock_guard lock(mu_);
    hello->set_session(session_);
    hello->set_cluster_id(cluster_id_);
    hello->set_incarnation(incarnation_);
    resuming = session_ != 0;
  }
  hello->set_wire_version(wire::kWireVersion);
  hello->set_features(Features::Own().bits());
  hello->set_client_name(options_.name);
  hello->set_client_version(options_.version);
  hello->set_host_id(options_.host_id);
  hello->set_as_administrator(options_.as_administrator);
  hello->set_admin_token(options_.admin_token);
  // Files stay open when their session was lost.
  ResumeClaims claims = observer_->Claims(resuming);
  for (auto& claim : claims.leases) hello->add_claims()->Swap(&claim);
  for (const uint64_t inode : claims.open_inodes) hello->add_open_inodes(inode);
  if (resuming) {
    hello->set_lapse(lapse_);
    observer_->AddLockClaims(hello);
    for (const proto::KeptCommand& kept : kept_) *hello->add_kept() = kept;
  }
  const int64_t sent_ns =
      clock_->NowNanos();  // before the write: the lease must not end later here than there
  proto::MasterMessage answer;
  if (!stream->Write(message) || !stream->Read(&answer)) {
    return Status(StatusCode::kCancelled, "the stream ended instead of an answer to hello");
  }
  if (!answer.has_hello_reply()) {
    stream->Cancel();
    return Status(StatusCode::kMalformed, "master " + address + ": answered hello with something else");
  }
  const proto::HelloReply& reply = answer.hello_reply();
  Status status = FromProto(reply.status());
  // First: a replaced leader's word counts for nothing, least of all that the session has ended.
  const uint64_t epoch_before = finder_.directory().epoch();
  const Status current = status.ok() ? finder_.Accept(reply.cluster_id(), reply.directory()) : finder_.Check(reply.directory());
  if (!current.ok()) status = current;
  if (status.ok() && resuming && reply.directory().epoch() > epoch_before)
    CAIRN_LOG(Info, "master {} leads in epoch {}", address, reply.directory().epoch());
  const bool may_lapse = Features::SharedWith(reply.features()).Has(Feature::kCourtesySessions);
  if (status.ok() && resuming && may_lapse_ && !may_lapse && !LeasesValid())
    status = Status(StatusCode::kSessionUnknown, "it was downgraded, and cannot tell what was revoked while this client was away");
  if (status.code() == StatusCode::kSessionUnknown) {
    stream->Cancel();
    if (StopIfLeaving()) return Status::Ok();
    CAIRN_LOG(Warning, "the master does not know this session any more: {}", status.message());
    bool restarted = false;
    {
      std::lock_guard lock(mu_);
      restarted = incarnation_ != reply.incarnation();
    }
    if (restarted && !kept_.empty()) {
      CAIRN_LOG(Error, "{} changes were not on the master's disk and may be lost; the next sync fails", kept_.size());
      observer_->OnCommandsLost();
      lost_commands_.fetch_add(static_cast<uint32_t>(kept_.size()));
      kept_.clear();
      kept_bytes_ = 0;
    }
    FailForLostSession();
    observer_->OnSessionLost();
    return Status::Ok();  // next attempt at once, with a new session
  }
  if (!status.ok()) {
    stream->Cancel();
    return status.WithContext("master " + address);
  }
  master_clock_.Answered(answer.wall_ns(), sent_ns);
  observer_->OnServers(reply.servers());
  bool restarted = false;
  {
    std::lock_guard lock(mu_);
    restarted = incarnation_ != 0 && incarnation_ != reply.incarnation();
  }
  const bool lost_tail = restarted && (reply.forgot() || answer.durable_index() < newest_index_.load(std::memory_order_relaxed));
  if (reply.lost_commands() > 0) {
    CAIRN_LOG(Error, "the master lost power, and {} changes of this client with it; the next sync fails",
              reply.lost_commands());
    observer_->OnCommandsLost();
    lost_commands_.fetch_add(reply.lost_commands());
  }
  if (restarted) {  // after the loss is counted: from now on the indexes say that nothing is left to be synced
    newest_index_.store(answer.durable_index());
    durable_index_.store(answer.durable_index());
    kept_.clear();  // in its log, and on disk
    kept_bytes_ = 0;
  }
  Keep(answer);
  rights_.Learn(reply);
  bandwidth_limits_.store(reply.bandwidth_limits(), std::memory_order_relaxed);
  takes_modes_.store(reply.takes_modes(), std::memory_order_relaxed);
  observer_->OnGreeted(reply);
  if (resuming) observer_->OnResumed(reply, restarted, lost_tail);
  bool lapse_expected = false;  // after Client::Suspend
  {
    std::lock_guard lock(mu_);
    lapse_expected = paused_ && reply.rejected_claims().empty() && reply.lost_locks().empty();
  }
  if (reply.lapse() != 0 && reply.lapse() != lapse_ && !lapse_expected) {
    CAIRN_LOG(Warning, "the session resumed after its lease had expired; {} of {} leases and {} of {} locks were lost", reply.rejected_claims_size(),
              hello->claims_size(), reply.lost_locks_size(), hello->locks_size());
  }
  lapse_ = reply.lapse();
  may_lapse_ = may_lapse;
  Established(stream, reply, sent_ns);
  *established = true;
  return Status::Ok();
}

void Session::Established(const std::shared_ptr<MasterStream>& stream, const proto::HelloReply& reply,
                          int64_t sent_ns) {
  std::lock_guard lock(mu_);
  session_ = reply.session();
  incarnation_ = reply.incarnation();
  cluster_id_ = reply.cluster_id();
  if (reply.lease_ms() > 0) lease_ms_ = reply.lease_ms();
  if (reply.write_timeout_ms() > 0) write_timeout_ms_ = reply.write_timeout_ms();
  several_masters_ = reply.directory().log_id() != 0;
  SetRenewalInterval(several_masters_ ? kWatchfulRenewalMs : lease_ms_);
  next_renewal_ = steady_clock::now() + milliseconds(renewal_ms_);
  term_.Start(sent_ns, lease_ms_ * kNanosPerMilli);
  queue_.clear();
  if (options_.brief_leases) EnqueueRenew(steady_clock::now());
  const auto request = [&](const std::shared_ptr<Pending>& call) {
    if (call->done) return;
    call->sent_again = call->written;
    queue_.push_back({call->message, call});
  };
  answers_.Resume(pending_, term_.last_sent(), request, [&](const auto& message) {
    queue_.push_back({message, nullptr});
    observer_->OnAnswerRepeated(message->recall_reply());
  });
  if (leaving_) EnqueueGoodbye();
  last_error_ = Status::Ok();
  refused_ = Status::Ok();
  refusals_ = 0;
  ready_ = stream == stream_;
  changed_.notify_all();
  // The keeper writes what is queued: this thread must read, or both ends could wait for each other to read.
  keeper_wake_.notify_all();
}

void Session::FailForLostSession() {
  std::lock_guard lock(mu_);
  session_ = 0;
  term_.End();
  answers_.Clear();
  for (auto it = pending_.begin(); it != pending_.end();) {
    const auto& call = it->second;
    using Loss = RequestTraits::SessionLoss;
    const Loss loss = TraitsOf(call->message->request()).session_loss;
    const bool keep = !call->done && (loss == Loss::kResend || (!call->written && loss == Loss::kInDoubt));
    if (keep) {
      ++it;
      continue;
    }
    if (!call->done) {
      call->failure =
          loss == Loss::kLeaseLost
              ? Status(StatusCode::kLeaseLost, "the session with the master was lost, and with it the lease")
              : Status(StatusCode::kMayHaveCommitted,
                       "the session with the master was lost before the operation was answered; it may have "
                       "been carried out");
      call->done = true;
      call->done_cv.notify_all();
    }
    it = pending_.erase(it);
  }
  changed_.notify_all();
}

void Session::Keep(proto::MasterMessage& message) {
  for (proto::KeptCommand& kept : *message.mutable_kept()) {
    kept_bytes_ += kept.command().size();
    kept_.push_back(std::move(kept));
  }
  while (!kept_.empty() && kept_.front().log_index() <= message.durable_index()) {
    kept_bytes_ -= kept_.front().command().size();
    kept_.pop_front();
  }
  if (kept_bytes_ <= kMaxKeptBytes) return;
  // The master's disk stands still. What is dropped here is lost only if its power fails, too.
  CAIRN_LOG(Warning, "the master's log is {} commands ahead of its disk; the oldest are not kept any more",
            kept_.size());
  for (; kept_bytes_ > kMaxKeptBytes / 2; kept_.pop_front()) kept_bytes_ -= kept_.front().command().size();
}

void Session::HandleMessage(proto::MasterMessage& message) {
  finder_.Heard();
  master_clock_.Heard(message.wall_ns());
  Keep(message);
  if (message.durable_index() > durable_index_.load(std::memory_order_relaxed)) {
    durable_index_.store(message.durable_index(), std::memory_order_relaxed);
  }
  if (message.has_capabilities()) observer_->OnCapabilities(message.capabilities(), message.has_renew_reply());
  switch (message.kind_case()) {
    case proto::MasterMessage::kReply:
      HandleReply(*message.mutable_reply());
      break;
    case proto::MasterMessage::kRenewReply:
      HandleRenewed(message.renew_reply(), message.wall_ns());
      break;
    case proto::MasterMessage::kRecall:
      observer_->OnRecall(message.recall());
      break;
    case proto::MasterMessage::kNotice:
      if (message.notice().has_reconfigured()) observer_->OnReconfigured(message.notice().reconfigured());
      if (message.notice().has_accessed()) observer_->OnAccessed(message.notice().accessed());
      if (message.notice().stopping()) observer_->OnMasterStopping();
      if (message.notice().fork_advancing()) ++fork_advances_;
      if (message.notice().recall_advancing() || message.notice().fork_advancing()) {
        std::lock_guard lock(mu_);
        recall_advanced_ = steady_clock::now();
      }
      if (message.notice().has_directory() && !finder_.Accept(cluster_id(), message.notice().directory()).ok()) BreakStream();
      observer_->OnLockNotice(message.notice());
      if (message.notice().has_servers()) observer_->OnServers(message.notice().servers().servers());
      break;
    case proto::MasterMessage::kHelloReply:
    case proto::MasterMessage::KIND_NOT_SET:
      break;  // a newer master says something that this client does not know
  }
}

void Session::HandleReply(proto::Reply& reply) {
  std::shared_ptr<Pending> call;
  bool wanted = false;
  {
    std::lock_guard lock(mu_);
    const auto it = pending_.find(reply.number());
    if (it == pending_.end() || it->second->done) return;  // a repeat that was sent twice
    call = it->second;
    call->applying = true;
    wanted = !call->abandoned;
  }
  if (reply.log_index() > newest_index_.load(std::memory_order_relaxed)) {
    newest_index_.store(reply.log_index(), std::memory_order_relaxed);
  }
  observer_->OnReply(call->message->request(), reply, call->sent_again);
  if (!wanted) observer_->OnUnawaited(reply);
  if (wanted && call->on_reply && reply.status().code() == 0) call->on_reply(reply);
  {
    std::lock_guard lock(mu_);
    pending_.erase(reply.number());
    call->reply.Swap(&reply);
    call->done = true;
    if (pending_.size() + 1 == options_.max_outstanding) changed_.notify_all();
  }
  call->done_cv.notify_all();  // without the lock: who is woken takes it first
}

void Session::HandleRenewed(const proto::RenewReply& reply, int64_t wall_ns) {
  bandwidth_limits_.store(reply.bandwidth_limits(), std::memory_order_relaxed);
  if (reply.servers_size() > 0) observer_->OnServers(reply.servers());
  std::lock_guard lock(mu_);
  const int64_t asked_ns = term_.waiting() ? term_.oldest_sent_ns() : 0;
  if (!term_.Renewed(reply.number(), clock_->NowNanos())) return;
  master_clock_.Answered(wall_ns, asked_ns);
  clock_skew_ms_ = master_clock_.SkewNanos() / kNanosPerMilli;
  answers_.Confirmed(reply.number());
  answered_renewal_ = reply.number();
  if (several_masters_) SetRenewalInterval(std::max<int64_t>(kWatchfulRenewalMs, reply.interval_ms()));
  oldest_renewal_ = steady_clock::now();
  changed_.notify_all();
}

void Session::SetRenewalInterval(int64_t wanted_ms) {
  renewal_ms_ = std::min(lease_ms_ / 5, wanted_ms);
  finder_.AllowLongerSilence(several_masters_ ? std::max<int64_t>(0, renewal_ms_ - kWatchfulRenewalMs) : 0);
}

void Session::EnqueueRenew(SteadyTime now) {
  auto message = std::make_shared<proto::ClientMessage>();
  if (!term_.waiting()) oldest_renewal_ = now;
  message->mutable_renew()->set_number(term_.Sent(clock_->NowNanos()));
  if (options_.brief_leases) message->mutable_renew()->set_brief_term_ms(static_cast<uint32_t>(term_.brief_ms()));
  message->mutable_renew()->set_clock_skew_ms(clock_skew_ms_);
  message->mutable_renew()->set_times_told(std::exchange(times_told_, false));
  leases_used_ = false;
  for (const std::string& address : finder_.Unreached()) message->mutable_renew()->add_unreached_masters(address);
  meter_.Report(message.get());
  queue_.push_back({std::move(message), nullptr});
  next_renewal_ = now + milliseconds(renewal_ms_);
  renew_now_ = false;
}

void Session::SayTimesTold() {
  std::lock_guard lock(mu_);
  times_told_ = true;
  next_renewal_ = steady_clock::now();
  keeper_wake_.notify_all();
}

void Session::KeeperMain() {
  std::unique_lock lock(mu_);
  while (!stopping_) {
    const auto now = steady_clock::now();
    renewal_overdue_ = term_.waiting() && now - oldest_renewal_ > milliseconds(lease_ms_ / 5);
    if (ready_) {
      if (now >= next_renewal_ || (renew_now_ && !term_.waiting()) || (leases_used_ && BriefTermIsDue())) EnqueueRenew(now);
      if (!queue_.empty()) Drain(lock);
      // A master that answers nothing for 40 % of a lease is given up while there is time to find another
      // one.
      if (ready_ && term_.waiting() && now - oldest_renewal_ > milliseconds(lease_ms_ * 2 / 5)) {
        last_error_ = Status(StatusCode::kUnavailable, "the master does not answer renewals");
        if (stream_) stream_->Cancel();
      }
    } else if (stream_ && now - stream_since_ > milliseconds(options_.connect_timeout_ms)) {
      stream_->Cancel();  // connected, but hello is not answered
    }
    if (stopping_) break;
    const auto pause = milliseconds(options_.brief_leases ? LeaseTerm::kBriefTermMs / 3 : 250);
    const auto next = ready_ ? std::min(next_renewal_, now + pause) : now + milliseconds(100);
    keeper_wake_.wait_until(lock, next);
  }
}

bool Session::Freeze(proto::ClientHandover* record) {
  *record->mutable_directory() = directory();
  std::lock_guard lock(mu_);
  if (!ready_ || writing_ || !queue_.empty() || !pending_.empty() || !Durable(newest_index())) return false;
  writing_ = true;  // also keeps the reader from saying Hello on another stream
  write_began_ = steady_clock::now();
  proto::Hello* hello = record->mutable_hello();
  hello->set_cluster_id(cluster_id_);
  hello->set_session(session_);
  hello->set_incarnation(incarnation_);
  hello->set_lapse(lapse_);
  record->set_next_request(next_number_);
  record->set_may_lapse(may_lapse_);
  record->set_lost_commands(lost_commands_);
  record->set_write_timeout_ms(write_timeout_ms_);
  record->set_durable_index(durable_index_);
  return true;
}

void Session::Thaw() {
  std::unique_lock lock(mu_);
  writing_ = false;
  Drain(lock);
}

void Session::Inherit(const proto::ClientHandover& record) {
  finder_.Remember(record.hello().cluster_id(), record.directory());
  cluster_id_ = record.hello().cluster_id();
  session_ = record.hello().session();
  incarnation_ = record.hello().incarnation();
  lapse_ = record.hello().lapse();
  next_number_ = record.next_request();
  may_lapse_ = record.may_lapse();
  lost_commands_ = record.lost_commands();
  write_timeout_ms_ = record.write_timeout_ms();
  newest_index_ = durable_index_ = record.durable_index();
}

}  // namespace cairn::client
