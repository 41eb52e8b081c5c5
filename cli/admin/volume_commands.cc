// volume create, list, set and remove.
#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>

#include "cli/admin/admin.h"
#include "cli/admin/admin_client.h"
#include "cli/admin/status_text.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/core/snapshot_space_text.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

using proto::VolumeSettings;
using proto::VolumesRequest;

struct VolumeFlag {
  const char* name;
  const char* type;
  const char* help;
  Result<uint64_t> (*parse)(std::string_view, const QuantityOptions&);
  uint64_t maximum;
  void (*store)(VolumeSettings&, uint64_t);
};

constexpr std::array<VolumeFlag, 7> kVolumeFlags = {{
    {"--quota", "SIZE", "Limit on file data, counting one copy; 0: no limit", ParseSize, INT64_MAX,
     [](VolumeSettings& to, uint64_t value) { to.set_quota_bytes(value); }},
    {"--snapshot-quota", "SIZE",
     "Limit on the space that only snapshots use; 0: no limit; default: twice --quota", ParseSize, INT64_MAX,
     [](VolumeSettings& to, uint64_t value) { to.set_snapshot_quota_bytes(value); }},
    {"--inodes", "N", "Limit on files and directories; 0: no limit", ParseCount, INT64_MAX,
     [](VolumeSettings& to, uint64_t value) { to.set_quota_inodes(value); }},
    {"--replicas", "N", "Copies of each chunk; 0: as for /", ParseCount, UINT32_MAX,
     [](VolumeSettings& to, uint64_t value) { to.set_replicas(static_cast<uint32_t>(value)); }},
    {"--write-quorum", "W", "Copies that confirm a write; --replicas alone makes it the majority", ParseCount,
     UINT32_MAX,
     [](VolumeSettings& to, uint64_t value) { to.set_write_quorum(static_cast<uint32_t>(value)); }},
    {"--requests-per-second", "N", "Metadata requests of all clients together; 0: no limit", ParseCount,
     INT64_MAX, [](VolumeSettings& to, uint64_t value) { to.set_requests_per_second(value); }},
    {"--bandwidth", "RATE", "Reads and writes of all clients together; 0: no limit", ParseRate, INT64_MAX,
     [](VolumeSettings& to, uint64_t value) { to.set_bytes_per_second(value); }},
}};

void AddVolumeFlags(CLI::App& command) {
  for (const VolumeFlag& flag : kVolumeFlags)
    command.add_option(flag.name)->description(flag.help)->type_name(flag.type);
  command.add_option("--servers", "The only servers for its chunks, such as cs1,cs2,cs3; or all")
      ->type_name("LIST");
  command
      .add_option("--write-behind",
                  "Whether mounts with -o write_behind may queue changes in it (default: on)")
      ->type_name("on|off")
      ->check(CLI::IsMember({"on", "off"}).description(""));
  command.add_option("--owner", "Owner of the volume's top directory")->type_name("UID:GID");
}

Status ReadVolumeServers(AdminClient& admin, const std::string& list, VolumeSettings::Servers* servers) {
  if (list == "all") return Status::Ok();
  for (size_t begin = 0; begin <= list.size();) {
    const size_t end = std::min(list.find(',', begin), list.size());
    const std::string name(TrimPadding(std::string_view(list).substr(begin, end - begin)));
    if (name.empty())
      return {StatusCode::kInvalidArgument, "a name is empty; write a list such as cs1,cs2,cs3, or all"};
    CAIRN_ASSIGN_OR_RETURN(const uint32_t server, FindServer(admin, name));
    servers->add_servers(server);
    begin = end + 1;
  }
  return Status::Ok();
}

Result<VolumeSettings> ReadVolumeFlags(Context& context, AdminClient& admin, const CLI::App& command) {
  VolumeSettings settings;
  for (const VolumeFlag& flag : kVolumeFlags) {
    if (command.count(flag.name) == 0) continue;
    QuantityOptions options{.name = flag.name, .maximum = flag.maximum};
    if (flag.parse != ParseCount) options.warn = WarnTo(*context.err);
    const auto text = command[flag.name]->as<std::string>();
    if (text == "default" && flag.name == std::string_view("--snapshot-quota")) {
      settings.set_default_snapshot_quota(true);
      continue;
    }
    CAIRN_ASSIGN_OR_RETURN(const uint64_t value, flag.parse(text == "none" ? "0" : text, options));
    flag.store(settings, value);
  }
  if (command.count("--write-behind") != 0)
    settings.set_write_behind(command["--write-behind"]->as<std::string>() == "on");
  if (command.count("--owner") != 0) {
    const auto owner = ParseOwnership(command["--owner"]->as<std::string>());
    if (!owner.ok()) return owner.status().WithContext("--owner");
    if (owner->has_uid) settings.set_uid(owner->uid);
    if (owner->has_gid) settings.set_gid(owner->gid);
  }
  if (command.count("--servers") != 0) {
    CAIRN_RETURN_IF_ERROR(
        ReadVolumeServers(admin, command["--servers"]->as<std::string>(), settings.mutable_servers())
            .WithContext("--servers"));
  }
  return settings;
}

