// disk list, show, drain, undrain, forget: the disks of the chunkservers.
#include "cli/admin/disk_commands.h"

#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>
#include <thread>
#include <vector>

#include "cli/admin/admin.h"
#include "cli/admin/admin_client.h"
#include "cli/admin/pace_options.h"
#include "cli/admin/status_text.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/escape.h"

namespace cairn::cli {
namespace {

constexpr auto kDiskWatchPeriod = std::chrono::seconds(1);

struct DiskOptions {
  std::string server;  // empty: all
  std::string disk, reason;
  bool bad = false, force = false, preview = false, wait = false;
  PaceOptions pace;
};

Status ListDisks(Context& context, const DiskOptions& options) {
  uint32_t only = 0;
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  if (!options.server.empty()) {
    CAIRN_ASSIGN_OR_RETURN(only, FindServer(admin, options.server));
  }
  CAIRN_ASSIGN_OR_RETURN(const auto status, admin.ClusterStatus());
  auto list = nlohmann::json::array();
  std::string text = fmt::format("{:<6} {:<6} {:<9} {:<28} {:<10} {:>8} {:>10} {:>10} {:>10} {:>6}  {}\n", "SERVER",
                                 "UP", "STATE", "PATH", "TAGS", "CHUNKS", "USED", "FREE", "SIZE", "FREE %", "PROBLEM");
  bool found = only == 0;
  for (const auto& server : status.servers()) {
    if (only != 0 && server.server() != only) continue;
    found = true;
    for (const auto& disk : server.disks()) {
      if (options.bad && disk.state() == "ok") continue;
      auto json = ToJson(disk);
      json["server"] = server.server();
      json["server_state"] = server.state();
      list.push_back(std::move(json));
      text += fmt::format(
          "{:<6} {:<6} {:<9} {:<28} {:<10} {:>8} {:>10} {:>10} {:>10} {:>6}  {}\n",
          "cs" + std::to_string(server.server()), server.state(), disk.state(), disk.path(), disk.storage_class(),
          disk.chunks(), HumanBytes(disk.used_bytes()),
          HumanBytes(disk.free_bytes()), HumanBytes(disk.total_bytes()),
          disk.total_bytes() == 0 ? "-" : std::to_string(disk.free_bytes() * 100 / disk.total_bytes()),
          Printable(disk.problem()));
    }
  }
  if (!found) return {StatusCode::kNotFound, fmt::format("there is no server cs{}", only)};
  *context.out << (context.json ? JsonText(list) + "\n" : text) << std::flush;
  return Status::Ok();
}

// `path` is given as it is, or as it is printed.
bool HasPath(const proto::DiskStatus& disk, const std::string& path) {
  const std::string printed = EscapeLine(disk.path());
  if (printed == path || printed == EscapeLine(EncodeName(path))) return true;
  return path.ends_with('/') && HasPath(disk, path.substr(0, path.find_last_not_of('/') + 1));
}

// A disk by its uuid, the beginning of it, or SERVER:PATH.
struct Found {
  proto::ServerStatus server;
  proto::DiskStatus disk;
};
Result<Found> FindDisk(AdminClient& admin, const std::string& text, bool prefer_missing = false) {
  CAIRN_ASSIGN_OR_RETURN(const auto status, admin.ClusterStatus());
  const size_t colon = text.find(":/");
  uint32_t only = 0;
  if (colon != std::string::npos) {
    CAIRN_ASSIGN_OR_RETURN(only, FindServer(admin, text.substr(0, colon)));
  }
  std::vector<Found> found;
  for (const auto& server : status.servers()) {
    for (const auto& disk : server.disks()) {
      const bool match = colon != std::string::npos
                             ? server.server() == only && HasPath(disk, text.substr(colon + 1))
                             : text.size() >= 4 && disk.disk_uuid().starts_with(text);
      if (match) found.push_back({server, disk});
    }
  }
  // A disk and its successor have one path. One that has changed servers may be missing from the first.
  const auto same_uuid = [&](const Found& each) { return each.disk.disk_uuid() == found.front().disk.disk_uuid(); };
  const bool one_name = colon != std::string::npos || std::ranges::all_of(found, same_uuid);
  const auto other_kind = [&](const Found& each) { return (each.disk.state() == "missing") != prefer_missing; };
  if (one_name && !std::ranges::all_of(found, other_kind)) std::erase_if(found, other_kind);
  if (found.size() == 1) return found.front();
  if (found.empty())
    return Status(StatusCode::kNotFound, "there is no disk '" + text + "' (a disk's uuid, its beginning, or cs2:/srv/disk1)");
  return Status(StatusCode::kInvalidArgument, "'" + text + "' means " + std::to_string(found.size()) + " disks; give more of the uuid");
}

Status ShowDisk(Context& context, const DiskOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  CAIRN_ASSIGN_OR_RETURN(const Found found, FindDisk(admin, options.disk));
  if (context.json) {
    auto json = ToJson(found.disk);
    json["server"] = found.server.server();
    *context.out << JsonText(json) << std::endl;
    return Status::Ok();
  }
  *context.out << fmt::format("disk {}\n  server   cs{} {}, {}\n  path     {}\n  state    {}{}{}\n  tags     {}\n  chunks   {}\n",
                              found.disk.disk_uuid(), found.server.server(), found.server.name(), found.server.state(),
                              Printable(found.disk.path()), found.disk.state(), found.disk.problem().empty() ? "" : ": ",
                              Printable(found.disk.problem()), found.disk.storage_class(), found.disk.chunks())
               << fmt::format("  space    {} used by chunks, {} free of {}\n", HumanBytes(found.disk.used_bytes()),
                              HumanBytes(found.disk.free_bytes()), HumanBytes(found.disk.total_bytes()));
  if (found.disk.has_drain_pace()) *context.out << "  drain    " << PaceText(found.disk.drain_pace()).substr(2) << "\n";
  if (found.disk.has_scrub()) *context.out << "  checked  " << ScrubText(found.disk.scrub()) << "\n";
  *context.out << std::flush;
  return Status::Ok();
}

Status WaitForDisk(Context& context, AdminClient& admin, const std::string& uuid) {
  std::string last;
  while (!Interrupted()) {
    CAIRN_ASSIGN_OR_RETURN(const Found found, FindDisk(admin, uuid));
    if (found.disk.state() == "drained") {
      if (!context.json) *context.out << "the disk is drained" << std::endl;
      return Status::Ok();
    }
    const std::string text = fmt::format("{} chunks ({}) left{}{}\n", found.disk.chunks(), HumanBytes(found.disk.used_bytes()),
                                         found.disk.problem().empty() ? "" : ": ", Printable(found.disk.problem()));
    if (text != last && !context.json) *context.out << text << std::flush;
    last = text;
    std::this_thread::sleep_for(kDiskWatchPeriod);
  }
  return {StatusCode::kInterrupted, "interrupted; the drain goes on (cairn disk list tells how far it is)"};
}

Status ChangeDisk(Context& context, const DiskOptions& options, proto::DiskAction action) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  CAIRN_ASSIGN_OR_RETURN(const Found found, FindDisk(admin, options.disk, action == proto::DISK_FORGET));
  proto::ChangeDiskRequest request;
  request.set_disk_uuid(found.disk.disk_uuid());
  request.set_action(action);
  request.set_reason(EncodeName(options.reason));
  request.set_operator_(UserName(getuid()));
  request.set_force(options.force);
  request.set_preview(options.preview);
  CAIRN_RETURN_IF_ERROR(AddPace(context, options.pace, &request, [&](const auto& preview) { return admin.ChangeDisk(preview); }));
  CAIRN_ASSIGN_OR_RETURN(const auto response, admin.ChangeDisk(request));
  const bool refused = response.status().code() != 0;
  if (context.json) {
    *context.out << JsonText(ToJson(response)) << std::endl;
  } else if (options.preview || refused) {
    *context.out << fmt::format("{} to move, {} of room on the other disks of cs{}\n", HumanBytes(response.bytes()),
                                HumanBytes(response.room_bytes()), found.server.server());
    for (const std::string& refusal : response.refusals()) *context.out << RefusalPrefix(options.force && !refused) << refusal << "\n";
    if (response.refusals_size() == 0 && !refused) *context.out << "nothing speaks against it\n";
    *context.out << std::flush;
  } else {
    *context.out << response.outcome() << std::endl;
  }
  if (refused) {
    return {static_cast<StatusCode>(response.status().code()),
            response.status().message() + " (--force with --reason moves what has room)"};
  }
  if (options.preview && response.refusals_size() > 0) context.exit_code = kExitFailure;
  if (options.wait && !options.preview) return WaitForDisk(context, admin, found.disk.disk_uuid());
  return Status::Ok();
}

}  // namespace

