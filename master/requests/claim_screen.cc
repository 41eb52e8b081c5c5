#include "master/requests/claim_screen.h"

#include <algorithm>

#include "master/requests/lease_claims.h"
#include "master/requests/session_access.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/timers.h"
#include "master/sessions/hold_pages.h"
#include "master/sessions/log_tail.h"

namespace cairn::master {
namespace {

constexpr int kClaimsAtOnce = 256;  // of each kind

int LongestList(const proto::Hello& hello) {
  return std::max(
      {hello.claims_size(), hello.open_inodes_size(), hello.locks_size(), hello.delegated_locks_size()});
}

proto::Hello ClaimsFrom(const proto::Hello& hello, int first) {
  const auto copy = [first](const auto& all, auto* part) {
    if (first < all.size())
      part->Add(all.begin() + first, all.begin() + std::min(all.size(), first + kClaimsAtOnce));
  };
  proto::Hello part;
  copy(hello.claims(), part.mutable_claims());
  copy(hello.open_inodes(), part.mutable_open_inodes());
  copy(hello.locks(), part.mutable_locks());
  copy(hello.delegated_locks(), part.mutable_delegated_locks());
  return part;
}

}  // namespace

bool ClaimScreen::Hold(const std::shared_ptr<SessionChannel>& channel, Session& session,
                       const proto::Hello& hello, uint32_t lost_commands) {
  if (!session.doomed.empty() || session.courtesy) return false;  // it is refused
  const bool forgot = session.unclaimed && deps_.tail.MayHaveForgotten(hello.incarnation());
  if (LongestList(hello) <= kClaimsAtOnce && (!session.unclaimed || !deps_.timers.RoundIsSpent()) &&
      (!forgot || HoldsAfter(deps_.meta, session.id, {}).size() < kHoldsPerPage))
    return false;
  proto::HelloReply unused;
  deps_.access.Bind(session, channel->principal(), hello, &unused);
  const bool awaited = session.missing || session.returned;
  if (awaited) deps_.sessions.HoldGrace();
  deps_.sessions.MarkPresent(session, deps_.time.now());
  if (jobs_.empty()) deps_.timers.At(deps_.time.now(), [this] { Step(); });
  jobs_.push_back({.channel = channel,
                   .session = session.id,
                   .hello = hello,
                   .lost_commands = lost_commands,
                   .holds_grace = awaited});
  if (forgot) jobs_.back().drop_holds = deps_.claims.ClosedHoldsDropper(session, hello);
  return true;
}

bool ClaimScreen::Holds(SessionId session, const SessionChannel* channel) const {
  return std::ranges::any_of(
      jobs_, [&](const Job& job) { return job.session == session || job.channel.get() == channel; });
}

void ClaimScreen::OnClosed(const SessionChannel* channel) {
  for (Job& job : jobs_) job.closed |= job.channel.get() == channel;
}

bool ClaimScreen::Advance(Job& job, Session& session) {
  if (job.next >= LongestList(job.hello)) return job.drop_holds && job.drop_holds();
  proto::Hello part =
      PermittedClaims(deps_.access.Of(session), ClaimsFrom(job.hello, job.next), &job.refused);
  job.next += kClaimsAtOnce;
  const bool knows_of_lapses = session.unconfirmed_since == 0 || job.hello.lapse() == session.lapse;
  deps_.claims.RejectAndHold(session, session.unclaimed && knows_of_lapses, &part, &job.refused);
  job.permitted.MergeFrom(part);
  return true;
}

void ClaimScreen::Step() {
  Job& job = jobs_.front();
  if (Session* session = deps_.sessions.Find(job.session)) {
    while (session->doomed.empty() && Advance(job, *session)) {
      if (deps_.timers.RoundIsSpent()) return void(deps_.timers.At(deps_.time.now(), [this] { Step(); }));
    }
    session->held = false;
  }
  if (job.holds_grace) deps_.sessions.ReleaseGrace();
  deps_.done(job);
  jobs_.pop_front();
  if (!deps_.sessions.InGrace(deps_.time.now())) deps_.scheduler.WakeGraceWaiters();
  if (!jobs_.empty()) deps_.timers.At(deps_.time.now(), [this] { Step(); });
}

}  // namespace cairn::master
