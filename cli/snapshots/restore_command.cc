// cairn snapshot restore
#include <CLI/CLI.hpp>
#include <memory>
#include <ostream>

#include "cli/core/format.h"
#include "cli/snapshots/snapshot_commands.h"
#include "cli/snapshots/snapshot_volume.h"

namespace cairn::cli {
namespace {

struct SnapshotRestoreOptions {
  std::string path;
  std::string name;
  bool yes = false;
};

Status RunSnapshotRestore(Context& context, const SnapshotRestoreOptions& options) {
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, options.path));
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotInfo snapshot, volume.Find(options.name));
  const std::string path = Printable(volume.location.path);
  const std::string name = "snapshot '" + Printable(options.name) + "'";
  if (!options.yes) {
    CAIRN_RETURN_IF_ERROR(Confirm(context, "This undoes every change to " + path + " since " + name +
                                               ". What no later snapshot holds is lost for good."));
  }
  const Uuid token = Uuid::Random();
  proto::SnapshotRequest request;
  request.mutable_restore()->set_id(snapshot.record().id());
  request.mutable_restore()->set_token(&token, sizeof token);
  const Status restored = volume.Complete(context, request).status();
  if (restored.code() == StatusCode::kInterrupted)
    return {restored.code(),
            "interrupted; the master finishes a restore that it has begun: see `cairn events`"};
  CAIRN_RETURN_IF_ERROR(restored);
  *context.out << "restored " << path << " to " << name << '\n';
  return Status::Ok();
}

}  // namespace

void RegisterSnapshotRestoreCommand(CLI::App& group, Context& context) {
  auto options = std::make_shared<SnapshotRestoreOptions>();
  CLI::App* restore =
      group.add_subcommand("restore", "Make a volume equal to a snapshot; all snapshots stay");
  restore->add_option("path", options->path, kSnapshotVolumeHelp)->required();
  restore->add_option("name", options->name, "The snapshot")->required();
  restore->add_flag("-y,--yes", options->yes, "Do not ask");
  restore->callback([&context, options] { context.Report(RunSnapshotRestore(context, *options)); });
}

}  // namespace cairn::cli