void RegisterDiskCommands(CLI::App& app, Context& context) {
  CLI::App* disk = app.add_subcommand("disk", "Disks of the chunkservers");
  disk->require_subcommand(1);
  auto options = std::make_shared<DiskOptions>();
  CLI::App* list = disk->add_subcommand("list", "All disks: state, space, what is wrong");
  list->add_option("server", options->server, "Only those of this server: cs3, or 3");
  list->add_flag("--bad", options->bad, "Only those that are failed, full, or may have lost unsynced writes");
  list->add_flag("--json", context.json, "Print JSON");
  list->callback([&context, options] { context.Report(ListDisks(context, *options)); });
  const auto add = [&](const char* name, const char* help) {
    CLI::App* command = disk->add_subcommand(name, help);
    command->add_option("disk", options->disk, "Its uuid, the beginning of it, or cs2:/srv/disk1")->required();
    command->add_flag("--json", context.json, "Print JSON");
    return command;
  };
  add("show", "Show one disk")->callback([&context, options] { context.Report(ShowDisk(context, *options)); });
  const auto change = [&](const char* name, const char* help, proto::DiskAction action) {
    CLI::App* command = add(name, help);
    command->add_option("--reason", options->reason, "Kept in the event log");
    command->callback([&context, options, action] { context.Report(ChangeDisk(context, *options, action)); });
    return command;
  };
  CLI::App* drain = change("drain", "Move a disk's chunks to the other disks of its server", proto::DISK_DRAIN);
  drain->add_flag("--preview", options->preview, "Change nothing: say what there is to move (exit code 1: it would be refused without --force)");
  drain->add_flag("--force", options->force, "Drain even if not all chunks fit elsewhere; needs --reason");
  drain->add_flag("--wait", options->wait, "Show the progress until it is empty");
  AddPaceOptions(drain, &options->pace);
  change("undrain", "Return a disk to service", proto::DISK_UNDRAIN);
  change("forget", "Stop warning about a missing disk that is gone for good", proto::DISK_FORGET);
}

}  // namespace cairn::cli
