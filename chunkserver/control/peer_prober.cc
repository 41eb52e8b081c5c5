#include "chunkserver/control/peer_prober.h"

#include <algorithm>
#include <vector>

#include "common/net/name_cache.h"
#include "common/wire/messages.h"

namespace cairn::chunkserver {
namespace {

constexpr int64_t kPeerProbePeriodNanos = 10 * kNanosPerSecond;
constexpr int64_t kFirstPeerProbeNanos = 3 * kNanosPerSecond;
constexpr int64_t kPeerProbeTimeoutMs = 2'000;
constexpr int kPeerFailuresInARow = 3;
constexpr size_t kPeerProbesPerRound = 8;
constexpr int kMaxPeerReports = 64;

}  // namespace

void PeerProber::Target::Note(const Status& status, int64_t now_ns) {
  failures = status.ok() ? 0 : std::min(failures + 1, kPeerFailuresInARow);
  report.set_problem(failures == kPeerFailuresInARow ? status.message() : "");
  due_ns = now_ns + (status.ok() ? kPeerProbePeriodNanos : kNanosPerSecond);
}

PeerProber::PeerProber(const std::shared_ptr<identity::Keyring>& keyring, const Clock* clock)
    : probe_master_(identity::ProberOf(keyring)),
      clock_(*clock),
      client_(loop_.loop(), {.kind = wire::PeerKind::kTool,
                             .name = "a chunkserver's probe",
                             .connect_timeout_ms = kPeerProbeTimeoutMs,
                             .backoff_max_ms = 100,
                             .socket_buffer_bytes = 0,
                             .security = keyring}) {
  thread_.Start([this] { Run(); });
}

PeerProber::~PeerProber() {
  thread_.Stop();
  loop_.Stop();
}

void PeerProber::SetMasters(Uuid cluster, const proto::MasterDirectory& directory) {
  client_.SetCluster(cluster);
  const MutexLock lock(mu_);
  std::erase_if(masters_,
                [&](const auto& each) { return std::ranges::count(directory.addresses(), each.first) == 0; });
  for (const std::string& address : directory.addresses()) {
    const Target fresh{.due_ns = clock_.NowNanos() + kFirstPeerProbeNanos};
    masters_.try_emplace(address, fresh).first->second.report.set_address(address);
  }
}

void PeerProber::SetServer(ServerId server, const std::string& address) {
  net::PrefetchAddress(address);
  const MutexLock lock(mu_);
  Target& target = servers_[server];
  if (target.report.address() == address) return;
  target = {.due_ns = clock_.NowNanos() + kFirstPeerProbeNanos};
  target.report.set_server(server.value());
  target.report.set_address(address);
}

void PeerProber::Report(proto::Heartbeat* heartbeat) const {
  const MutexLock lock(mu_);
  for (const auto& [server, target] : servers_) {
    if (!target.report.problem().empty() && heartbeat->peers_size() < kMaxPeerReports)
      *heartbeat->add_peers() = target.report;
  }
  for (const auto& [address, target] : masters_) *heartbeat->add_peers() = target.report;
}

void PeerProber::ProbeServers() {
  for (size_t i = 0; i < kPeerProbesPerRound; ++i) {
    net::Peer peer;
    {
      const MutexLock lock(mu_);
      const auto next =
          std::ranges::min_element(servers_, {}, [](const auto& each) { return each.second.due_ns; });
      if (next == servers_.end() || next->second.due_ns > clock_.NowNanos()) return;
      next->second.due_ns = INT64_MAX;
      peer = {next->first, next->second.report.address()};
    }
    const auto done = [this, server = peer.server](const Status& status, std::span<const std::byte>,
                                                   const net::SharedBytes&) {
      if (status.ok()) client_.Disconnect(server, "the probe is over");
      const MutexLock lock(mu_);
      servers_[server].Note(status, clock_.NowNanos());
    };
    client_.Call(peer, wire::MessageType::kQuery, net::SharedBytes::Own(wire::Encode(wire::QueryRequest())),
                 {}, loop_.loop()->clock()->NowNanos() + kPeerProbePeriodNanos, done);
  }
}

void PeerProber::ProbeNextMaster() {
  std::string address;
  {
    const MutexLock lock(mu_);
    const auto next =
        std::ranges::min_element(masters_, {}, [](const auto& each) { return each.second.due_ns; });
    if (next == masters_.end() || next->second.due_ns > clock_.NowNanos()) return;
    address = next->first;
  }
  const auto probe =
      probe_master_(address, kPeerProbeTimeoutMs, [this, end_ns = clock_.NowNanos() + kPeerProbePeriodNanos] {
        return thread_.stopping() || clock_.NowNanos() > end_ns;
      });
  const MutexLock lock(mu_);
  const auto found = masters_.find(address);
  if (found == masters_.end()) return;
  found->second.Note(probe.status(), clock_.NowNanos());
  found->second.report.set_master_name(probe.ok() ? probe->name() : "");
}

void PeerProber::Run() {
  pthread_setname_np(pthread_self(), "probe-peers");
  do {
    ProbeServers();
    ProbeNextMaster();
  } while (thread_.Sleep(kNanosPerSecond / 2));
}

}  // namespace cairn::chunkserver
