#include <fcntl.h>
#include <fmt/format.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <deque>
#include <future>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "cli/core/mount_query.h"
#include "cli/doctor/checks.h"
#include "common/clock.h"
#include "common/net/name_cache.h"
#include "common/net/tls_connect.h"
#include "common/net/unique_fd.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {
namespace {

// Reports problems only.
DoctorResults TryAddress(const std::string& address, const std::string& who) {
  const Clock& clock = *SystemClock::Get();
  const int64_t began_ns = clock.NowNanos();
  const auto where = net::ParseHostPort(address);
  const auto found =
      where.ok()
          ? net::ResolveCached(*where, [&] { return clock.NowNanos() - began_ns > 7 * kNanosPerSecond; })
          : where.status();
  if (!found.ok())
    return {{"names", CheckState::kCritical,
             fmt::format("{}: {}; check DNS or /etc/hosts", who, found.status().message())}};
  DoctorResults results;
  for (const net::SocketAddress& one : *found) {
    const auto stream = net::DialStream(one.ToString(), {}, 3'000);
    if (stream.ok()) continue;
    results.push_back({"ports", CheckState::kWarning,
                       fmt::format("{} at {}: {}; check that it runs, its --listen and the firewalls", who,
                                   one.ToString(), stream.status().message())});
  }
  return results;
}

}  // namespace

void CheckKernelAndFuse(DoctorResults& results) {
  utsname machine{};
  uname(&machine);
  const bool tested = strverscmp(machine.release, "6.1") >= 0;
  results.push_back({"kernel", tested ? CheckState::kOk : CheckState::kWarning,
                     fmt::format("Linux {}, pages of {} KiB{}", machine.release, getpagesize() >> 10,
                                 tested ? "" : "; mounts are tested from Linux 6.1")});
  const UniqueFd device(open("/dev/fuse", O_RDWR | O_CLOEXEC));
  if (!device) {
    results.push_back({"fuse", CheckState::kWarning,
                       ErrnoStatus(errno, "open /dev/fuse").message() +
                           "; to mount here, load the module fuse and allow that device"});
  } else if (geteuid() != 0 && access("/usr/bin/fusermount3", X_OK) != 0) {
    results.push_back({"fuse", CheckState::kWarning, "fusermount3 is missing; to mount here, install fuse3"});
  } else {
    results.push_back({"fuse", CheckState::kOk, "/dev/fuse can be opened"});
  }
}

void CheckMounts(DoctorResults& results) {
  std::set<std::string> asked;  // bind mounts share a process
  for (const fuse::MountInfo& mount : fuse::AllMounts()) {
    if (!asked.insert(mount.device).second) continue;
    const auto answer = AskMount(mount.device);
    if (!answer.ok()) continue;
    for (const std::string& warning : MountWarnings(nlohmann::json::parse(*answer, nullptr, false)))
      results.push_back({"mounts", CheckState::kWarning, mount.mountpoint + ": " + warning});
  }
}

void CheckNamesAndPorts(const std::vector<std::string>& masters, const proto::StatusResponse& status,
                        DoctorResults& results) {
  constexpr size_t kAtOnce = 32;
  std::map<std::string, std::string> targets;
  // Of two masters, one has just answered, and the other is not started until there is a third.
  const bool one_waits = std::ranges::any_of(status.notes(), [](const std::string& note) {
    return note.starts_with("failover waits for a third master");
  });
  for (const std::string& address : masters) {
    if (!one_waits) targets[address] = "master " + address;
  }
  // Nobody is given a single master's own address, which may be a wildcard.
  for (const proto::MasterStatus& master : status.master_group().masters()) {
    if (status.master_group().has_etcd()) targets[master.address()] = "master " + master.name();
  }
  for (const proto::ServerStatus& server : status.servers())
    targets[server.address()] = ToString(ServerId(server.server()));

  std::map<std::string, size_t> problems;
  std::deque<std::future<DoctorResults>> running;
  for (auto next = targets.begin(); next != targets.end() || !running.empty(); running.pop_front()) {
    for (; next != targets.end() && running.size() < kAtOnce; ++next)
      running.push_back(std::async(TryAddress, next->first, next->second));
    for (DoctorResult& result : running.front().get()) {
      ++problems[result.check];
      results.push_back(std::move(result));
    }
  }
  if (!problems.contains("names"))
    results.push_back({"names", CheckState::kOk, "all masters and chunkservers resolve"});
  if (problems.empty())
    results.push_back(
        {"ports", CheckState::kOk, fmt::format("all {} addresses accept connections", targets.size())});
}

}  // namespace cairn::cli
