// The group `mirror`.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <ostream>

#include "cli/admin/admin_client.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/mirror/mirror_loop.h"
#include "cli/mirror/mirror_verify.h"
#include "cli/snapshots/snapshot_volume.h"
#include "common/escape.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

using MirroredVolumes = std::vector<proto::VolumeSnapshots>;

constexpr uint32_t kMostKeptByMirror = 500;
constexpr uint64_t kLeastMirrorRate = 64 << 10;

struct MirrorArguments {
  MirrorAddresses addresses;
  MirrorOptions options;
  std::string every = "1m";
  std::string rate = "0";
  std::string id;
  bool once = false;
  bool compress = true;
};

Result<MirrorOptions> ParseMirrorOptions(const MirrorArguments& arguments) {
  MirrorOptions options = arguments.options;
  CAIRN_ASSIGN_OR_RETURN(
      const uint64_t every,
      ParseSeconds(arguments.every,
                   {.name = "--every", .minimum = kMillisPerSecond, .maximum = 366 * kMillisPerDay}));
  options.every_seconds = arguments.once ? 0 : static_cast<uint32_t>(every);
  CAIRN_ASSIGN_OR_RETURN(options.bytes_per_second, ParseRate(arguments.rate, {.name = "--rate"}));
  if (options.bytes_per_second != 0 && options.bytes_per_second < kLeastMirrorRate)
    return Status(StatusCode::kInvalidArgument, "--rate: " + ExactRate(options.bytes_per_second) +
                                                    " is below the minimum of 64KiB/s; 0 means no limit");
  return options;
}

Result<proto::VolumeSnapshots> AskAboutMirrors(const Context& context, const SnapshotVolume& volume,
                                               proto::MirrorRequest::Action action,
                                               const std::string& id = "") {
  proto::SnapshotRequest request;
  request.mutable_mirror()->set_action(action);
  request.mutable_mirror()->mutable_link()->set_id(id);
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply reply, volume.Complete(context, request));
  return reply.mirror().volume();
}

Result<MirroredVolumes> FetchMirrors(Context& context, const std::string& path) {
  if (!path.empty()) {
    Sessions sessions(context, Sessions::Acting::kWithToken);
    CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, path));
    CAIRN_ASSIGN_OR_RETURN(const auto shown, AskAboutMirrors(context, volume, proto::MirrorRequest::GET));
    return MirroredVolumes{shown};
  }
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  CAIRN_ASSIGN_OR_RETURN(const proto::StatusResponse status, AdminClient(context, masters).ClusterStatus());
  if (status.without_names())
    return Status(StatusCode::kNotPermitted,
                  "only administrators see all mirrors; name a volume: `cairn mirror status PATH`");
  return MirroredVolumes(status.snapshots().begin(), status.snapshots().end());
}

nlohmann::json MirrorsJson(const MirroredVolumes& volumes) {
  nlohmann::json json = {{"mirrors", nlohmann::json::array()}, {"read_only", nlohmann::json::array()}};
  for (const proto::VolumeSnapshots& volume : volumes) {
    if (volume.read_only()) json["read_only"].push_back(volume.path());
    for (const proto::MirrorLink& link : volume.mirrors()) {
      json["mirrors"].push_back({{"volume", volume.path()},
                                 {"id", link.id()},
                                 {"incoming", link.incoming()},
                                 {"peer", link.peer()},
                                 {"state", link.state()},
                                 {"lag_seconds", link.lag_seconds()},
                                 {"every_seconds", link.every_seconds()},
                                 {"snapshot", link.snapshot()},
                                 {"sent_bytes", link.sent_bytes()},
                                 {"error", link.error()}});
    }
  }
  return json;
}

std::string MirrorsText(const MirroredVolumes& volumes) {
  static constexpr std::string_view kRow = "{:<8}  {:<7}  {:>9}  {:>10}  {}\n";
  std::string rows;
  std::string notes;
  for (const proto::VolumeSnapshots& volume : volumes) {
    if (volume.read_only()) notes += EscapeLine(volume.path()) + " is read-only\n";
    for (const proto::MirrorLink& link : volume.mirrors()) {
      rows +=
          fmt::format(kRow, link.id(), link.state(), HumanDuration(static_cast<int64_t>(link.lag_seconds())),
                      HumanBytes(link.sent_bytes()),
                      EscapeLine(volume.path() + (link.incoming() ? " from " : " to ") + link.peer()));
      if (!link.error().empty()) notes += link.id() + " failed: " + EscapeLine(link.error()) + "\n";
    }
  }
  if (rows.empty()) return "no mirrors; start one with `cairn mirror run PATH --to HOST:PORT`\n" + notes;
  return fmt::format(kRow, "ID", "STATE", "LAG", "SENT", "MIRROR") + rows + notes;
}

Status RunMirrorStatus(Context& context, const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(const MirroredVolumes volumes, FetchMirrors(context, path));
  *context.out << (context.json ? JsonText(MirrorsJson(volumes)) + "\n" : MirrorsText(volumes));
  return Status::Ok();
}

