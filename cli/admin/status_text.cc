#include "cli/admin/status_text.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "cli/admin/cold_text.h"
#include "cli/admin/group_text.h"
#include "cli/admin/security_text.h"
#include "cli/core/format.h"
#include "cli/core/policy_text.h"
#include "client/cold_policy.h"
#include "common/escape.h"
#include "common/features.h"
#include "common/json_names.h"
#include "common/proto_text.h"

namespace cairn::cli {
namespace {

constexpr size_t kMostServers = 10;  // more: only those that need attention
constexpr int kMostNotes = 8;
constexpr size_t kWidth = 110;
constexpr uint32_t kFlapping = 3;

// What does not fit on a line of a screen is in `cairn events` and in --json.
std::string Cut(const std::string& text) {
  size_t columns = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    if ((static_cast<unsigned char>(text[i]) & 0xc0) == 0x80) continue;  // within a character
    if (++columns > kWidth) return text.substr(0, i) + "…";
  }
  return text;
}

std::string CopiesLine(const proto::MetadataCopies& copies) {
  if (copies.wanted() == 0) return "          no copies on the data disks\n";
  std::vector<std::string> places;
  uint64_t bytes = 0;
  for (const auto& copy : copies.copies()) {
    bytes += copy.bytes();
    if (copy.state() == "current") places.push_back(fmt::format("cs{} on {}", copy.server(), EscapeLine(copy.host())));
  }
  places.erase(std::unique(places.begin(), places.end()), places.end());
  return fmt::format("          {} of {} copies on the data disks are current{}; {} s behind, {}\n", copies.current(), copies.wanted(),
                     places.empty() ? "" : fmt::format(" ({})", fmt::join(places, ", ")), copies.age_seconds(), HumanBytes(bytes));
}

bool NeedsAttention(const proto::ServerStatus& server) {
  return server.state() != "up" || server.mode() != "in service" || !server.slow().empty() || !server.unreachable().empty() ||
         server.downs_last_hour() >= kFlapping ||
         std::any_of(server.disks().begin(), server.disks().end(), [](const auto& disk) { return disk.state() != "ok" && !disk.state().empty(); });
}

std::string ServerLine(const proto::ServerStatus& server) {
  uint64_t total = 0, free = 0;
  for (const auto& disk : server.disks()) {
    total += disk.total_bytes();
    free += disk.free_bytes();
  }
  const std::string place =
      server.zone().empty() && server.rack().empty() ? "" : "  " + server.zone() + "/" + server.rack();
  std::string line = fmt::format("  cs{:<4} {:<5} {:>9} chunks  {:>9} free of {:<9} {}{}{}\n", server.server(), server.state(),
                                 server.chunks(), HumanBytes(free), HumanBytes(total), server.address(), place,
                                 server.name().empty() ? "" : "  " + server.name());
  if (!server.mode().empty() && server.mode() != "in service")
    line += fmt::format("         {}{}{}\n", server.mode(), server.mode_reason().empty() ? "" : ": ",
                        server.mode_reason());
  if (!server.unreachable().empty()) line += "         unreachable at this address\n";
  if (server.state() != "up" && server.last_heartbeat_ms() != 0) {
    line += fmt::format("         last heard of {} ago\n",
                        HumanDuration(static_cast<int64_t>(server.last_heartbeat_ms() / 1000)));
  }
  for (const auto& disk : server.disks()) {
    if (disk.state() == "ok" || disk.state().empty()) continue;
    const std::string why = disk.state() == "amnesic" && disk.problem().empty() ? "it may have lost unsynced writes" : disk.problem();
    line += Cut(fmt::format("         disk {} is {}{}{}", disk.path(), disk.state(), why.empty() ? "" : ": ", why)) +
            "\n";
  }
  return line;
}

template <typename Notes>
void AddNotes(const Notes& notes, const char* mark, std::string* text) {
  for (int i = 0; i < std::min<int>(notes.size(), kMostNotes); ++i) *text += std::string("          ") + mark + " " + Printable(notes[i]) + "\n";
  if (notes.size() > kMostNotes) *text += fmt::format("          {} and {} more (--json has all)\n", mark, notes.size() - kMostNotes);
}

std::string TimeLeftText(uint64_t seconds) { return seconds == 0 ? "" : ", " + HumanDuration(static_cast<int64_t>(seconds)) + " left"; }

std::string JobLines(const proto::StatusResponse& status) {
  std::string text;
  for (const proto::JobProgress& job : status.jobs()) {
    if (job.kind() == "rebalance") continue;  // it has a line of its own
    const std::string amount = job.unit() == "bytes" ? HumanBytes(job.done()) + " of " + HumanBytes(job.total())
                                                     : fmt::format("{} of {} {}", job.done(), job.total(), job.unit());
    text += fmt::format("{:<10}{}: {}{}\n", text.empty() ? "Jobs:" : "", job.kind(), amount, TimeLeftText(job.seconds_left()));
  }
  return text;
}

std::string SnapshotLines(const proto::StatusResponse& status) {
  uint64_t snapshots = 0;
  uint64_t lag = 0;
  int mirrors = 0;
  for (const proto::VolumeSnapshots& volume : status.snapshots()) {
    snapshots += volume.count();
    mirrors += volume.mirrors_size();
    for (const proto::MirrorLink& link : volume.mirrors()) lag = std::max(lag, link.lag_seconds());
  }
  std::string text;
  if (snapshots != 0) text += fmt::format("Snapshots: {} (cairn snapshot list)\n", snapshots);
  if (mirrors != 0)
    text += fmt::format("Mirrors:  {}, at most {} behind (cairn mirror status)\n", mirrors, HumanDuration(static_cast<int64_t>(lag)));
  return text;
}

}  // namespace

