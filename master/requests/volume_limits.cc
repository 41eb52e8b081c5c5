#include "master/requests/volume_limits.h"

#include <algorithm>
#include <set>
#include <utility>

#include "master/quota/credit_table.h"
#include "master/requests/request_subject.h"
#include "master/runtime/channels.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_sender.h"
#include "master/state/records.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {
namespace {

constexpr int64_t kLimitBurstNanos = 100 * kNanosPerMilli;
constexpr int64_t kMostDebtNanos = 10 * kNanosPerSecond;
constexpr uint64_t kGrantsPerSecond = 10;
constexpr uint64_t kIdentityTenant = uint64_t{1} << 63;

}  // namespace

proto::BandwidthResult GrantBandwidth(const MetaReader& meta, const proto::BandwidthOp& op) {
  const auto record = LoadInode(meta, InodeId(op.inode()));
  const auto volume = record.ok() ? VolumeById(meta, record->volume()) : std::nullopt;
  const uint64_t rate = volume ? volume->bytes_per_second() : 0;
  proto::BandwidthResult result;
  result.set_bytes(rate == 0 ? op.bytes() : std::min(op.bytes(), rate / kGrantsPerSecond));
  result.set_bytes_per_second(rate);
  return result;
}

void VolumeLimits::Reload() {
  for (auto& [id, volume] : volumes_) volume.requests.per_second = volume.bytes.per_second = 0;
  std::set<uint64_t> present;
  limits_bandwidth_ = false;
  for (const proto::VolumeRecord& record : AllVolumes(deps_.meta)) {
    present.insert(record.id());
    Volume& volume = volumes_[record.id()];
    volume.requests.per_second = record.requests_per_second();
    volume.bytes.per_second = record.bytes_per_second();
    limits_bandwidth_ |= record.bytes_per_second() != 0;
  }
  for (auto& [id, volume] : volumes_) {
    Release(volume.requests);
    Release(volume.bytes);
  }
  std::erase_if(volumes_, [&](const auto& entry) { return !present.contains(entry.first); });
}

VolumeLimits::Cost VolumeLimits::Assess(Session& session, const InodeAccess& access,
                                        const proto::Request& request) {
  if (volumes_.empty()) return {};
  const InodeId inode(PayingInode(access, request));
  if (!inode || inode == kRootInode) return {};  // every tenant passes through "/"
  const auto record = LoadInode(deps_.meta, inode);
  if (!record.ok()) return {};
  session.last_volume = record->volume();
  Cost cost{.volume = record->volume(), .bytes = std::nullopt, .blocked = {}};
  if (request.has_bandwidth()) cost.bytes = GrantBandwidth(deps_.meta, request.bandwidth()).bytes();
  if (const proto::SetAttrOp& op = request.set_attr(); op.has_size() || op.has_mtime() || op.mtime_now()) {
    cost.blocked = inode;
    cost.by_writer = deps_.leases.Writer(inode) == session.id;
  }
  return cost;
}

void VolumeLimits::Charge(const Cost& cost, OperationId operation) {
  const auto volume = volumes_.find(cost.volume);
  if (volume == volumes_.end()) return;
  if (!cost.bytes) ++volume->second.request_count;
  Bucket& bucket = cost.bytes ? volume->second.bytes : volume->second.requests;
  if (bucket.per_second == 0) return;
  if (cost.by_writer) {
    // Later commits must not overtake this request. The writer waits for its next lease instead.
    if (Overdraw(bucket)) deps_.credits.Recall(cost.blocked);
    return;
  }
  deps_.scheduler.Postpone(operation);
  bucket.held.push_back({operation, cost.bytes.value_or(1), cost.blocked});
  if (!bucket.timer) Release(bucket);
  if (!bucket.held.empty()) ++bucket.delayed;
}

void VolumeLimits::Release(Bucket& bucket) {
  if (const auto timer = std::exchange(bucket.timer, std::nullopt)) deps_.timers.Cancel(*timer);
  const int64_t now_ns = deps_.time.now();
  bucket.spent_until_ns = std::max(bucket.spent_until_ns, now_ns - kLimitBurstNanos);
  for (; !bucket.held.empty(); bucket.held.pop_front()) {
    const Held& next = bucket.held.front();
    if (bucket.per_second != 0) {
      if (bucket.spent_until_ns > now_ns) {
        bucket.timer = deps_.timers.At(bucket.spent_until_ns, [this, &bucket] { Release(bucket); });
        return;
      }
      // More than a second's worth was granted under a higher limit.
      const double seconds =
          std::min(1.0, static_cast<double>(next.units) / static_cast<double>(bucket.per_second));
      bucket.spent_until_ns += static_cast<int64_t>(seconds * kNanosPerSecond);
    }
    deps_.scheduler.Wake(next.operation);
  }
}

bool VolumeLimits::Overdraw(Bucket& bucket) const {
  const int64_t now_ns = deps_.time.now();
  const int64_t spent_ns =
      std::clamp(bucket.spent_until_ns, now_ns - kLimitBurstNanos, now_ns + kMostDebtNanos);
  bucket.spent_until_ns = spent_ns + static_cast<int64_t>(uint64_t{kNanosPerSecond} / bucket.per_second);
  return spent_ns > now_ns;
}

void VolumeLimits::Tick() {
  std::set<SessionId> waiting;
  for (auto& [id, volume] : volumes_) {
    for (Bucket* bucket : {&volume.requests, &volume.bytes}) {
      std::erase_if(bucket->held, [&](const Held& held) {
        const auto* operation = deps_.scheduler.FindOperation<Operation>(held.operation);
        if (operation == nullptr) return true;  // its session has ended
        waiting.insert(operation->session);
        const HeldLease* lease = deps_.leases.Find(held.blocked, operation->session);
        if (lease == nullptr || !lease->recalled) return false;
        // The answer to the recall may be waiting for this request.
        Overdraw(*bucket);
        deps_.scheduler.Wake(held.operation);
        return true;
      });
    }
  }
  for (const SessionId session : waiting) {
    proto::MasterMessage message;
    message.mutable_notice()->set_recall_advancing(true);
    deps_.to_sessions.Send(session, std::move(message));
  }
}

uint64_t VolumeLimits::TenantOf(const SessionChannel* channel) const {
  const Session* session = deps_.sessions.FindByChannel(channel);
  if (session != nullptr && session->last_volume) return *session->last_volume;
  return kIdentityTenant | channel->principal().id;
}

void VolumeLimits::AddCounters(proto::VolumeInfo* info) const {
  const auto volume = volumes_.find(info->id());
  if (volume == volumes_.end()) return;
  info->set_requests(volume->second.request_count);
  info->set_delayed_requests(volume->second.requests.delayed);
  info->set_delayed_transfers(volume->second.bytes.delayed);
}

}  // namespace cairn::master