std::string VolumeTable(const proto::VolumesResponse& response) {
  if (response.volumes().empty()) return "no volumes; make one with `cairn volume create NAME`\n";
  size_t width = 4;
  for (const auto& volume : response.volumes()) width = std::max(width, volume.name().size());
  constexpr std::string_view kRow =
      "{:<{}}  {:>10}  {:>10}  {:>9}  {:>10}  {:>2}  {:>2}  {:>10}  {:>10}  {}\n";
  const auto limit = [](uint64_t value, auto format) {
    return value == 0 ? std::string("-") : format(value);
  };
  const auto count = [](uint64_t value) { return std::to_string(value); };
  std::string text = fmt::format(kRow, "NAME", width, "USED", "QUOTA", "INODES", "MAX INODES", "N", "W",
                                 "REQUESTS/S", "BANDWIDTH", "SERVERS");
  for (const auto& volume : response.volumes()) {
    std::string servers;
    for (const uint32_t server : volume.servers())
      servers += (servers.empty() ? "" : ",") + ToString(ServerId(server));
    text += fmt::format(kRow, volume.name(), width, HumanBytes(volume.used_bytes()),
                        limit(volume.quota_bytes(), HumanBytes), volume.used_inodes(),
                        limit(volume.quota_inodes(), count), volume.replicas(), volume.write_quorum(),
                        limit(volume.requests_per_second(), count),
                        limit(volume.bytes_per_second(), ExactRate), servers.empty() ? "all" : servers);
  }
  for (const auto& volume : response.volumes()) {
    if (volume.no_write_behind()) text += "/" + volume.name() + " forbids write_behind\n";
    if (volume.snapshot_bytes() != 0)
      text += SnapshotSpaceText("/" + volume.name(), volume.snapshot_bytes(), volume.snapshot_quota_bytes());
  }
  return text;
}

bool TakesSettings(VolumesRequest::Action action) {
  return action == VolumesRequest::CREATE || action == VolumesRequest::SET;
}

Status RunVolumeCommand(Context& context, VolumesRequest::Action action, std::string_view name,
                        const CLI::App& command) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  if (name.size() > 1 && name.starts_with('/')) name.remove_prefix(1);
  if (name.size() > 1 && name.ends_with('/')) name.remove_suffix(1);
  VolumesRequest request;
  request.set_action(action);
  request.set_name(std::string(name));
  request.set_operator_(UserName(getuid()));
  if (TakesSettings(action)) {
    CAIRN_ASSIGN_OR_RETURN(*request.mutable_settings(), ReadVolumeFlags(context, admin, command));
  }
  if (action == VolumesRequest::SET && request.settings().ByteSizeLong() == 0)
    return {StatusCode::kInvalidArgument, "nothing to set; see `cairn volume set --help`"};
  CAIRN_ASSIGN_OR_RETURN(const auto response, admin.Volumes(request));
  if (!response.warning().empty()) WarnTo (*context.err)(response.warning());
  if (context.json) {
    *context.out << JsonText(ToJson(response)) << '\n';
  } else if (action == VolumesRequest::REMOVE) {
    *context.out << "removed volume " << request.name() << '\n';
  } else {
    *context.out << VolumeTable(response);
  }
  return Status::Ok();
}

}  // namespace

void RegisterVolumeCommands(CLI::App& app, Context& context) {
  CLI::App* volume =
      app.add_subcommand("volume", "Top directories with their own credentials, servers and limits");
  volume->require_subcommand(1);
  const auto add = [&](const char* word, const char* help, VolumesRequest::Action action) {
    CLI::App* command = volume->add_subcommand(word, help);
    auto name = std::make_shared<std::string>();
    command->add_option("name", *name, "Name of the volume, and of its directory in /")
        ->required(action != VolumesRequest::LIST);
    if (TakesSettings(action)) AddVolumeFlags(*command);
    command->add_flag("--json", context.json, "Print JSON");
    command->callback([&context, action, name, command] {
      context.Report(RunVolumeCommand(context, action, *name, *command));
    });
  };
  add("create", "Make the volume /NAME", VolumesRequest::CREATE);
  add("list", "Volumes with their usage and settings", VolumesRequest::LIST);
  add("set", "Change settings; existing data moves to fit them", VolumesRequest::SET);
  add("remove", "Remove an empty volume", VolumesRequest::REMOVE);
}

}  // namespace cairn::cli