client::Policy PolicyFrom(const proto::Policy& policy) {
  return {.replicas = policy.replicas(),
          .write_quorum = policy.write_quorum(),
          .chunk_bytes = policy.chunk_bytes(),
          .failure_domain = policy.failure_domain(),
          .storage_class = policy.storage_class(),
          .scatter_width = policy.has_scatter_width() ? std::optional(policy.scatter_width()) : std::nullopt,
          .trash_seconds = policy.has_trash_seconds() ? std::optional(policy.trash_seconds()) : std::nullopt,
          .cold = client::ColdPolicyFrom(policy.cold())};
}

nlohmann::json PolicyJson(const client::Policy& policy) {
  nlohmann::json json =
         {{"replicas", policy.replicas},
          {"write_quorum", policy.write_quorum},
          {"chunk_bytes", policy.chunk_bytes},
          {"failure_domain", policy.failure_domain},
          {"storage_class", policy.storage_class},
          {"scatter_width", policy.scatter_width ? nlohmann::json(*policy.scatter_width) : nlohmann::json(nullptr)},
          {"trash_seconds",
           policy.trash_seconds ? nlohmann::json(*policy.trash_seconds) : nlohmann::json(nullptr)}};
  if (policy.cold != client::ColdPolicy()) json["cold"] = ColdPolicyJson(policy.cold);
  AddDecodedNames(json);
  return json;
}

std::string EventLine(const proto::Event& event) {
  client::TimeSpec time;
  time.seconds = static_cast<int64_t>(event.unix_ms() / 1000);
  return fmt::format("{}  {:<7}  {:<20} {}{}\n", IsoTime(time), event.severity(), event.kind(),
                     Printable(event.text()),
                     event.operator_().empty() ? "" : " [" + Printable(event.operator_()) + "]");
}

std::string RebalanceText(const proto::RebalanceStatus& state, const std::string& indent, bool settings) {
  std::string text = state.state();
  if (state.state() != "idle") {
    const uint64_t moved = state.moved_bytes(), planned = state.planned_bytes();
    text += fmt::format(" ({}{}): {}{} in {} chunks moved, {} under way", state.by_hand() ? "by hand" : "automatic",
                        state.scope().empty() ? "" : ", only " + Printable(state.scope()), HumanBytes(moved),
                        planned == 0 ? "" : " of " + HumanBytes(planned), state.moved_chunks(), state.moves_running());
    if (state.state() == "running") {
      text += fmt::format(", {}/s", HumanBytes(state.effective_bytes_per_second()));
      if (state.bytes_per_second() != 0) text += fmt::format(" of {}/s", HumanBytes(state.bytes_per_second()));
      if (state.has_progress()) {
        text += TimeLeftText(state.progress().seconds_left());
      } else if (planned > moved && state.effective_bytes_per_second() > 0) {  // an older master
        text += TimeLeftText((planned - moved) / state.effective_bytes_per_second() + 1);
      }
      if (!state.yielding().empty()) text += "\n" + indent + state.yielding();
    }
  }
  if (!settings) return text + "\n";
  text += state.state() == "idle" ? "; " : "\n" + indent;
  text += fmt::format("spread {:.2f} %; ", state.spread_percent());
  text += state.automatic() ? fmt::format("automatic beyond {:g} %", state.automatic_threshold_percent()) : std::string("automatic off");
  if (!state.window().empty()) text += fmt::format("; only {}{}", state.window(), state.in_window() ? "" : " (not now)");
  return text + "\n";
}

