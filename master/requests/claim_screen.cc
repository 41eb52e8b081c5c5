#include "master/requests/claim_screen.h"

#include <algorithm>

#include "master/requests/session_access.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/timers.h"

namespace cairn::master {

bool ClaimScreen::Hold(const std::shared_ptr<SessionChannel>& channel, Session& session,
                       const proto::Hello& hello) {
  if (hello.claims_size() <= kClaimsCheckedAtOnce || !session.unclaimed || !session.doomed.empty())
    return false;
  proto::HelloReply unused;
  deps_.access.Bind(session, channel->principal(), hello, &unused);
  if (Unrestricted(session.rights)) return false;
  const bool awaited = session.missing || session.returned;
  if (!awaited) return false;  // it has lapsed, so none of its claims is believed
  deps_.sessions.HoldGrace();
  deps_.sessions.MarkPresent(session, deps_.time.now());
  if (jobs_.empty()) deps_.timers.At(deps_.time.now(), [this] { Step(); });
  jobs_.push_back({.channel = channel, .hello = hello});
  return true;
}

bool ClaimScreen::Holds(SessionId session, const SessionChannel* channel) const {
  return std::ranges::any_of(jobs_, [&](const Job& job) {
    return job.hello.session() == session.value() || job.channel.get() == channel;
  });
}

void ClaimScreen::OnClosed(const SessionChannel* channel) {
  for (Job& job : jobs_) job.closed |= job.channel.get() == channel;
}

void ClaimScreen::Step() {
  Job& job = jobs_.front();
  if (Session* session = deps_.sessions.Find(SessionId(job.hello.session()))) {
    const InodeAccess access = deps_.access.Of(*session);
    while (job.next_claim < job.hello.claims_size()) {
      const uint64_t inode = job.hello.claims(job.next_claim++).inode();
      if (!access.Check(inode, Need::kSee).ok()) job.refused.insert(inode);
      if (deps_.timers.RoundIsSpent()) return void(deps_.timers.At(deps_.time.now(), [this] { Step(); }));
    }
    session->held = false;
  }
  deps_.sessions.ReleaseGrace();
  deps_.done(job);
  jobs_.pop_front();
  if (!deps_.sessions.InGrace(deps_.time.now())) deps_.scheduler.WakeGraceWaiters();
  if (!jobs_.empty()) deps_.timers.At(deps_.time.now(), [this] { Step(); });
}

}  // namespace cairn::master