Status RunMirrorSwitch(Context& context, const std::string& path, proto::MirrorRequest::Action action) {
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, path));
  CAIRN_ASSIGN_OR_RETURN(const auto shown, AskAboutMirrors(context, volume, action));
  if (shown.read_only()) {
    *context.out << shown.path() << " is read-only until `cairn mirror promote`\n";
    return Status::Ok();
  }
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotList list, volume.List());
  std::string received = "it holds no received snapshot";
  for (const proto::SnapshotInfo& snapshot : list.snapshots()) {
    if (snapshot.record().received())
      received =
          "the last snapshot it received was taken at " + IsoTime({snapshot.record().created().seconds(), 0});
  }
  *context.out << shown.path() << " is writable; " << received << '\n';
  return Status::Ok();
}

Status RunMirrorForget(Context& context, const std::string& path, const std::string& id) {
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, path));
  CAIRN_ASSIGN_OR_RETURN(const auto shown, AskAboutMirrors(context, volume, proto::MirrorRequest::GET));
  if (std::ranges::count(shown.mirrors(), id, &proto::MirrorLink::id) == 0)
    return {StatusCode::kNotFound,
            shown.path() + " has no mirror with the id '" + id + "'; see `cairn mirror status`"};
  CAIRN_RETURN_IF_ERROR(AskAboutMirrors(context, volume, proto::MirrorRequest::FORGET, id).status());
  *context.out << "forgot mirror " << id << "; its snapshots, " << MirrorSnapshotPrefix(id)
               << "*, stay until `cairn snapshot remove`\n";
  return Status::Ok();
}

void RegisterMirrorPairCommands(CLI::App& group, Context& context,
                                const std::shared_ptr<MirrorArguments>& arguments) {
  const auto add = [&](const char* name, const char* help, auto work) {
    CLI::App* command = group.add_subcommand(name, help);
    MirrorAddresses& addresses = arguments->addresses;
    command->add_option("path", addresses.path, kSnapshotVolumeHelp)->required();
    command->add_option("--to", addresses.to, "The target's masters, and its volume if that has another name")
        ->type_name("HOST:PORT[/VOLUME]")
        ->required();
    command
        ->add_option("--to-identity", addresses.to_identity,
                     "Directory of an identity in the target's cluster")
        ->type_name("DIR");
    command->add_flag("--allow-plaintext", addresses.allow_plaintext,
                      "Accept a target that does not enforce TLS");
    command->add_option("--rate", arguments->rate, "Limit the traffic, such as 50MB/s")->type_name("RATE");
    command->add_flag("--compress,!--no-compress", arguments->compress,
                      "Compress file data on the network (the default)");
    command->add_flag("-q,--quiet", arguments->options.quiet, "No progress and no summary");
    command->add_flag("--json", context.json, "Print JSON");
    command->callback([&context, arguments, work] {
      context.compress = arguments->compress;
      const Result<MirrorOptions> options = ParseMirrorOptions(*arguments);
      context.Report(options.ok() ? work(context, arguments->addresses, *options) : options.status());
    });
    return command;
  };
  CLI::App* run = add("run", "Keep a volume of another cluster equal to this one", RunMirror);
  CLI::Option* every = run->add_option("--every", arguments->every, "Time between snapshots")
                           ->type_name("DURATION")
                           ->capture_default_str();
  run->add_flag("--once", arguments->once, "Update the target once, and exit")->excludes(every);
  run->add_option("--keep", arguments->options.keep,
                  "Snapshots that the target keeps (default: as many as it has, at least 2)")
      ->check(CLI::Range(1U, kMostKeptByMirror));
  run->add_flag("--force", arguments->options.force,
                "Discard the target's own changes; without a common snapshot, all its files");
  add("verify", "Read and compare the newest snapshot that source and target share", VerifyMirror);
}

}  // namespace

void RegisterMirrorCommands(CLI::App& app, Context& context) {
  CLI::App* group = app.add_subcommand("mirror", "Keep a read-only copy of a volume at another site");
  group->require_subcommand(1);
  const auto arguments = std::make_shared<MirrorArguments>();
  RegisterMirrorPairCommands(*group, context, arguments);

  CLI::App* status = group->add_subcommand("status", "Show mirrors, and how far each is behind");
  status->add_option("path", arguments->addresses.path,
                     std::string(kSnapshotVolumeHelp) + "; default: all volumes");
  status->add_flag("--json", context.json, "Print JSON");
  status->callback(
      [&context, arguments] { context.Report(RunMirrorStatus(context, arguments->addresses.path)); });

  const auto add_switch = [&](const char* name, const char* help, proto::MirrorRequest::Action action) {
    CLI::App* command = group->add_subcommand(name, help);
    command->add_option("path", arguments->addresses.path, kSnapshotVolumeHelp)->required();
    command->callback([&context, arguments, action] {
      context.Report(RunMirrorSwitch(context, arguments->addresses.path, action));
    });
  };
  add_switch("promote", "Make a target writable, and shut its source out", proto::MirrorRequest::PROMOTE);
  add_switch("demote", "Make a volume read-only, so that it can become a target",
             proto::MirrorRequest::DEMOTE);

  CLI::App* forget = group->add_subcommand("forget", "Drop a stopped mirror from this cluster's status");
  forget->add_option("path", arguments->addresses.path, kSnapshotVolumeHelp)->required();
  forget->add_option("id", arguments->id, "As `cairn mirror status` shows it")->required();
  forget->callback([&context, arguments] {
    context.Report(RunMirrorForget(context, arguments->addresses.path, arguments->id));
  });
}

}  // namespace cairn::cli