std::string ScrubText(const proto::ScrubStatus& scrub) {
  std::string text;
  if (scrub.started_unix_ms() != 0) {
    const uint64_t percent = scrub.total_bytes() == 0 ? 100 : scrub.done_bytes() * 100 / scrub.total_bytes();
    text = fmt::format("{} % of {} read at {}/s at most, ", percent, HumanBytes(scrub.total_bytes()), HumanBytes(scrub.rate_bytes_per_s()));
    if (scrub.left_s() != 0) text += "about " + HumanDuration(static_cast<int64_t>(scrub.left_s())) + " left, ";
    if (scrub.behind()) text += "behind its period, ";
  }
  text += scrub.bad_blocks() == 0 ? "no bad blocks" : fmt::format("{} bad blocks", scrub.bad_blocks());
  if (scrub.rate_bytes_per_s() == 0) text = "is not scrubbed (--scrub-rate 0)";
  if (scrub.last_complete_unix_ms() == 0) return text + "; never complete yet";
  return text + "; last complete " + IsoTime({.seconds = scrub.last_complete_unix_ms() / 1000});
}

std::string StatusText(const proto::StatusResponse& status) {
  const auto servers_up = std::count_if(status.servers().begin(), status.servers().end(),
                                        [](const auto& server) { return server.state() == "up"; });
  std::string text = fmt::format("Health:   {}\n", status.health());
  AddNotes(status.reasons(), "-", &text);
  AddNotes(status.warnings(), "!", &text);
  AddNotes(status.notes(), "i", &text);
  if (IsLeaderless(status)) return text + MasterGroupSummary(status.master_group());
  text += fmt::format("Cluster:  {}, version {}\n", status.cluster_id(), status.version());
  text += MasterGroupSummary(status.master_group());
  text += fmt::format("Space:    {} usable, {} free (raw {}, {} free)\n", HumanBytes(status.usable_bytes()),
                      HumanBytes(status.usable_free_bytes()), HumanBytes(status.raw_bytes()),
                      HumanBytes(status.raw_free_bytes()));
  if (status.full_unix_seconds() != 0)
    text += fmt::format("          full on {} at the growth of the last 30 days\n", IsoTime({.seconds = status.full_unix_seconds()}).substr(0, 10));
  text += fmt::format("Policy:   {}\n", PolicyText(PolicyFrom(status.root_policy())));
  text += fmt::format("Content:  {} inodes, {} chunks", status.inodes(), status.chunks());
  if (status.chunks_deleting() != 0) text += fmt::format(", {} being deleted", status.chunks_deleting());
  text += "\n";
  text += fmt::format("Replicas: {} below quorum, {} below policy, {} damaged\n",
                      status.chunks_below_quorum(), status.chunks_below_policy(), status.chunks_damaged());
  text += fmt::format("Repair:   {} running, {} queued; {} chunks repaired with {} sent since the start\n",
                      status.repairs_running(), status.repairs_queued(), status.repaired_chunks(),
                      HumanBytes(status.repaired_bytes()));
  if (status.replicas_outvoted() != 0 || status.chunks_disputed() != 0) {
    text += fmt::format("Compared: {} replicas outvoted since the start, {} chunks disputed\n", status.replicas_outvoted(),
                        status.chunks_disputed());
  }
  if (status.chunks_misplaced() != 0 || status.moved_chunks() != 0) {
    text +=
        fmt::format("Moves:    {} chunks to move, drop or reconfigure; {} moved with {} since the start\n",
                    status.chunks_misplaced(), status.moved_chunks(), HumanBytes(status.moved_bytes()));
  }
  text += JobLines(status);
  if (status.has_rebalance()) text += "Balance:  " + RebalanceText(status.rebalance(), "          ");
  if (status.volumes_size() != 0) text += fmt::format("Volumes:  {} (cairn volume list)\n", status.volumes_size());
  text += SnapshotLines(status);
  if (status.feeds_size() != 0) text += fmt::format("Change feeds: {} (cairn feed status)\n", status.feeds_size());
  if (status.consumers_size() != 0) {
    const auto& last = *std::max_element(status.consumers().begin(), status.consumers().end(),
                                         [](const auto& a, const auto& b) { return a.lag_bytes() < b.lag_bytes(); });
    text += fmt::format("Consumers: {}, at most {} behind (cairn record status {})\n", status.consumers_size(),
                        HumanBytes(last.lag_bytes()), last.path());
  }
  if (const proto::QuotaStatus& quotas = status.quotas(); quotas.count() != 0)
    text += fmt::format("Quotas:   {} set, {} full (cairn quota list)\n", quotas.count(), quotas.full());
  if (const proto::UsageCount& usage = status.quotas().usage(); usage.counting())
    text += fmt::format("Usage:    counting, {} of {} inodes so far\n", usage.counted_inodes(), usage.total_inodes());
  if (!status.settings().empty()) text += fmt::format("Settings: {}\n", fmt::join(status.settings(), ", "));
  if (status.trash_files() != 0) {
    text += fmt::format("Trash:    {} in {} deleted files, given back early when space runs out\n",
                        HumanBytes(status.trash_bytes()), status.trash_files());
  }
  if (status.has_metadata()) {
    const proto::MetadataStatus& metadata = status.metadata();
    text += fmt::format("Metadata: feature level {} of {}; {}", metadata.feature_level(), metadata.max_feature_level(),
                        metadata.backup_interval_seconds() == 0    ? "no backups are scheduled"
                        : metadata.last_backup_unix_seconds() == 0 ? "no backup yet"
                                                                   : "last backup " + IsoTime({.seconds = metadata.last_backup_unix_seconds()}));
    if (metadata.quarantined_replicas() != 0) text += fmt::format("; {} replicas in quarantine", metadata.quarantined_replicas());
    text += "\n";
    if (metadata.has_copies()) text += CopiesLine(metadata.copies());
    if (metadata.feature_level() < kCopiesFeatureLevel && metadata.max_feature_level() >= kCopiesFeatureLevel)
      text += "          no copies on the data disks until `cairn feature-level raise`\n";
  }
  if (!status.security().empty()) text += SecurityModeLine(status.security());
  const uint64_t silent = status.courtesy_sessions();
  text += fmt::format("Sessions: {}{}\n", status.sessions(), silent == 0 ? "" : fmt::format(", and {} silent (courtesy)", silent));
  if (status.has_cold()) text += "Cold:     " + ColdStatusText(status.cold()) + "\n";
  for (const std::string& gateway : status.s3_gateways()) text += "S3 gateway: " + gateway + "\n";
  for (const auto& volume : status.s3_public_volumes())
    text += fmt::format("S3 public reading: volume {} at {}\n", volume.volume(), fmt::join(volume.hosts(), ", "));
  if (status.read_leases() > status.read_lease_budget() / 5 * 4)
    text += fmt::format("Read leases: {} of {}; raise the masters' lease-budget to let clients cache more\n", status.read_leases(),
                        status.read_lease_budget());
  if (status.grace_left_ms() != 0) {
    text += fmt::format("Restart:  new leases are granted in {} ms at the latest\n", status.grace_left_ms());
  }
  text += fmt::format("Servers:  {} of {} up\n", servers_up, status.servers_size());
  const bool all = static_cast<size_t>(status.servers_size()) <= kMostServers;
  size_t shown = 0;
  int left_out = 0;
  for (const auto& server : status.servers()) {
    if (all || (NeedsAttention(server) && shown++ < kMostServers)) {
      text += ServerLine(server);
    } else {
      ++left_out;
    }
  }
  if (left_out > 0) text += fmt::format("  {} more {} (cairn server list)\n", left_out, shown > kMostServers ? "servers" : "need no attention");
  if (status.recent_events_size() > 0) {
    text += "Events:\n";
    for (const auto& event : status.recent_events()) {
      const std::string line = EventLine(event);
      text += "  " + Cut(line.substr(0, line.size() - 1)) + "\n";
    }
  }
  return text;
}

nlohmann::json HealthJson(const proto::StatusResponse& status) {
  nlohmann::json all = ToJson(status);
  if (!IsLeaderless(status)) return all;
  nlohmann::json known;
  for (const char* key : {"health", "reasons", "warnings", "master_group"}) known[key] = all[key];
  return known;
}

nlohmann::json ToJson(const google::protobuf::Message& message) {
  nlohmann::json json = nlohmann::json::parse(MessageJson(message));
  AddDecodedNames(json);
  return json;
}

}  // namespace cairn::cli
