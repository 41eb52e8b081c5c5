#include "master/etcd/etcd_client.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "common/clock.h"
#include "master/etcd/etcd_member.h"
#include "proto/cairn/etcd.pb.h"

namespace cairn::master {
namespace {

namespace api = proto::etcd;

int64_t DeadlineAfter(int64_t timeout_ns) { return SystemClock::Get()->NowNanos() + timeout_ns; }

// Sleeps briefly, for new status replies. False if the deadline is too near for that.
bool PauseBefore(int64_t deadline_ns) {
  constexpr int64_t kPauseNs = 10 * kNanosPerMilli;
  if (DeadlineAfter(kPauseNs) > deadline_ns) return false;
  std::this_thread::sleep_for(std::chrono::nanoseconds(kPauseNs));
  return true;
}

void EncodeRange(const KvRange& range, api::Range* encoded) {
  encoded->set_key(range.begin);
  encoded->set_end(range.end);
  encoded->set_limit(range.limit);
}

api::TxnRequest EncodeTxn(const KvTxn& txn) {
  api::TxnRequest request;
  for (const KvCompare& compare : txn.compares) {
    api::Compare* encoded = request.add_compares();
    encoded->set_key(compare.key);
    if (compare.value) {
      encoded->set_target(api::Compare::VALUE);
      encoded->set_value(*compare.value);
    } else {
      encoded->set_version(0);
    }
  }
  for (const KvRange& range : txn.deletes)
    EncodeRange({range.begin, range.end}, request.add_then()->mutable_erase());
  for (const KvPair& pair : txn.puts) {
    api::Put* put = request.add_then()->mutable_put();
    put->set_key(pair.key);
    put->set_value(pair.value);
  }
  for (const KvRange& range : txn.reads) EncodeRange(range, request.add_then()->mutable_read());
  for (const KvRange& range : txn.else_reads) EncodeRange(range, request.add_otherwise()->mutable_read());
  return request;
}

Result<KvReply> DecodeTxn(const KvTxn& txn, api::TxnResponse& response) {
  KvReply reply{.succeeded = response.succeeded(), .revision = response.header().revision()};
  for (auto& outcome : *response.mutable_outcomes()) {
    if (!outcome.has_read()) continue;
    std::vector<KvPair>& pairs = reply.reads.emplace_back();
    for (auto& entry : *outcome.mutable_read()->mutable_entries())
      pairs.push_back({std::move(*entry.mutable_key()), std::move(*entry.mutable_value())});
  }
  if (reply.reads.size() != (reply.succeeded ? txn.reads : txn.else_reads).size())
    return Status(StatusCode::kUnavailable, "etcd's answer does not match the transaction");
  return reply;
}

class EtcdClient final : public KvService {
 public:
  explicit EtcdClient(std::vector<std::unique_ptr<EtcdMember>> members) : members_(std::move(members)) {}

  Result<KvReply> Txn(const KvTxn& txn, int64_t timeout_ns) override {
    const api::TxnRequest request = EncodeTxn(txn);
    api::TxnResponse response;
    CAIRN_RETURN_IF_ERROR(Call({"/etcdserverpb.KV/Txn", &request, &response, DeadlineAfter(timeout_ns)}));
    return DecodeTxn(txn, response);
  }

  Status Compact(int64_t revision, int64_t timeout_ns) override {
    api::CompactRequest request;
    const int64_t deadline_ns = DeadlineAfter(timeout_ns);
    if (revision == 0) {
      request.set_physical(true);
      Members(timeout_ns);  // brings the views up to date
      for (const EtcdMemberView& view : Views()) {
        if (view.serves()) revision = std::max(revision, view.revision);
      }
    }
    request.set_revision(revision);
    const Status status = Call({"/etcdserverpb.KV/Compact", &request, nullptr, deadline_ns});
    return status.code() == StatusCode::kAlreadyExists ? Status::Ok() : status;
  }

