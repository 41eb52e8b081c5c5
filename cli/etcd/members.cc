#include "cli/etcd/members.h"

#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <map>
#include <nlohmann/json.hpp>
#include <sstream>

#include "cli/core/process.h"
#include "common/input_text.h"
#include "common/net/unique_fd.h"

namespace cairn::cli {
namespace {

Result<std::string> RunEtcdProgramInto(const std::vector<std::string>& line, const std::string& output_file) {
  constexpr int kPatienceMs = 15'000;
  constexpr int kPollMs = 20;
  // Nothing is inherited: ETCDCTL_* and proxy variables are meant for other clusters.
  CAIRN_ASSIGN_OR_RETURN(const pid_t pid, Spawn(line, output_file, {"ETCDCTL_API=3"}));
  int exit_code = -1;
  for (int waited_ms = 0; ChildEnded(pid, &exit_code).empty(); waited_ms += kPollMs) {
    usleep(kPollMs * 1000);
    if (waited_ms < kPatienceMs) continue;
    kill(pid, SIGKILL);
    waitpid(pid, nullptr, 0);
    return Status(StatusCode::kTimeout, line[0] + " did not finish");
  }
  if (exit_code == 0) return ReadTextFile(output_file);
  return Status(StatusCode::kFailedPrecondition,
                fmt::format("{} failed: {}", line[0], TrimPadding(TailOf(output_file, 1))));
}

Result<std::string> RunEtcdProgram(const std::string& program, std::vector<std::string> arguments) {
  CAIRN_ASSIGN_OR_RETURN(const std::string path, FindEtcdProgram(program));
  arguments.insert(arguments.begin(), path);
  const UniqueFd memory(memfd_create("output", MFD_CLOEXEC));  // works with a full disk, and in a dry run
  if (!memory) return ErrnoStatus(errno, "memfd_create");
  return RunEtcdProgramInto(arguments, fmt::format("/proc/self/fd/{}", memory.fd()));
}

// etcdctl's log lines are JSON too, but have no header.
template <typename T>
Result<T> ReadEtcdctlAnswer(const std::string& output, T (*read)(const nlohmann::json&)) {
  std::istringstream lines(output);
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with("{\"header\"")) continue;
    try {
      return read(nlohmann::json::parse(line));
    } catch (const nlohmann::json::exception&) {
      break;
    }
  }
  return Status(StatusCode::kMalformed, "cannot understand etcdctl's answer " + QuoteInput(output));
}

Result<EtcdPeer> HealthyEtcdPeer(const EtcdMembership& members, uint64_t except) {
  for (const EtcdPeer& member : members) {
    if (member.healthy && member.id != except) return member;
  }
  return Status(StatusCode::kUnavailable, "no other etcd member answers");
}

using MinorVersion = std::pair<int, int>;

MinorVersion MinorVersionOf(const std::string& text) {
  MinorVersion version;
  char dot = 0;
  std::istringstream(text) >> version.first >> dot >> version.second;
  return version;
}

Status RequireEtcdVersion(const std::string& program, MinorVersion least, const std::string& who_needs) {
  CAIRN_ASSIGN_OR_RETURN(const std::string output,
                         RunEtcdProgram(program, {program == "etcd" ? "--version" : "version"}));
  const std::string label = program + " version: ";
  const size_t at = AsciiLower(output).find(label);
  if (at != std::string::npos && MinorVersionOf(output.substr(at + label.size())) >= least)
    return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          fmt::format("{} {} {}.{} or later, but it says {}: install a newer one", who_needs, program,
                      least.first, least.second, QuoteInput(output.substr(0, output.find('\n'))))};
}

Status PeerUrlTaken(const EtcdPeer& other) {
  return {StatusCode::kAlreadyExists, fmt::format("etcd's member {} still has the address {}; move it first",
                                                  other.name, other.peer_url)};
}

}  // namespace

const EtcdPeer* FindEtcdPeer(const EtcdMembership& members, const std::string& peer_url) {
  const auto found = std::ranges::find(members, peer_url, &EtcdPeer::peer_url);
  return found == members.end() ? nullptr : &*found;
}

Result<EtcdMembership> ParseEtcdMembers(const std::string& output) {
  auto parsed = ReadEtcdctlAnswer<EtcdMembership>(output, [](const nlohmann::json& answer) {
    EtcdMembership members;
    for (const nlohmann::json& row : answer.at("members")) {
      EtcdPeer& member = members.emplace_back();
      row.at("ID").get_to(member.id);
      row.at("peerURLs").at(0).get_to(member.peer_url);
      if (row.contains("clientURLs")) row.at("clientURLs").at(0).get_to(member.client_url);
      member.name = row.value("name", "");
      member.learner = row.value("isLearner", false);
    }
    return members;
  });
  if (parsed.ok() && parsed->empty()) return Status(StatusCode::kMalformed, "etcdctl lists no member");
  return parsed;
}

Result<std::string> FindEtcdProgram(const std::string& program) {
  const char* variable = std::getenv("PATH");
  std::istringstream folders(variable != nullptr ? variable : "/usr/local/bin:/usr/bin");
  for (std::string folder; std::getline(folders, folder, ':');) {
    std::string path = folder + "/" + program;
    if (!folder.empty() && access(path.c_str(), X_OK) == 0) return path;
  }
  return Status(StatusCode::kFailedPrecondition,
                fmt::format("several masters need the program {}, which is not in PATH: install version 3.4 "
                            "or later (Debian: {})",
                            program, program == "etcd" ? "etcd-server" : "etcd-client"));
}

Status CheckEtcdVersion(const std::string& program) {
  return RequireEtcdVersion(program, {3, 4}, "several masters need");
}

