// Options of up, down, status and umount.
#include <CLI/CLI.hpp>
#include <memory>

#include "cli/admin/status_check.h"
#include "cli/core/context.h"
#include "cli/local/masters.h"
#include "cli/local/mount_exit.h"
#include "cli/local/recover.h"
#include "cli/local/up.h"

namespace cairn::cli {

void RegisterLocalCommands(CLI::App& app, Context& context) {
  auto up_options = std::make_shared<UpOptions>();
  CLI::App* up = app.add_subcommand("up", "Start the local cluster: what is not running, with its data");
  up->add_option("--dir", context.directory, "Where it keeps data, logs and pid files");
  up->add_option("--mount", up_options->mountpoint, "Mount it there (remembered)");
  up->add_flag("--no-mount", up_options->no_mount, "Forget the remembered mount")->excludes("--mount");
  up->add_option("--chunkservers", up_options->chunkservers,
                 "Number of chunkservers; more may be added later (default 3)")
      ->check(CLI::Range(1, 128));
  up->add_option("--masters", up_options->masters,
                 "Number of masters; with several, three etcd members keep their log (default 1; may be changed later)")
      ->check(CLI::Range(1, kMaxLocalMasters));
  up->add_flag("--open", up_options->open, "Create the cluster without TLS and identities: every user of the machine controls it");
  up->add_flag("--accept-copied-tails", up_options->accept_copied_tails,
               "Start a copy of a crashed cluster with several masters; changes made after the copying are lost");
  up->add_option("--policy", up_options->policy,
                 "Policy of the root directory, e.g. replicas=3,write_quorum=2,chunk_bytes=64MiB");
  up->add_option("--only", up_options->only, "Start just this part: master (or master1, ..., etcd1, ...), cs1, cs2, ..., mount, s3");
  up->add_option("--master-flag", up_options->master_flags,
                 "A further flag for the master, e.g. --master-flag=--root-squash (repeatable, remembered)")
      ->allow_extra_args(false);
  up->add_option("--chunkserver-flag", up_options->chunkserver_flags, "A further flag for all chunkservers")
      ->allow_extra_args(false);
  up->add_option("--mount-flag", up_options->mount_flags, "A further flag for the mount")
      ->allow_extra_args(false);
  up->add_flag_callback("--s3", [up_options] { up_options->s3 = true; }, "Also start an S3 gateway, and make a key for it (remembered)");
  up->add_flag_callback("--no-s3", [up_options] { up_options->s3 = false; }, "Stop and forget the gateway")->excludes("--s3");
  up->add_flag("--metrics", up_options->metrics,
               "Every part serves Prometheus metrics on a port of its own (remembered); "
               "DIR/run/metrics-targets.json lists "
               "them");
  up->add_option("--console", up_options->console,
                 "Where the master serves the web console: host:port, on (a free port; the default), off (remembered)");
  auto recovery = std::make_shared<LocalRecoveryOptions>();
  CLI::Option* recover = up->add_flag("--recover", recovery->wanted, "After the loss of etcd or of stores: first go on from the newest metadata left")
                             ->excludes("--only", "--masters", "--accept-copied-tails");
  up->add_option("--from", recovery->source, "Recover from this store, backup or copy, even if others are newer")->needs(recover);
  up->add_flag("--yes", recovery->yes, "Recover without asking")->needs(recover);
  up->callback([&context, up_options, recovery] {
    const Status recovered = recovery->wanted ? RecoverLocalCluster(context, *recovery) : Status::Ok();
    context.Report(recovered.ok() ? RunUp(context, *up_options) : recovered);
  });

  auto down_options = std::make_shared<DownOptions>();
  CLI::App* down = app.add_subcommand("down", "Stop the local cluster; its data stays");
  down->add_option("--dir", context.directory, "Where it keeps data, logs and pid files");
  down->add_option("--only", down_options->only, "Stop just this part: master (or master1, ..., etcd1, ...), cs1, cs2, ..., mount, s3");
  down->add_flag("--purge", down_options->purge, "Remove all data afterwards, after asking");
  down->add_flag("--yes", down_options->yes, "Do not ask");
  down->add_flag("--force", down_options->force, "Detach the mount even while files are open on it");
  down->callback([&context, down_options] { context.Report(RunDown(context, *down_options)); });

  CLI::App* status = app.add_subcommand("status", "State of the cluster, and of the local cluster's parts");
  status->add_option("--dir", context.directory, "A local cluster's directory");
  status->add_flag("--json", context.json, "Print JSON");
  auto watch = std::make_shared<bool>(false);
  CLI::Option* watching = status->add_flag("--watch", *watch, "Again every two seconds, until Ctrl-C");
  auto check = std::make_shared<bool>(false);
  status->add_flag("--check", *check, "For monitoring: one line, and exit code 0 (ok), 1 (warning), 2 (critical) or 3 (no master answers)")
      ->excludes(watching);
  status->callback([&context, watch, check] {
    if (*check) return RunStatusCheck(context);
    context.Report(*watch ? WatchStatus(context) : RunStatus(context));
  });

  CLI::App* mount = app.add_subcommand("mount", "Mounts of this machine");
  mount->require_subcommand(1);
  auto status_path = std::make_shared<std::string>();
  CLI::App* mount_status = mount->add_subcommand("status", "What they are doing, and what they wait for");
  mount_status->add_option("mount", *status_path, "One mount (default: all)");
  mount_status->add_flag("--json", context.json, "Print JSON");
  mount_status->callback([&context, status_path] { context.Report(RunMountStatus(context, *status_path)); });
  RegisterMountProfile(*mount, context);
  auto program = std::make_shared<std::string>();
  CLI::App* restart = mount->add_subcommand("restart", "Run a mount's program anew, after an upgrade; open files and locks stay");
  restart->add_option("mount", *status_path, "Where it is mounted")->required();
  restart->add_option("--program", *program, "The new cairn-mount (default: the file at the path that the mount runs from)");
  restart->add_flag("--json", context.json, "Print JSON");
  restart->callback([&context, status_path, program] { context.Report(RunMountRestart(context, *status_path, *program)); });

  auto mountpoint = std::make_shared<std::string>();
  auto lazy = std::make_shared<bool>(false);
  CLI::App* umount = app.add_subcommand("umount", "Unmount Cairn and wait for its write-back; also a mount whose process died");
  umount->add_option("mountpoint", *mountpoint, "Where it is mounted")->required();
  umount->add_flag("--lazy", *lazy, "Detach now, end when its last user is gone");
  auto await = std::make_shared<bool>(false);
  umount->add_flag("--await-device", *await, "For umount.fuse.cairn: only wait, for the former mount with this MAJOR:MINOR")->group("");
  umount->callback([&context, mountpoint, lazy, await] {
    context.Report(*await ? MountExit(*mountpoint).Await() : RunUmount(context, *mountpoint, *lazy));
  });
}

}  // namespace cairn::cli
