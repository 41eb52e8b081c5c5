#include "master/etcd/etcd_member.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "common/clock.h"
#include "common/net/name_cache.h"
#include "common/threads.h"
#include "proto/cairn/etcd.pb.h"

namespace cairn::master {
namespace {

constexpr int64_t kStatusIntervalNs = kNanosPerSecond;
constexpr int64_t kHealthyIntervalNs = 10 * kNanosPerSecond;  // a call that is slow or fails asks at once
constexpr int64_t kRefreshIntervalNs = 100 * kNanosPerMilli;  // also the backoff between connection attempts
constexpr int64_t kStatusLateNs = 300 * kNanosPerMilli;
constexpr int64_t kStatusTimeoutNs = 1500 * kNanosPerMilli;
// A member with a stalled disk reports a good status and fails requests, so a failure counts for a while.
constexpr int64_t kAvoidAfterFailureNs = 2 * kNanosPerSecond;

}  // namespace

EtcdMember::EtcdMember(net::HostPort address, std::optional<EtcdOptions> tls)
    : address_(std::move(address)), tls_(std::move(tls)) {
  view_.reported.status = {StatusCode::kTimeout, "no answer in time"};
}

EtcdMember::~EtcdMember() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  wake_.NotifyOne();
  if (thread_.joinable()) thread_.join();
}

Status EtcdMember::Start() {
  thread_ = StartThread([this] { Run(); });
  if (!thread_.joinable())
    return {StatusCode::kResourceExhausted, "cannot start a thread for etcd member " + address_.ToString()};
  return Status::Ok();
}

EtcdMemberView EtcdMember::View() const {
  const int64_t now_ns = SystemClock::Get()->NowNanos();
  MutexLock lock(mu_);
  EtcdMemberView view = view_;
  view.reported.endpoint = address_.ToString();
  view.late = asking_since_ns_ != 0 && now_ns - asking_since_ns_ > kStatusLateNs;
  view.failed_ns = now_ns - failed_ns_ < kAvoidAfterFailureNs ? failed_ns_ : 0;
  return view;
}

void EtcdMember::Refresh() {
  MutexLock lock(mu_);
  if (!std::exchange(refresh_, true)) wake_.NotifyOne();
}

Status EtcdMember::Call(const EtcdCall& call) {
  std::optional<EtcdChannel> channel;
  {
    MutexLock lock(mu_);
    if (!channel_) return view_.reported.status;
    channel = channel_;
  }
  Status status = channel->Call(call);
  const StatusCode code = status.code();
  if (code == StatusCode::kTimeout || code == StatusCode::kUnavailable || code == StatusCode::kAccessDenied) {
    MutexLock lock(mu_);
    failed_ns_ = SystemClock::Get()->NowNanos();
    reconnect_ = true;  // the old connection may be in TCP's or gRPC's exponential backoff
  }
  return status;
}

Status EtcdMember::Connect() {
  const auto stopping = [this] {
    MutexLock lock(mu_);
    return stopping_;
  };
  CAIRN_ASSIGN_OR_RETURN(auto addresses, net::ResolveCached(address_, stopping));
  // gRPC waits for a silent first address for longer than any request lasts.
  std::ranges::rotate(addresses, addresses.begin() + static_cast<ptrdiff_t>(failures_ % addresses.size()));
  std::optional<EtcdCredentials> credentials;
  if (tls_) {
    auto read = ReadEtcdCredentials(*tls_);
    if (!read.ok()) return {StatusCode::kAccessDenied, read.status().message()};
    credentials = *std::move(read);
  }
  status_channel_.emplace(address_, addresses, credentials);
  std::optional<EtcdChannel> channel(std::in_place, address_, addresses, credentials);
  MutexLock lock(mu_);
  channel_.swap(channel);
  return Status::Ok();
}

Result<EtcdMemberView> EtcdMember::AskStatus() {
  proto::etcd::StatusResponse response;
  std::string certificate;
  const auto running = [this] {
    MutexLock lock(mu_);
    return stopping_ ? Status(StatusCode::kCancelled, "shutting down") : Status::Ok();
  };
  CAIRN_RETURN_IF_ERROR(
      status_channel_->Call({.method = "/etcdserverpb.Maintenance/Status",
                             .response = &response,
                             .deadline_ns = SystemClock::Get()->NowNanos() + kStatusTimeoutNs,
                             .needs_leader = false,
                             .keep_waiting = running,
                             .peer_certificate = &certificate}));
  CountVoters();
  const proto::etcd::Header& header = response.header();
  EtcdMemberView view{.reported = {.version = response.version(),
                                   .leads = response.leader_id() == header.member_id(),
                                   .has_leader = response.leader_id() != 0,
                                   .database_bytes = static_cast<uint64_t>(response.database_bytes()),
                                   .used_bytes = static_cast<uint64_t>(response.used_bytes()),
                                   .revision = header.revision(),
                                   .voters = voters_,
                                   .certificate = std::move(certificate)},
                      .cluster_id = header.cluster_id(),
                      .member_id = header.member_id(),
                      .term = header.raft_term(),
                      .revision = header.revision()};
  std::string errors;  // such as "memberID:7 alarm:NOSPACE ", once for each member that raised it
  for (const std::string& error : response.errors()) errors += error;
  for (const char* alarm : {"NOSPACE", "CORRUPT"}) {
    if (errors.find(alarm) != std::string::npos) view.reported.alarms.emplace_back(alarm);
  }
  return view;
}

void EtcdMember::CountVoters() {
  const int64_t now_ns = SystemClock::Get()->NowNanos();
  if (now_ns < count_voters_ns_) return;
  count_voters_ns_ = now_ns + kHealthyIntervalNs;
  proto::etcd::MemberListResponse list;
  const Status status = status_channel_->Call({.method = "/etcdserverpb.Cluster/MemberList",
                                               .response = &list,
                                               .deadline_ns = now_ns + kStatusLateNs,
                                               .needs_leader = false});
  if (status.ok())
    voters_ = static_cast<uint32_t>(
        std::ranges::count_if(list.members(), [](const auto& member) { return !member.learner(); }));
}

void EtcdMember::Run() {
  pthread_setname_np(pthread_self(), "etcd-status");
  const Clock* clock = SystemClock::Get();
  while (true) {
    bool reconnect = false;
    {
      MutexLock lock(mu_);
      if (stopping_) return;
      // Both gRPC and etcd log every failed handshake, and a certificate is not repaired in a hurry.
      const bool hurry = refresh_ && view_.reported.status.code() != StatusCode::kAccessDenied;
      const int64_t usual_ns = view_.serves() ? kHealthyIntervalNs : kStatusIntervalNs;
      const int64_t wait_ns = view_.asked_ns + (hurry ? kRefreshIntervalNs : usual_ns) - clock->NowNanos();
      if (wait_ns > 0) {
        wake_.WaitFor(mu_, std::chrono::nanoseconds(wait_ns));
        continue;
      }
      asking_since_ns_ = clock->NowNanos();
      refresh_ = false;
      reconnect = std::exchange(reconnect_, false);
    }
    const Status connected = reconnect ? Connect() : Status::Ok();
    const Result<EtcdMemberView> answer = connected.ok() ? AskStatus() : connected;
    MutexLock lock(mu_);
    view_ = answer.ok() ? *answer : EtcdMemberView{.reported = {.status = answer.status()}};
    view_.asked_ns = std::exchange(asking_since_ns_, 0);
    reconnect_ |= !answer.ok();
    failures_ += answer.ok() ? 0 : 1;
  }
}

}  // namespace cairn::master
