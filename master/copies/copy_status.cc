#include "master/copies/copy_status.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string>
#include <vector>

#include "common/escape.h"
#include "master/copies/copy_keeper.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"

namespace cairn::master {
namespace {

constexpr int64_t kPromisedAgeSeconds = 60;
constexpr int64_t kRefusedAgeSeconds = 5;     // of a copy whose server has failed a command
constexpr int64_t kFirstListingSeconds = 10;  // of a new leader, which knows nothing of the copies before

std::string StateOfCopy(const CopyHost& host, const KnownCopy& copy, int64_t now_seconds) {
  if (copy.kind == CopyKind::kEarlier || copy.kind == CopyKind::kOtherKey) return "earlier";
  if (!copy.complete()) return "copying";
  if (copy.kind == CopyKind::kStuck) return "outdated";
  const int64_t allowed = host.problem.empty() ? kPromisedAgeSeconds : kRefusedAgeSeconds;
  return now_seconds - copy.current_unix_seconds <= allowed ? "current" : "behind";
}

// Why a holder has no current copy.
std::string HindranceOf(const CopyKeeper& keeper, const ServerRegistry& servers, ServerId server) {
  const auto host = keeper.table().hosts.find(server);
  const std::string name = ToString(server);
  if (!servers.IsUp(server)) return name + " is down";
  if (host != keeper.table().hosts.end() && !host->second.problem.empty())
    return name + ": " + EscapeLine(host->second.problem);
  return name + " is being brought up to date";
}

void WarnOfCopies(const CopyKeeper& keeper, const ServerRegistry& servers, proto::StatusResponse* response) {
  const proto::MetadataCopies& status = response->metadata().copies();
  std::vector<std::string> hindrances;
  bool refused = false;
  for (const uint32_t holder : keeper.table().history.holders()) {
    const auto current = [holder](const auto& copy) {
      return copy.server() == holder && copy.state() == "current";
    };
    if (std::ranges::any_of(status.copies(), current)) continue;
    hindrances.push_back(HindranceOf(keeper, servers, ServerId(holder)));
    const auto host = keeper.table().hosts.find(ServerId(holder));
    refused |=
        servers.IsUp(ServerId(holder)) && host != keeper.table().hosts.end() && !host->second.problem.empty();
  }
  if (status.age_seconds() > kPromisedAgeSeconds) {
    response->add_warnings(fmt::format(
        "no copy of the metadata on the data disks has the changes of the last {} minutes, which losing all "
        "masters would undo ({})",
        (status.age_seconds() + 59) / 60, fmt::join(hindrances, "; ")));
  } else if (refused) {
    response->add_warnings(
        fmt::format("only {} of {} copies of the metadata on the data disks are current ({})",
                    status.current(), status.wanted(), fmt::join(hindrances, "; ")));
  }
}

void WarnOfNewerCopy(const CopyTable& table, proto::StatusResponse* response) {
  const KnownCopy* newest = nullptr;
  ServerId place;
  for (const auto& [server, host] : table.hosts) {
    for (const auto& [id, copy] : host.copies) {
      const uint64_t known = newest != nullptr ? newest->whole_log_index : table.history.restored_log_index();
      if (copy.header.history() != table.history.restored_history() || copy.whole_log_index <= known)
        continue;
      newest = &copy;
      place = server;
    }
  }
  if (newest == nullptr) return;
  response->add_warnings(
      fmt::format("{} has a copy of the metadata in {} that is newer than what was restored; it is kept "
                  "until you confirm "
                  "the restore with `cairn master changes --dismiss`",
                  ToString(place), EscapeLine(newest->disk)));
}

}  // namespace

void AddCopyStatus(const CopyKeeper& keeper, bool restored, proto::StatusResponse* response) {
  const CopyTable& table = keeper.table();
  const ServerRegistry& servers = keeper.deps().servers;
  const RoundClock& time = keeper.deps().time;
  proto::MetadataCopies* status = response->mutable_metadata()->mutable_copies();
  status->set_wanted(static_cast<uint32_t>(table.history.holders_size()));
  const int64_t now_seconds = time.wall() / kNanosPerSecond;
  int64_t newest_seconds = table.history.began_unix_seconds();
  for (const auto& [server, host] : table.hosts) {
    const ServerInfo* info = servers.Find(server);
    bool current = false;
    for (const auto& [id, copy] : host.copies) {
      if (copy.disk.empty() || info == nullptr) continue;
      proto::MetadataCopies::Copy* shown = status->add_copies();
      shown->set_server(server.value());
      shown->set_host(EscapeInvalidUtf8(info->host_name));
      shown->set_disk(EscapeInvalidUtf8(copy.disk));
      shown->set_bytes(copy.bytes);
      shown->set_state(info->up ? StateOfCopy(host, copy, now_seconds) : "away");
      shown->set_unix_seconds(copy.current_unix_seconds);
      current |= shown->state() == "current";
      if (copy.kind == CopyKind::kEarlier || copy.kind == CopyKind::kOtherKey || !copy.complete()) continue;
      status->set_encrypted(!copy.header.key_id().empty());
      newest_seconds = std::max(newest_seconds, copy.current_unix_seconds);
    }
    status->set_current(status->current() + (current ? 1 : 0));
  }
  if (status->wanted() == 0) return;
  int64_t age = std::max<int64_t>(0, now_seconds - newest_seconds);
  if (const int64_t led = (time.now() - keeper.started_ns()) / kNanosPerSecond; led < kFirstListingSeconds)
    age = std::min(age, led);
  status->set_age_seconds(static_cast<uint64_t>(age));
  WarnOfCopies(keeper, servers, response);
  if (restored && table.history.restored_history() != 0) WarnOfNewerCopy(table, response);
}

}  // namespace cairn::master
