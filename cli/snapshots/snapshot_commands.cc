// The group `snapshot`, with create, remove, hold and release.
#include "cli/snapshots/snapshot_commands.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <map>
#include <memory>
#include <ostream>
#include <vector>

#include "cli/core/format.h"
#include "cli/snapshots/snapshot_json.h"
#include "cli/snapshots/snapshot_volume.h"

namespace cairn::cli {
namespace {

struct SnapshotOperands {
  std::string path;
  std::string name;
  std::vector<std::string> names;
  bool yes = false;
  bool schedule = false;
};

Status RunSnapshotCreate(Context& context, const SnapshotOperands& operands) {
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, operands.path));
  const Uuid guid = Uuid::Random();
  proto::SnapshotRequest request;
  request.mutable_create()->set_name(operands.name);
  request.mutable_create()->set_guid(&guid, sizeof guid);
  const Status taken = volume.Complete(context, request).status();
  if (taken.code() == StatusCode::kInterrupted)
    return {taken.code(), "interrupted; the master may still take the snapshot: see `cairn snapshot list`"};
  CAIRN_RETURN_IF_ERROR(taken);
  NoteVolumesLeftOut(context, volume.location, volume.root);
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotInfo snapshot, volume.Find(operands.name));
  *context.out << (context.json ? JsonText(SnapshotInfoJson(volume.location.path, snapshot))
                                : "created " + Printable(snapshot.path()))
               << '\n';
  return Status::Ok();
}

Status RunSnapshotHold(Context& context, const SnapshotOperands& operands, bool held) {
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, operands.path));
  for (const std::string& name : operands.names) {
    proto::SnapshotRequest request;
    request.mutable_hold()->set_held(held);
    request.mutable_hold()->set_schedule(name);
    if (!operands.schedule) {
      CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotInfo snapshot, volume.Find(name));
      if (!held && snapshot.held() && !snapshot.record().held())
        return {StatusCode::kFailedPrecondition,
                Printable(name) + " is held through its schedule: release that, with --schedule"};
      request.mutable_hold()->set_snapshot(snapshot.record().id());
    }
    CAIRN_RETURN_IF_ERROR(volume.Complete(context, request).status());
    *context.out << (operands.schedule ? "schedule " : "snapshot ") << Printable(name)
                 << (held ? " is on hold" : " is released") << '\n';
  }
  return Status::Ok();
}

Status ConfirmLossOfMirrorBases(Context& context, const SnapshotVolume& volume,
                                const std::vector<std::string>& names) {
  proto::SnapshotRequest request;
  request.mutable_mirror()->set_action(proto::MirrorRequest::GET);
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply reply, volume.Complete(context, request));
  for (const proto::MirrorLink& link : reply.mirror().volume().mirrors()) {
    if (std::ranges::count(names, link.snapshot()) == 0) continue;
    CAIRN_RETURN_IF_ERROR(
        Confirm(context, Printable("The mirror with " + link.peer() + " builds on " + link.snapshot()) +
                             ". It will need --force, and may send everything again."));
  }
  return Status::Ok();
}

Status RunSnapshotRemove(Context& context, const SnapshotOperands& operands) {
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, operands.path));
  // A mistyped name removes nothing. Oldest first, so that no history is handed to one that goes next.
  std::map<uint64_t, std::string> paths;
  for (const std::string& name : operands.names) {
    CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotInfo snapshot, volume.Find(name));
    paths[snapshot.record().id()] = snapshot.path();
  }
  if (!operands.yes) CAIRN_RETURN_IF_ERROR(ConfirmLossOfMirrorBases(context, volume, operands.names));
  for (const auto& [id, path] : paths) {
    if (Interrupted()) return {StatusCode::kInterrupted, "interrupted before " + path};
    proto::SnapshotRequest request;
    request.mutable_remove()->set_id(id);
    CAIRN_RETURN_IF_ERROR(volume.Complete(context, request).status());
    *context.out << "removed " << Printable(path) << std::endl;
  }
  return Status::Ok();
}

}  // namespace

void RegisterSnapshotCommands(CLI::App& app, Context& context) {
  CLI::App* group = app.add_subcommand("snapshot", "Keep, restore and send read-only states of a volume");
  group->require_subcommand(1);
  auto operands = std::make_shared<SnapshotOperands>();

  CLI::App* create = group->add_subcommand("create", "Take a snapshot, shown under PATH/.snapshots/NAME");
  create->add_option("path", operands->path, kSnapshotVolumeHelp)->required();
  create->add_option("name", operands->name, "Name of the new snapshot")->required();
  create->add_flag("--json", context.json, "Print JSON");
  create->callback([&context, operands] { context.Report(RunSnapshotCreate(context, *operands)); });

  RegisterSnapshotListCommand(*group, context);
  RegisterSnapshotDiffCommand(*group, context);
  RegisterSnapshotRestoreCommand(*group, context);

  CLI::App* remove =
      group->add_subcommand("remove", "Remove snapshots; their space returns in the background");
  remove->add_option("path", operands->path, kSnapshotVolumeHelp)->required();
  remove->add_option("names", operands->names, "The snapshots")->required();
  remove->add_flag("-y,--yes", operands->yes, "Do not ask about one that a mirror builds on");
  remove->callback([&context, operands] { context.Report(RunSnapshotRemove(context, *operands)); });

  for (const bool held : {true, false}) {
    CLI::App* hold =
        held ? group->add_subcommand("hold", "Protect snapshots or schedules from the volume's owner")
             : group->add_subcommand("release", "Lift a hold");
    hold->add_option("path", operands->path, kSnapshotVolumeHelp)->required();
    hold->add_option("names", operands->names, "The snapshots")->required();
    hold->add_flag("--schedule", operands->schedule, "The names are those of schedules");
    hold->callback([&context, operands, held] { context.Report(RunSnapshotHold(context, *operands, held)); });
  }
  RegisterSnapshotScheduleCommand(*group, context);
  RegisterSnapshotStreamCommands(*group, context);
}

}  // namespace cairn::cli
