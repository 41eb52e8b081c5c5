#include "master/health/findings.h"

#include <map>
#include <set>
#include <string>
#include <string_view>

#include "common/escape.h"
#include "common/replication/loss_advice.h"
#include "master/health/policy_census.h"
#include "master/servers/usable_space.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

// Whether a host, or host:port, means "this machine" to whoever connects to it.
bool MeansOwnMachine(std::string_view address) {
  for (const char* prefix : {"127.", "localhost:", "0.0.0.0:", "[::1]", "[::]", "::ffff:127."}) {
    if (address.starts_with(prefix)) return true;
  }
  return address == "::1";
}

// A peer that cannot use the server's loopback address, although the master can; empty: there is none.
std::string PeerOnOtherMachine(const ServerInfo& server, const ServerRegistry& servers,
                               const SessionRegistry& sessions) {
  const auto elsewhere = [&](const std::string& host_id, const std::string& address) {
    return !host_id.empty() && host_id != server.host_id && !address.empty() && !MeansOwnMachine(address);
  };
  for (const auto& [id, other] : servers.all()) {
    if (other.up && elsewhere(other.host_id, other.address)) return ToString(id);
  }
  for (const auto& [id, session] : sessions.all()) {
    if (!session.courtesy && elsewhere(session.host_id, session.host)) return "the client at " + session.host;
  }
  return {};
}

std::string AddressProblem(const ServerInfo& server, const ServerRegistry& servers,
                           const SessionRegistry& sessions) {
  if (!server.unreachable.empty()) return UnreachableText(server);
  if (!MeansOwnMachine(server.address)) return {};
  const std::string peer = PeerOnOtherMachine(server, servers, sessions);
  if (peer.empty()) return {};
  return ToString(server.id) + " advertises the loopback address " + server.address + ", but " + peer +
         " is on another machine; set its --listen and --advertise";
}

void AddSharedStorage(const ServerRegistry& servers, proto::StatusResponse* status) {
  std::set<ServerId> sharing;
  for (const std::set<ServerId>& group : ServersSharingStorage(servers)) {
    std::string names;
    for (const ServerId id : group) names += (names.empty() ? "" : ", ") + ToString(id);
    status->add_notes(names +
                      " share one file system: its space counts once, and their copies fail together");
    sharing.insert(group.begin(), group.end());
  }
  for (proto::ServerStatus& server : *status->mutable_servers()) {
    server.set_shares_storage(sharing.contains(ServerId(server.server())));
  }
}

void AddClonedMachines(const ServerRegistry& servers, proto::StatusResponse* status) {
  std::map<std::string, std::map<std::string, ServerId>> boots_by_host;
  for (const auto& [id, server] : servers.all()) {
    if (server.up && !server.host_id.empty()) boots_by_host[server.host_id].try_emplace(server.boot_id, id);
  }
  for (const auto& [host, boots] : boots_by_host) {
    if (boots.size() < 2) continue;
    std::set<ServerId> ids;
    for (const auto& [boot, id] : boots) ids.insert(id);
    std::string names;
    for (const ServerId id : ids) names += (names.empty() ? "" : ", ") + ToString(id);
    status->add_notes(names +
                      " run on different machines with one machine id, so placement takes them for one host: "
                      "give each its own /etc/machine-id, and restart its servers and mounts");
  }
}

void AddLossAdvice(proto::StatusResponse* status) {
  if (status->chunks_damaged() == 0 && status->chunks_below_quorum() == 0) return;
  replication::AbsentServers absent;
  for (const proto::ServerStatus& server : status->servers()) absent.Add(server);
  if (absent.empty()) return;
  std::string text = "if files cannot be read, go in this order:";
  int number = 0;
  for (const std::string& step : replication::LossAdvice(absent)) {
    text += number == 0 ? " (" : "; (";
    text += std::to_string(++number) + ") " + step;
  }
  status->add_notes(text);
}

}  // namespace

void AddServerFindings(const ServerRegistry& servers, const SessionRegistry& sessions,
                       proto::StatusResponse* status) {
  AddLossAdvice(status);
  for (proto::ServerStatus& shown : *status->mutable_servers()) {
    const ServerInfo* server = servers.Find(ServerId(shown.server()));
    if (server == nullptr || !server->up) continue;
    shown.set_unreachable(EscapeInvalidUtf8(AddressProblem(*server, servers, sessions)));
    if (!shown.unreachable().empty()) status->add_reasons(shown.unreachable());
    for (const auto& [id, old] : servers.all()) {
      if (old.up || old.mode == proto::SERVER_REMOVED || old.address != server->address) continue;
      status->add_warnings(ToString(server->id) + " has the address of " + ToString(id) +
                           ", which is down: check that its disks are mounted, or remove " + ToString(id));
    }
    for (const proto::DiskInfo& disk : server->disks) {
      if (!IsHung(disk)) continue;
      status->add_reasons(ToString(server->id) + " disk " + disk.path() + " is hung: " + HungText(disk));
    }
  }
  AddSharedStorage(servers, status);
  AddClonedMachines(servers, status);
}

void AddPolicyFindings(proto::StatusResponse* status) {
  for (const proto::PolicyStatus& policy : status->policies()) {
    if (policy.problem().empty()) continue;
    std::string text = "below " + policy.path();
    if (policy.directories() > 1) text += " (and " + std::to_string(policy.directories() - 1) + " more)";
    text += " " + policy.problem();
    if (policy.satisfiable() && policy.writable()) {
      status->add_warnings(text);
    } else {
      status->add_reasons(text);
    }
  }
  if (static_cast<size_t>(status->policies_size()) >= PolicyCensus::kMaxRules) {
    status->add_warnings("only the first " + std::to_string(PolicyCensus::kMaxRules) +
                         " different policies are checked against the servers");
  }
  const proto::PolicyStatus& root = status->policies(0);
  const uint64_t fillable = root.usable_bytes() * root.policy().replicas();
  if (root.satisfiable() && root.policy().storage_class().empty() && fillable < status->raw_bytes() / 5 * 4) {
    status->add_notes("the policy of / can fill only " + std::to_string(fillable >> 20) + " of " +
                      std::to_string(status->raw_bytes() >> 20) + " MiB raw: the " +
                      root.policy().failure_domain() + "s differ in size or are being drained");
  }
}

}  // namespace cairn::master
