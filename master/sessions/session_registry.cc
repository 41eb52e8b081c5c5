#include "master/sessions/session_registry.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "common/check.h"
#include "common/clock.h"

namespace cairn::master {

void SessionRegistry::AddMissing(SessionId id, std::string client_name, std::string host_id) {
  Session session;
  session.id = id;
  session.client_name = std::move(client_name);
  session.host_id = std::move(host_id);
  session.missing = true;
  session.unclaimed = true;
  if (sessions_.emplace(id, std::move(session)).second) ++missing_;
}

void SessionRegistry::InheritTerm(int64_t lease_ns, int64_t now_ns) {
  const double drift = static_cast<double>(options_.drift_ns) / static_cast<double>(options_.lease_ns);
  inherited_until_ns_ = now_ns + lease_ns + static_cast<int64_t>(drift * static_cast<double>(lease_ns));
}

void SessionRegistry::StartGrace(int64_t now_ns) {
  constexpr int64_t kMostGraceTerms = 12;
  EndGraceAt(std::max(now_ns + options_.lease_ns + options_.drift_ns, inherited_until_ns_));
  grace_limit_ns_ = std::max(grace_end_ns_, now_ns + kMostGraceTerms * options_.lease_ns);
}

// In steps, because each one visits all sessions.
void SessionRegistry::OnArrival(int64_t now_ns) {
  const bool over = grace_end_ns_ <= std::min(now_ns, heard_ns_);
  if (missing_ == 0 || over || grace_end_ns_ == grace_limit_ns_ || grace_end_ns_ - now_ns >= options_.lease_ns / 4) return;
  EndGraceAt(std::min(now_ns + options_.lease_ns / 2, grace_limit_ns_));
  grace_extended_ = true;
}

void SessionRegistry::EndGraceAt(int64_t end_ns) {
  grace_end_ns_ = end_ns;
  for (auto& [id, session] : sessions_) {
    if (session.missing) SetExpiry(session, grace_end_ns_);
  }
}

int64_t SessionRegistry::GraceLeft(int64_t now_ns) const {
  if (!options_.rules.Hold(ServiceRule::kGracePeriod)) return 0;
  const int64_t left = missing_ == 0 ? 0 : std::max<int64_t>(0, grace_end_ns_ - std::min(now_ns, heard_ns_));
  return grace_holds_ == 0 ? left : std::max(left, kNanosPerMilli);
}

Session& SessionRegistry::Add(SessionId id, std::string client_name, std::string host_id, int64_t now_ns) {
  auto [it, inserted] = sessions_.emplace(id, Session{});
  CAIRN_CHECK(inserted, "a session id was used twice");
  Session& session = it->second;
  session.id = id;
  session.client_name = std::move(client_name);
  session.host_id = std::move(host_id);
  Renew(session, now_ns);
  return session;
}

Session* SessionRegistry::Find(SessionId id) {
  auto it = sessions_.find(id);
  return it == sessions_.end() ? nullptr : &it->second;
}

Session* SessionRegistry::FindByChannel(const SessionChannel* channel) {
  auto it = by_channel_.find(channel);
  return it == by_channel_.end() ? nullptr : Find(it->second);
}

void SessionRegistry::Attach(Session& session, std::shared_ptr<SessionChannel> channel, int64_t now_ns) {
  Detach(session);
  by_channel_[channel.get()] = session.id;
  session.channel = std::move(channel);
  if (session.missing) {
    session.missing = false;
    --missing_;
    OnArrival(now_ns);
  }
  Renew(session, now_ns);
}

size_t SessionRegistry::OfHost(const std::string& host) const {
  const auto found = of_host_.find(host);
  return found == of_host_.end() ? 0 : found->second;
}

void SessionRegistry::SetHost(Session& session, std::string host) {
  if (!session.host.empty() && --of_host_[session.host] == 0) of_host_.erase(session.host);
  session.host = std::move(host);
  if (!session.host.empty()) ++of_host_[session.host];
}

void SessionRegistry::SetExpiry(Session& session, int64_t when_ns) {
  session.expires_ns = when_ns;
  first_expiry_ns_ = std::min(first_expiry_ns_, when_ns);
}

void SessionRegistry::MarkPresent(Session& session, int64_t now_ns) {
  if (session.missing) {
    session.missing = false;
    session.returned = true;
    --missing_;
    OnArrival(now_ns);
  }
  session.held = true;
  // A doomed session is refused until its term is over. If each attempt renewed it, that would be never.
  if (session.doomed.empty()) Renew(session, now_ns);
}

void SessionRegistry::MarkMissing(Session& session) {
  if (session.missing || session.ended || !session.returned) return;
  session.missing = true;
  session.returned = false;
  SetExpiry(session, grace_end_ns_);  // held: not before what it brought is applied
  ++missing_;
}

void SessionRegistry::Detach(Session& session) {
  if (session.channel == nullptr) return;
  by_channel_.erase(session.channel.get());
  session.channel.reset();
}

void SessionRegistry::Renew(Session& session, int64_t now_ns) {
  session.renewed_ns = now_ns;
  // A client that missed the answer to its Hello still counts on the inherited term.
  SetExpiry(session, std::max(now_ns + options_.lease_ns + options_.drift_ns, inherited_until_ns_));
}

std::vector<SessionId> SessionRegistry::Expired(int64_t now_ns) const {
  if (now_ns < first_expiry_ns_) return {};
  first_expiry_ns_ = NextDeadline();
  std::vector<SessionId> expired;
  for (const auto& [id, session] : sessions_) {
    if (!session.ended && !session.held && session.expires_ns <= std::min(now_ns, heard_ns_)) expired.push_back(id);
  }
  return expired;
}

void SessionRegistry::End(Session& session) {
  session.ended = true;
  if (session.missing) {
    session.missing = false;
    --missing_;
  }
}

void SessionRegistry::Remove(SessionId id) {
  auto it = sessions_.find(id);
  if (it == sessions_.end()) return;
  Detach(it->second);
  SetHost(it->second, "");
  if (it->second.missing) --missing_;
  courtesy_.erase(id);
  sessions_.erase(it);
}

void SessionRegistry::BeginCourtesy(Session& session, int64_t until_ns) {
  if (std::exchange(session.missing, false)) --missing_;
  session.returned = false;
  session.doomed.clear();
  session.courtesy = true;
  SetExpiry(session, until_ns);
  courtesy_.insert(session.id);
}

void SessionRegistry::EndCourtesy(Session& session, int64_t now_ns) {
  session.courtesy = false;
  session.resumed_ns = now_ns;
  courtesy_.erase(session.id);
  Renew(session, now_ns);
}

bool SessionRegistry::MayContest(SessionId id, int64_t now_ns) const {
  const auto found = sessions_.find(id);
  if (found == sessions_.end() || found->second.courtesy) return false;
  const Session& session = found->second;
  // Clients renew five times per term.
  if (now_ns - session.renewed_ns > options_.lease_ns * 3 / 5) return false;
  return !session.resumed_ns || now_ns - *session.resumed_ns >= reconnect_ns();
}

int64_t SessionRegistry::NextDeadline() const {
  int64_t next = std::numeric_limits<int64_t>::max();
  for (const auto& [id, session] : sessions_) {
    if (!session.ended) next = std::min(next, session.expires_ns);
  }
  return next;
}

size_t SessionRegistry::alive() const {
  return static_cast<size_t>(std::count_if(sessions_.begin(), sessions_.end(),
                                           [](const auto& entry) { return !entry.second.ended && !entry.second.courtesy; }));
}

}  // namespace cairn::master
