#include "master/health/peer_findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "common/escape.h"
#include "master/sessions/session_registry.h"

namespace cairn::master {
namespace {

class Complaints {
 public:
  void Add(ServerId by, const std::string& problem) {
    if (++count_ <= kNamed) names_ += (names_.empty() ? "" : ", ") + ToString(by);
    if (problem_.empty()) problem_ = problem.substr(0, kMaxProblemBytes);
  }

  std::string About(const std::string& whom, const char* remedy) const {
    if (count_ == 0) return {};
    const std::string more = count_ > kNamed ? fmt::format(" and {} more", count_ - kNamed) : "";
    return EscapeInvalidUtf8(
        fmt::format("{}{} cannot reach {} ({}); {}", names_, more, whom, problem_, remedy));
  }

 private:
  static constexpr size_t kNamed = 3;
  static constexpr size_t kMaxProblemBytes = 300;

  size_t count_ = 0;
  std::string names_;
  std::string problem_;
};

// Clones that have taken turns may each hold only copies.
std::string TwinText(const ServerInfo& server) {
  if (server.twin.shares_disk)
    return " has a clone: it also runs at " + server.twin.where +
           ", and either may be the copy; stop the copy, and keep its data until the cluster is healthy";
  return " is split: other disks of it are at " + server.twin.where +
         "; restart that chunkserver with --adopt " + ToString(server.id) +
         " so that their replicas count again";
}

}  // namespace

void AddPeerFindings(const ServerRegistry& servers, int64_t now_ns, proto::StatusResponse* status) {
  std::map<ServerId, Complaints> unreached;
  for (const auto& [id, server] : servers.all()) {
    if (!server.up) continue;
    // Not a quick restart: the first process was heard well after the second one came.
    if (server.twin.first_ns != 0 && server.heard_ns - server.twin.first_ns > kPeerReportAgeNanos / 4 &&
        now_ns - server.twin.last_ns < kPeerReportAgeNanos) {
      status->add_reasons(EscapeInvalidUtf8(servers.Describe(id) + TwinText(server)));
    }
    for (const proto::PeerReport& report : server.peers) {
      const ServerInfo* peer = servers.Find(ServerId(report.server()));
      if (peer == nullptr || !peer->up || !peer->unreachable.empty() || peer->address != report.address())
        continue;
      // All servers register together with a new leader, which says nothing about their links.
      const bool returned =
          !peer->downs_ns.empty() || peer->registered_ns - server.registered_ns > kPeerReportAgeNanos / 4;
      if (returned && now_ns - peer->registered_ns < kPeerReportAgeNanos) continue;
      unreached[peer->id].Add(id, report.problem());
    }
  }
  for (const auto& [id, complaints] : unreached)
    status->add_reasons(complaints.About(
        ToString(id), "repair needs that link: check the network and firewalls between them"));
}

void AddClockFindings(const SessionRegistry& sessions, int64_t limit_ms, proto::StatusResponse* status) {
  constexpr uint64_t kNamedClients = 3;
  uint64_t ahead = 0, behind = 0;
  for (const auto& [id, session] : sessions.all()) {
    const int64_t skew_ms = session.clock_skew_ms;
    if (session.channel == nullptr || (skew_ms >= -limit_ms && skew_ms <= limit_ms)) continue;
    if (++(skew_ms > 0 ? ahead : behind) > kNamedClients) continue;
    *(skew_ms > 0 ? status->add_warnings() : status->add_notes()) = EscapeInvalidUtf8(
        fmt::format("the clock of client {} (session {}) is {:.1f} s {}; check the time service on both",
                    session.client_name, id.value(), std::abs(static_cast<double>(skew_ms)) / 1000,
                    skew_ms > 0 ? "ahead of the master's, so incremental backups made there can miss changes"
                                : "behind the master's, which sets all file times"));
  }
  const uint64_t count = ahead + behind;
  if (count > kNamedClients)
    status->add_notes(
        fmt::format("the clocks of {} clients differ from the master's: see `cairn session list`", count));
  status->set_skewed_sessions(count);
}

std::string WhoCannotReach(const ServerRegistry& servers, const std::string& name,
                           const std::string& address) {
  Complaints complaints;
  for (const auto& [id, server] : servers.all()) {
    for (const proto::PeerReport& report : server.peers) {
      if (!server.up || report.server() != 0 || report.address() != address) continue;
      if (!report.problem().empty()) {
        complaints.Add(id, report.problem());
      } else if (!report.master_name().empty() && report.master_name() != name) {
        complaints.Add(id, "master " + report.master_name() + " answers there");
      }
    }
  }
  return complaints.About("it", "check its firewall, --listen and --advertise");
}

std::string ClientsThatCannotReach(const SessionRegistry& sessions, const std::string& address) {
  std::string first;
  size_t count = 0;
  for (const auto& [id, session] : sessions.all()) {
    if (session.channel == nullptr || std::ranges::count(session.unreached_masters, address) == 0) continue;
    if (++count == 1) first = fmt::format("session {} at {}", id.value(), session.host);
  }
  if (count == 0) return {};
  return EscapeInvalidUtf8(
      fmt::format("a takeover would cut off {}{}, which cannot reach it; run `cairn doctor` there, and check "
                  "its firewall and name service",
                  first, count == 1 ? "" : fmt::format(" and {} more", count - 1)));
}

}  // namespace cairn::master
