// snapshot list.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <map>
#include <memory>
#include <optional>
#include <ostream>

#include "cli/admin/progress_lines.h"
#include "cli/core/format.h"
#include "cli/core/snapshot_space_text.h"
#include "cli/snapshots/snapshot_commands.h"
#include "cli/snapshots/snapshot_json.h"
#include "cli/snapshots/snapshot_volume.h"

namespace cairn::cli {
namespace {

using SnapshotsByVolume = std::map<std::string, proto::SnapshotList>;

Status AddSnapshotsOf(const Context& context, const SnapshotVolume& volume, SnapshotsByVolume* lists) {
  proto::SnapshotRequest request;
  ProgressLines progress(context);
  std::map<uint64_t, uint64_t> unique_bytes;
  proto::SnapshotList list;
  do {
    CAIRN_RETURN_IF_ERROR(
        progress.Tell("counting the space of the snapshots of " + Printable(volume.location.path)));
    *request.mutable_list()->mutable_sizes() = list.more_sizes();
    CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply reply, volume.Call(request));
    list = reply.list();
    for (proto::SnapshotInfo& snapshot : *list.mutable_snapshots()) {
      uint64_t& sum = unique_bytes[snapshot.record().id()];
      sum += snapshot.unique_bytes();
      snapshot.set_unique_bytes(sum);
    }
  } while (list.has_more_sizes());
  (*lists)[volume.location.path] = std::move(list);
  return Status::Ok();
}

// Tries each directory in "/", because a tenant may not ask for the list of volumes.
Status AddAllSnapshots(const Context& context, const SnapshotVolume& top, SnapshotsByVolume* lists) {
  const auto add_if_readable = [&](const SnapshotVolume& volume) {
    const Status status = AddSnapshotsOf(context, volume, lists);
    const bool skipped = status.code() == StatusCode::kInvalidArgument || IsGone(status) ||
                         status.code() == StatusCode::kAccessDenied ||
                         status.code() == StatusCode::kNotPermitted;
    return skipped ? Status::Ok() : status;
  };
  CAIRN_RETURN_IF_ERROR(add_if_readable(top));
  const auto visit = [&](const client::DirectoryEntry& entry) {
    if (entry.type != client::FileType::kDirectory) return Status::Ok();
    SnapshotVolume volume = top;
    volume.root = entry.inode;
    volume.location.path = "/" + entry.name;
    return add_if_readable(volume);
  };
  return ForEachEntry(*top.client, top.caller, top.root, visit, EntryDetail::kNames);
}

nlohmann::json SnapshotListJson(const SnapshotsByVolume& lists) {
  nlohmann::json rows = nlohmann::json::array();
  uint64_t removing = 0;
  for (const auto& [volume, list] : lists) {
    removing += list.removing();
    for (const proto::SnapshotInfo& snapshot : list.snapshots())
      rows.emplace_back(SnapshotInfoJson(volume, snapshot))["unique_bytes"] = snapshot.unique_bytes();
  }
  nlohmann::json volumes = nlohmann::json::array();
  for (const auto& [volume, list] : lists) {
    if (list.snapshots().empty()) continue;
    volumes.push_back({{"volume", volume},
                       {"snapshot_bytes", list.snapshot_bytes()},
                       {"snapshot_quota_bytes", list.snapshot_quota_bytes()}});
  }
  return {{"snapshots", rows}, {"removing", removing}, {"volumes", volumes}};
}

std::string SnapshotListText(const SnapshotsByVolume& lists) {
  constexpr std::string_view kRow = "{:<19} {:>10}  {}\n";
  std::string rows;
  uint64_t removing = 0;
  for (const auto& [volume, list] : lists) {
    removing += list.removing();
    for (const proto::SnapshotInfo& snapshot : list.snapshots()) {
      rows += fmt::format(kRow, IsoTime({snapshot.record().created().seconds(), 0}),
                          HumanBytes(snapshot.unique_bytes()),
                          Printable(snapshot.path()) + (snapshot.held() ? "  (on hold)" : ""));
    }
  }
  std::string text = rows.empty() ? "no snapshots; take one with `cairn snapshot create PATH NAME`\n"
                                  : fmt::format(kRow, "CREATED", "FREES", "SNAPSHOT") + rows;
  for (const auto& [volume, list] : lists) {
    if (list.snapshot_bytes() != 0)
      text += SnapshotSpaceText(volume, list.snapshot_bytes(), list.snapshot_quota_bytes());
  }
  if (removing != 0)
    text +=
        fmt::format("still freeing the space of {} removed snapshot{}\n", removing, removing == 1 ? "" : "s");
  return text;
}

Status RunSnapshotList(Context& context, const std::optional<std::string>& path) {
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume,
                         OpenSnapshotVolume(context, sessions, path.value_or("cairn:/")));
  SnapshotsByVolume lists;
  CAIRN_RETURN_IF_ERROR(path ? AddSnapshotsOf(context, volume, &lists)
                             : AddAllSnapshots(context, volume, &lists));
  *context.out << (context.json ? JsonText(SnapshotListJson(lists)) + "\n" : SnapshotListText(lists));
  return Status::Ok();
}

}  // namespace

void RegisterSnapshotListCommand(CLI::App& group, Context& context) {
  CLI::App* list = group.add_subcommand("list", "Show snapshots, and what removing each would free");
  auto path = std::make_shared<std::optional<std::string>>();
  list->add_option("path", *path, std::string(kSnapshotVolumeHelp) + "; default: all volumes");
  list->add_flag("--json", context.json, "Print JSON");
  list->callback([&context, path] { context.Report(RunSnapshotList(context, *path)); });
}

}  // namespace cairn::cli
