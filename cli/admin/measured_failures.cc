#include "cli/admin/measured_failures.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>

#include "cli/core/format.h"

namespace cairn::cli {
namespace {

constexpr double kMsPerHour = 3'600'000;

struct Seen {
  uint64_t since_ms = 0;
  std::optional<uint64_t> down_ms;
  uint64_t unmeasured_ms = 0;  // of this outage, without a master
  bool disk_counted = false;   // it failed, and what follows (it is missing, it is replaced) is the same loss
};

}  // namespace

MeasuredFailures MeasureFailures(const std::vector<proto::Event>& events, const std::vector<uint32_t>& servers, uint64_t now_unix_ms) {
  MeasuredFailures measured;
  if (events.empty()) return measured;
  std::map<uint32_t, Seen> seen;
  std::set<uint32_t> removed;
  const uint64_t begin = events.front().unix_ms();
  for (uint32_t server : servers) seen[server].since_ms = begin;
  const auto hours = [](uint64_t from, uint64_t to) { return to > from ? static_cast<double>(to - from) / kMsPerHour : 0; };
  const auto up = [&](Seen* server, uint64_t at) {
    if (!server->down_ms) return;
    ++measured.outages;
    measured.outage_hours += hours(*server->down_ms + server->unmeasured_ms, at);
    server->down_ms.reset();
    server->unmeasured_ms = 0;
  };
  const auto gone = [&](uint32_t id, uint64_t at) {
    measured.server_years += hours(seen[id].since_ms, at) / kHoursPerYear;
    seen.erase(id);
  };
  uint64_t before_ms = begin;
  for (const proto::Event& event : events) {
    const uint64_t at = event.unix_ms();
    const std::string& kind = event.kind();
    if (kind == "master.started") {
      for (auto& [id, server] : seen) {
        if (server.down_ms) server.unmeasured_ms += at > before_ms ? at - before_ms : 0;
      }
    }
    before_ms = at;
    if (event.server() == 0 || removed.contains(event.server())) continue;
    const auto found = seen.try_emplace(event.server(), Seen{.since_ms = begin}).first;
    Seen& server = found->second;
    if (kind == "server.new") {
      server = {.since_ms = at};
    } else if (kind == "server.down") {
      if (!server.down_ms) server.down_ms = at;
    } else if (kind == "server.up") {
      up(&server, at);
    } else if (kind == "disk.failed") {
      ++measured.losses;
      server.disk_counted = true;
    } else if (kind == "disk.missing" || kind == "disk.replaced") {
      if (!server.disk_counted) ++measured.losses;
      server.disk_counted = kind == "disk.missing";
    } else if (kind == "disk.back") {
      if (server.disk_counted && measured.losses > 0) --measured.losses;
      server.disk_counted = false;
    } else if (kind == "server.removed") {
      if (event.severity() != "info") ++measured.losses;  // forced: it had data
      server.down_ms.reset();                             // it does not come back: no outage
      gone(event.server(), at);
      removed.insert(event.server());
    }
  }
  while (!seen.empty()) {
    const uint32_t id = seen.begin()->first;
    up(&seen.begin()->second, now_unix_ms);
    gone(id, now_unix_ms);
  }
  return measured;
}

void TakeMeasured(const MeasuredFailures& measured, PlanAssumptions* assumptions) {
  const double years = 1 + measured.server_years;
  const double assumed_hours = assumptions->downs_per_server_year * assumptions->down_hours;
  const double outages = assumptions->downs_per_server_year + static_cast<double>(measured.outages);
  if (outages > 0) assumptions->down_hours = (assumed_hours + measured.outage_hours) / outages;
  assumptions->downs_per_server_year = outages / years;
  assumptions->failures_per_server_year = (assumptions->failures_per_server_year + static_cast<double>(measured.losses)) / years;
}

std::string MeasuredText(const MeasuredFailures& measured) {
  const double days = measured.server_years * kHoursPerYear / 24;
  std::string text = fmt::format("failures: {:.1f} server-days of the event log have {} outages", days, measured.outages);
  if (measured.outages > 0) {
    text += fmt::format(" of {} on average", HumanDuration(static_cast<int64_t>(measured.outage_hours * 3600 / static_cast<double>(measured.outages))));
  }
  return text + fmt::format(" and {} lost disks or servers;\n           the default rates count as one more server-year", measured.losses);
}

}  // namespace cairn::cli
