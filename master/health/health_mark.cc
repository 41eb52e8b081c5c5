#include "master/health/health_mark.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/features.h"
#include "master/log/commit_pipeline.h"
#include "master/recovery/restore_report.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr std::string_view kHealthMarkKey = "state/health-mark";

// FNV-1a. 0 while a server is missing.
uint64_t FingerprintOfServers(const ServerRegistry& servers) {
  uint64_t hash = 0xcbf29ce484222325;
  const auto add = [&hash](const std::string& text) {
    for (const char c : text) hash = (hash ^ static_cast<uint8_t>(c)) * 0x100000001b3;
  };
  for (const auto& [id, server] : servers.all()) {
    if (server.mode == proto::SERVER_REMOVED) continue;
    if (!server.up || !server.reported) return 0;
    add(fmt::format("{}/{}/{}/{};", id.value(), server.incarnation, server.zone, server.rack));
    for (const proto::DiskInfo& disk : server.disks)
      add(fmt::format("{}/{}/{};", disk.disk_uuid(), disk.failed(), disk.amnesic()));
  }
  return hash;
}

}  // namespace

void HealthMark::Start(bool log_is_whole) {
  const auto value = deps_.pipeline.reader().Get(Family::kMeta, kHealthMarkKey);
  stored_ = value && value->size() == sizeof(stored_) ? keys::NumberAt(*value, 0) : 0;
  known_ = log_is_whole && !RestoreReport::ActiveIn(deps_.pipeline.reader()) ? stored_ : 0;
  OnRound();
}

void HealthMark::Tick(bool checked) {
  const MetaReader& meta = deps_.pipeline.reader();
  // An older leader would leave the mark in place, whatever happened.
  if (FeatureLevel(meta) < kScaleFeatureLevel ||
      CountersOf(meta).chunks < deps_.options.min_chunks_for_health_mark)
    return Doubt();
  if (!deps_.repair.settled()) return;
  present_ = FingerprintOfServers(deps_.servers);
  if (present_ != known_) {
    const auto audited = [this](const auto& each) {
      return !each.second.up || deps_.audit.Audited(each.first);
    };
    known_ = checked && !deps_.repair.scanning() && std::ranges::all_of(deps_.servers.all(), audited)
                 ? present_
                 : 0;
  }
  if (known_ != stored_ && deps_.time.now() >= next_store_ns_ && Faultless()) Store(known_);
}

void HealthMark::OnRound() {
  if (stored_ != 0 && (stored_ != known_ || !Faultless())) Store(0);
}

bool HealthMark::Faultless() {
  if (!deps_.repair.CountChanges()) return false;
  const RepairCounters counters = deps_.repair.counters();
  return counters.below_quorum + counters.below_policy + counters.damaged + counters.against_policy == 0;
}

void HealthMark::Store(uint64_t mark) {
  deps_.pipeline.Put(Family::kMeta, kHealthMarkKey, keys::Key(mark));
  stored_ = mark;
  next_store_ns_ = deps_.time.now() + kNanosPerSecond;
}

}  // namespace cairn::master
