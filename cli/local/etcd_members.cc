#include "cli/local/etcd_members.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>

#include "cli/core/process.h"
#include "cli/core/waiting.h"
#include "cli/etcd/certificates.h"
#include "cli/etcd/members.h"
#include "common/clock.h"
#include "common/daemon.h"
#include "common/durable_files.h"
#include "common/security/certificates.h"

namespace cairn::cli {
namespace {

constexpr int64_t kReadmitTimeoutMs = 20'000;
constexpr int64_t kLocalEtcdCertificateSeconds = int64_t{20} * 365 * 24 * 3600;

std::string EtcdTlsFolder(const LocalLayout& layout) { return layout.directory() + "/etcd-tls"; }

EtcdTlsFiles LocalEtcdFiles(const LocalLayout& layout) {
  const std::string folder = EtcdTlsFolder(layout);
  return {.authority = folder + "/ca.pem", .certificate = folder + "/cert.pem", .key = folder + "/key.pem"};
}

std::string EtcdUrl(const LocalLayout& layout, const std::string& address) {
  return (layout.etcd_tls ? "https://" : "http://") + address;
}

Status TryToReadmit(const LocalLayout& layout, const LocalPart& member) {
  const Etcdctl etcdctl(EtcdClientTlsFlags(layout, "--"));
  std::vector<std::string> urls;
  for (const std::string& address : layout.AddressesOf(PartKind::kEtcd)) {
    if (address != member.address) urls.push_back(EtcdUrl(layout, address));
  }
  CAIRN_ASSIGN_OR_RETURN(const EtcdMembership members, etcdctl.List(urls));
  const std::string peer_url = EtcdUrl(layout, member.peer);
  if (const EtcdPeer* former = FindEtcdPeer(members, peer_url))
    CAIRN_RETURN_IF_ERROR(etcdctl.Remove(members, former->id));
  return etcdctl.Add(members, {.name = member.name, .peer_url = peer_url});
}

}  // namespace

Status EnsureEtcdCertificates(const LocalLayout& layout) {
  const std::string folder = EtcdTlsFolder(layout);
  if (!layout.etcd_tls || access((folder + "/ca.pem").c_str(), F_OK) == 0) return Status::Ok();
  EtcdCertificateOrder order{.hosts = {"127.0.0.1"},
                             .now_unix_seconds = SystemClock::Get()->WallNanos() / kNanosPerSecond,
                             .lifetime_seconds = kLocalEtcdCertificateSeconds};
  CAIRN_ASSIGN_OR_RETURN(order.seed, security::NewPrivateKey());  // any secret will do
  CAIRN_ASSIGN_OR_RETURN(const EtcdPems made, RenewedEtcdPems({}, order));

  const std::string draft = folder + ".new";
  if (mkdir(draft.c_str(), 0700) != 0 && errno != EEXIST) return ErrnoStatus(errno, "mkdir " + draft);
  CAIRN_RETURN_IF_ERROR(WriteFileAtomically(draft + "/ca.pem", made.authority));
  CAIRN_RETURN_IF_ERROR(WriteFileAtomically(draft + "/cert.pem", made.certificate));
  CAIRN_RETURN_IF_ERROR(WriteFileAtomically(draft + "/key.pem", made.key));
  if (chmod((draft + "/key.pem").c_str(), 0600) != 0) return ErrnoStatus(errno, "chmod in " + draft);
  CAIRN_RETURN_IF_ERROR(SyncTree(draft));
  if (rename(draft.c_str(), folder.c_str()) != 0)
    return ErrnoStatus(errno, "create " + folder + ", which must be absent or empty");
  return SyncDirectory(layout.directory());
}

std::vector<std::string> EtcdClientTlsFlags(const LocalLayout& layout, const std::string& prefix) {
  if (!layout.etcd_tls) return {};
  return EtcdFlags(prefix, LocalEtcdFiles(layout).ForClient());
}

Result<std::string> FindEtcd() { return FindEtcdProgram("etcd"); }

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
  if (!layout.etcd_tls) return line;
  for (const std::string& flag : EtcdFlags("--", LocalEtcdFiles(layout).ForMember())) line.push_back(flag);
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
  CAIRN_RETURN_IF_ERROR(FindEtcdProgram("etcdctl").status());
  Status last;
  // etcd changes its membership only when the members have been connected for five seconds.
  const auto readmitted = [&] {
    last = TryToReadmit(layout, member);
    return last.ok();
  };
  if (WaitUntil(kReadmitTimeoutMs, readmitted, 500)) return Status::Ok();
  return last.WithContext("it has no data, and can join again only while all other etcd members run");
}

}  // namespace cairn::cli
