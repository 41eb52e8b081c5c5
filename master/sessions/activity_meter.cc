#include "master/sessions/activity_meter.h"

#include <algorithm>
#include <utility>

#include "common/clock.h"
#include "common/requests/request_traits.h"

namespace cairn::master {
namespace {

constexpr int64_t kActivityPeriodNanos = 1'900 * kNanosPerMilli;    // just below the time between renewals
constexpr int64_t kActivityForgottenNanos = 150 * kNanosPerSecond;  // above the longest

}  // namespace

void ActivityMeter::CountRequest(SessionId session, const proto::Request& request, int64_t now_ns) {
  const uint32_t uid = request.has_credentials() && !request.has_write_back() ? request.credentials().uid()
                                                                              : UseTable::kNoUser;
  PeriodOf(session, now_ns).table.Add({TraitsOf(request).targets.subject(), uid}, {.requests = 1});
}

void ActivityMeter::TakeReport(const InodeAccess& access, const proto::ClientMessage& message,
                               int64_t now_ns) {
  const Session& session = access.session;
  OpenPeriod& open = PeriodOf(session.id, now_ns);
  for (int i = 0; i < std::min<int>(message.data_use_size(), UseTable::kMostRows); ++i) {
    const proto::DataUse& use = message.data_use(i);
    open.table.Add({use.inode(), session.rights.pinned ? session.rights.pinned->uid() : use.uid()},
                   {static_cast<double>(use.read_bytes()), static_cast<double>(use.written_bytes()),
                    static_cast<double>(use.calls())});
  }
  if (!message.has_goodbye() && now_ns - open.since_ns < kActivityPeriodNanos) return;
  // A short command counts for a whole period and is shown as long, so that a series of them adds up.
  const int64_t span_ns = std::max(now_ns - std::exchange(open.since_ns, now_ns), kActivityPeriodNanos);
  UseTable::Rows rows;
  for (const auto& [key, use] : open.table.Take()) {
    // Otherwise a client could learn any file's path by claiming to read it.
    const bool visible = key.inode != 0 && access.Check(key.inode, Need::kSee).ok();
    rows[{visible ? key.inode : 0, key.uid}].Add(use);
  }
  if (message.has_goodbye()) open_.erase(session.id);
  ended_.erase(session.id);
  if (rows.empty()) return;
  ended_[session.id] = {session.client_name,
                        session.principal,
                        session.rights,
                        std::move(rows),
                        static_cast<double>(span_ns) / kNanosPerSecond,
                        now_ns + span_ns * (message.has_goodbye() ? 1 : 2)};
}

void ActivityMeter::Expire(int64_t now_ns) {
  std::erase_if(ended_, [&](const auto& each) { return each.second.shown_until_ns < now_ns; });
  std::erase_if(open_,
                [&](const auto& each) { return now_ns - each.second.since_ns > kActivityForgottenNanos; });
}

}  // namespace cairn::master