Status CheckEtcdCanJoin(const std::vector<std::string>& member_versions) {
  if (member_versions.empty()) return Status::Ok();
  const auto lowest = std::ranges::min_element(member_versions, {}, MinorVersionOf);
  return RequireEtcdVersion("etcd", MinorVersionOf(*lowest), "the other masters' version requires");
}

Result<std::string> Etcdctl::Run(const std::string& url, std::vector<std::string> arguments) const {
  arguments.insert(arguments.end(), {"--endpoints=" + url, "--dial-timeout=2s", "--command-timeout=2s"});
  arguments.insert(arguments.end(), tls_flags_.begin(), tls_flags_.end());
  return RunEtcdProgram("etcdctl", std::move(arguments));
}

Result<uint64_t> Etcdctl::Probe(const std::string& url) const {
  CAIRN_ASSIGN_OR_RETURN(const std::string output, Run(url, {"get", "health", "--write-out=json"}));
  return ReadEtcdctlAnswer<uint64_t>(output, [](const nlohmann::json& answer) {
    return answer.at("header").at("member_id").get<uint64_t>();
  });
}

Result<EtcdMembership> Etcdctl::ListAt(const std::string& url, const std::string& name_suffix) const {
  CAIRN_ASSIGN_OR_RETURN(const std::string output, Run(url, {"member", "list", "--write-out=json"}));
  CAIRN_ASSIGN_OR_RETURN(EtcdMembership members, ParseEtcdMembers(output));
  if (std::ranges::any_of(members, [&](const EtcdPeer& each) { return each.name.ends_with(name_suffix); }))
    return members;
  return Status(StatusCode::kWrongCluster, "it belongs to another etcd cluster");
}

Result<EtcdMembership> Etcdctl::List(const std::vector<std::string>& client_urls,
                                     const std::string& name_suffix) const {
  std::map<std::string, Result<uint64_t>> probed;  // a dead member costs its timeout only once
  const auto probe = [&](const std::string& url) {
    if (!probed.contains(url)) probed.emplace(url, Probe(url));
    return probed.at(url);
  };
  Status last(StatusCode::kUnavailable, "none is known");
  for (const std::string& url : client_urls) {
    // etcd 3.4 lists what the member has applied, even if it is cut off. The read makes it catch up first.
    const Status current = probe(url).status();
    Result<EtcdMembership> members = current.ok() ? ListAt(url, name_suffix) : current;
    if (!members.ok()) {
      last = members.status().WithContext(url);
      continue;
    }
    for (EtcdPeer& member : *members) {
      if (member.learner || member.client_url.empty()) continue;
      const Result<uint64_t> id = probe(member.client_url);
      member.healthy = id.ok() && *id == member.id;
    }
    return members;
  }
  return last.WithContext("no etcd member answers with a quorum");
}

Status Etcdctl::Add(const EtcdMembership& members, const EtcdPeer& added) const {
  CAIRN_ASSIGN_OR_RETURN(const EtcdPeer other, HealthyEtcdPeer(members, 0));
  return Run(other.client_url, {"member", "add", added.name, "--peer-urls=" + added.peer_url,
                                fmt::format("--learner={}", added.learner), "--write-out=json"})
      .status();
}

Status Etcdctl::CheckPeerUrlIsFree(const std::string& client_url, const std::string& name,
                                   const std::string& peer_url) const {
  const auto members = ListAt(client_url, "");
  const EtcdPeer* other = members.ok() ? FindEtcdPeer(*members, peer_url) : nullptr;
  return other == nullptr || other->name == name ? Status::Ok() : PeerUrlTaken(*other);
}

Status Etcdctl::SetPeerUrl(const std::vector<std::string>& client_urls, const std::string& name,
                           const std::string& peer_url) const {
  std::string last = "no member is known";
  for (const std::string& url : client_urls) {
    const Status current = Probe(url).status();
    const Result<EtcdMembership> members = current.ok() ? ListAt(url, "") : current;
    if (!members.ok()) {
      last = url + ": " + members.status().message();
      continue;
    }
    const auto own = std::ranges::find(*members, name, &EtcdPeer::name);
    if (own == members->end())
      return {StatusCode::kNotFound, fmt::format("etcd at {} has no member {}", url, name)};
    if (own->peer_url == peer_url) return Status::Ok();
    if (const EtcdPeer* other = FindEtcdPeer(*members, peer_url)) return PeerUrlTaken(*other);
    const auto updated =
        Run(url, {"member", "update", fmt::format("{:x}", own->id), "--peer-urls=" + peer_url});
    return updated.ok() ? Status::Ok() : Status(StatusCode::kUnavailable, updated.status().message());
  }
  return {StatusCode::kUnavailable, last};
}

Status Etcdctl::Promote(const EtcdMembership& members, uint64_t id) const {
  CAIRN_ASSIGN_OR_RETURN(const EtcdPeer other, HealthyEtcdPeer(members, id));
  return Run(other.client_url, {"member", "promote", fmt::format("{:x}", id)}).status();
}

Status Etcdctl::Remove(const EtcdMembership& members, uint64_t id) const {
  CAIRN_ASSIGN_OR_RETURN(const EtcdPeer other, HealthyEtcdPeer(members, id));
  // A follower refuses this. If a leader fails to hand over, its removal costs an election.
  if (const auto going = std::ranges::find(members, id, &EtcdPeer::id);
      going != members.end() && going->healthy)
    (void)Run(going->client_url, {"move-leader", fmt::format("{:x}", other.id)});
  return Run(other.client_url, {"member", "remove", fmt::format("{:x}", id)}).status();
}

}  // namespace cairn::cli
