#include "cli/local/etcd_members.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cstdlib>
#include <sstream>

#include "cli/core/process.h"
#include "cli/local/etcd_certificates.h"
#include "cli/local/waiting.h"

namespace cairn::cli {
namespace {

constexpr int64_t kReadmitTimeoutMs = 20'000;

Result<std::string> FindInPath(const std::string& program, const std::string& package) {
  const char* variable = std::getenv("PATH");
  std::istringstream folders(variable != nullptr ? variable : "/usr/local/bin:/usr/bin");
  for (std::string folder; std::getline(folders, folder, ':');) {
    std::string path = folder + "/" + program;
    if (!folder.empty() && access(path.c_str(), X_OK) == 0) return path;
  }
  return Status(StatusCode::kFailedPrecondition,
                fmt::format("several masters need the program {}, which is not in PATH: install version 3.4 "
                            "or later (Debian: {})",
                            program, package));
}

Status TryToReadmit(const std::string& etcdctl, const LocalLayout& layout, const LocalPart& member) {
  const auto run = [&](std::vector<std::string> line) {
    line.insert(line.begin(), {etcdctl, "--endpoints=" + EtcdEndpoints(layout), "member"});
    for (const std::string& flag : EtcdClientTlsFlags(layout, "--")) line.push_back(flag);
    return RunForOutput(line, layout.ErrorFile(member.name), EtcdEnvironment(layout, member.name));
  };
  CAIRN_ASSIGN_OR_RETURN(const std::string list, run({"list"}));
  std::istringstream rows(list);  // id, state, name, peer URL, client URL, ...
  for (std::string row; std::getline(rows, row);) {
    if (row.find(", " + EtcdUrl(layout, member.peer) + ",") == std::string::npos) continue;
    CAIRN_RETURN_IF_ERROR(run({"remove", row.substr(0, row.find(','))}).status());
  }
  return run({"add", member.name, "--peer-urls=" + EtcdUrl(layout, member.peer)}).status();
}

}  // namespace

Result<std::string> FindEtcd() { return FindInPath(BinaryName(PartKind::kEtcd), "etcd-server"); }

std::string EtcdEndpoints(const LocalLayout& layout) {
  return fmt::format("{}", fmt::join(layout.AddressesOf(PartKind::kEtcd), ","));
}

Result<std::vector<std::string>> EtcdCommandLine(const LocalLayout& layout, const LocalPart& member,
                                                 bool joins) {
  CAIRN_ASSIGN_OR_RETURN(const std::string binary, FindEtcd());
  std::string peers;
  for (const std::string& name : layout.NamesOf(PartKind::kEtcd))
    peers += (peers.empty() ? "" : ",") + name + "=" + EtcdUrl(layout, layout.Find(name)->peer);
  // scripts/systemd/etcd.conf has the same tuning, and explains it.
  std::vector<std::string> line{binary,
                                "--name=" + member.name,
                                "--data-dir=" + layout.DataDirectory(member.name),
                                "--listen-client-urls=" + EtcdUrl(layout, member.address),
                                "--advertise-client-urls=" + EtcdUrl(layout, member.address),
                                "--listen-peer-urls=" + EtcdUrl(layout, member.peer),
                                "--initial-advertise-peer-urls=" + EtcdUrl(layout, member.peer),
                                "--initial-cluster=" + peers,
                                joins ? "--initial-cluster-state=existing" : "--initial-cluster-state=new",
                                "--heartbeat-interval=50",
                                "--election-timeout=500",
                                "--pre-vote=true",
                                "--snapshot-count=5000",
                                "--max-wals=2",
                                "--backend-batch-interval=1s",
                                "--enable-grpc-gateway=false",
                                "--logger=zap",
                                "--log-outputs=stderr"};
  for (const std::string& flag : EtcdServerTlsFlags(layout)) line.push_back(flag);
  return line;
}

std::vector<std::string> EtcdEnvironment(const LocalLayout& layout, const std::string& name) {
  std::vector<std::string> environment{std::string(kPidFileVariable) + "=" + layout.PidFile(name)};
  // etcd 3.4 starts on some processors only with this one.
  if (const char* arch = std::getenv("ETCD_UNSUPPORTED_ARCH"))
    environment.push_back(std::string("ETCD_UNSUPPORTED_ARCH=") + arch);
  return environment;
}

bool HasEtcdData(const LocalLayout& layout, const std::string& name) {
  return access((layout.DataDirectory(name) + "/member/wal").c_str(), F_OK) == 0;
}

std::string WipedEtcdMember(const LocalLayout& layout) {
  std::vector<std::string> names = layout.NamesOf(PartKind::kEtcd);
  std::erase_if(names, [&layout](const std::string& name) { return HasEtcdData(layout, name); });
  return names.size() == 1 ? names.front() : "";
}

Status ReadmitEtcdMember(const LocalLayout& layout, const LocalPart& member) {
  CAIRN_ASSIGN_OR_RETURN(const std::string etcdctl, FindInPath("etcdctl", "etcd-client"));
  Status last;
  // etcd changes its membership only when the members have been connected for five seconds.
  const auto readmitted = [&] {
    last = TryToReadmit(etcdctl, layout, member);
    return last.ok();
  };
  if (WaitUntil(kReadmitTimeoutMs, readmitted, 500)) return Status::Ok();
  return last.WithContext("it has no data, and can join again only while all other etcd members run");
}

}  // namespace cairn::cli