  Status ReclaimSpace(int64_t timeout_ns) override {
    constexpr char kAlarm[] = "/etcdserverpb.Maintenance/Alarm";
    const int64_t deadline_ns = DeadlineAfter(timeout_ns);
    api::AlarmRequest request;
    request.set_kind(api::AlarmRequest::NO_SPACE);
    api::AlarmResponse raised;
    CAIRN_RETURN_IF_ERROR(Call({kAlarm, &request, &raised, deadline_ns}));
    // One at a time, because a member serves nothing meanwhile. One that is down raises the alarm again
    // later.
    const std::vector<EtcdMemberView> views = Views();
    for (size_t i = 0; i < views.size(); ++i) {
      if (!views[i].reported.status.ok()) continue;
      const Status status =
          members_[i]->Call({.method = "/etcdserverpb.Maintenance/Defragment", .deadline_ns = deadline_ns});
      if (!status.ok()) return status.WithContext("defragment etcd member " + views[i].reported.endpoint);
    }
    request.set_action(api::AlarmRequest::CLEAR);
    for (const auto& alarm : raised.alarms()) {
      request.set_member_id(alarm.member_id());
      CAIRN_RETURN_IF_ERROR(Call({kAlarm, &request, nullptr, deadline_ns}));
    }
    return Status::Ok();
  }

  std::vector<KvMemberStatus> Members(int64_t timeout_ns) override {
    const int64_t start_ns = SystemClock::Get()->NowNanos();
    const auto settled = [start_ns](const EtcdMemberView& view) {
      return view.asked_ns >= start_ns || view.late;
    };
    Refresh();
    std::vector<EtcdMemberView> views = Views();
    while (!std::ranges::all_of(views, settled) && PauseBefore(start_ns + timeout_ns)) views = Views();
    std::vector<KvMemberStatus> members;
    members.reserve(views.size());
    for (EtcdMemberView& view : views) members.push_back(std::move(view.reported));
    return members;
  }

 private:
  std::vector<EtcdMemberView> Views() const {
    std::vector<EtcdMemberView> views;
    views.reserve(members_.size());
    for (const auto& member : members_) views.push_back(member->View());
    RejectForeignMembers(views);
    return views;
  }

  void Refresh() {
    for (const auto& member : members_) member->Refresh();
  }

  Status Call(EtcdCall call) {
    while (true) {
      const std::vector<EtcdMemberView> views = Views();
      const Result<size_t> chosen = ChooseEtcdMember(views);
      if (chosen.ok()) return Send(std::move(call), *chosen, views[*chosen]);
      Refresh();
      if (!PauseBefore(call.deadline_ns)) return chosen.status();
    }
  }

  Status Send(EtcdCall call, size_t index, const EtcdMemberView& view) {
    call.keep_waiting = [&] {
      Refresh();
      return CheckWorthWaiting(Views(), index, view.term);
    };
    const Status status = members_[index]->Call(call);
    if (status.ok()) return Status::Ok();
    Refresh();
    CAIRN_RETURN_IF_ERROR(
        ChooseEtcdMember(Views()).status());  // an outage says more than one member's symptom
    return status.WithContext("etcd member " + view.reported.endpoint);
  }

  const std::vector<std::unique_ptr<EtcdMember>> members_;
};

}  // namespace

Result<std::unique_ptr<KvService>> ConnectEtcd(const EtcdOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const EtcdEndpoints endpoints, ParseEtcdEndpoints(options));
  CAIRN_RETURN_IF_ERROR(ReadEtcdCredentials(options).status());
  std::vector<std::unique_ptr<EtcdMember>> members;
  for (const net::HostPort& address : endpoints.addresses) {
    members.push_back(
        std::make_unique<EtcdMember>(address, endpoints.tls ? std::optional(options) : std::nullopt));
    CAIRN_RETURN_IF_ERROR(members.back()->Start());
  }
  return std::unique_ptr<KvService>(std::make_unique<EtcdClient>(std::move(members)));
}

}  // namespace cairn::master
