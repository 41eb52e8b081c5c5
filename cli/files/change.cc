// rmdir, ln, sync, and the registration of mkdir, rm and mv.
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <functional>
#include <memory>
#include <ostream>
#include <utility>

#include "cli/files/files.h"
#include "cli/files/location.h"
#include "cli/files/operands.h"
#include "client/transactions/tree_sync.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

using client::Entry;
using client::FileType;

// The directory and name that SOURCE gets under DESTINATION, as ln(1) decides: into it when it is a
// directory.
struct Target {
  InodeId parent;
  std::string name;
  std::string path;
};
Result<Target> TargetFor(const ClusterPath& destination, const std::string& source_path) {
  const bool slash = destination.path.size() > 1 && destination.path.back() == '/';
  const auto present = client::ResolvePath(*destination.client, destination.caller, destination.path, true);
  if (present.ok() && present->attr.type == FileType::kDirectory) {
    const std::string name = BaseName(source_path);
    return Target{present->attr.inode, name, JoinPath(destination.path, name)};
  }
  if (!present.ok() && present.code() != StatusCode::kNotFound)
    return present.status().WithContext(destination.path);
  if (slash) {
    return Status(StatusCode::kNotDirectory, destination.path + ": not a directory");
  }
  CAIRN_ASSIGN_OR_RETURN(const auto parent, destination.Parent());
  return Target{parent.parent, parent.name, destination.path};
}

// Makes the link under a name of its own and moves it over `to`, so that there always is something of that name.
Status ReplaceByLink(const ClusterPath& where, const Target& to, InodeId leads_to, const std::function<Status(const std::string& name)>& make) {
  const auto present = where.client->Lookup(where.caller, to.parent, to.name);
  if (!present.ok()) return present.status();
  if (present->attr.type == FileType::kDirectory) return {StatusCode::kIsDirectory, "a directory is not replaced by a link"};
  if (present->attr.inode == leads_to) return {StatusCode::kInvalidArgument, "is the same file as the target"};
  const std::string temporary = ".cairn-ln." + std::to_string(getpid());
  CAIRN_RETURN_IF_ERROR(make(temporary));
  const Status moved = where.client->Rename(where.caller, to.parent, temporary, to.parent, to.name, 0);
  if (!moved.ok()) (void)where.client->Unlink(where.caller, to.parent, temporary);  // the first error is the one to report
  return moved;
}

void RunLink(Context& context, const std::vector<std::string>& arguments, bool symbolic, bool force) {
  Sessions sessions(context);
  auto link = [&]() -> Status {
    const auto opened = OpenOperands(context, "ln", sessions, {.arguments = {arguments[1]}, .literal = true});
    if (opened.empty()) return Status::Ok();  // reported
    const ClusterPath& destination = opened.front();
    CAIRN_ASSIGN_OR_RETURN(const Target to, TargetFor(destination, arguments[0]));
    InodeId leads_to;
    std::function<Status(const std::string&)> make;
    if (symbolic) {
      // Where it leads from the directory that it is in. It may lead nowhere.
      const std::string from = arguments[0].starts_with('/') ? arguments[0] : to.path.substr(0, to.path.rfind('/') + 1) + arguments[0];
      const auto target = client::ResolvePath(*destination.client, destination.caller, from, true);
      if (target.ok()) leads_to = target->attr.inode;
      make = [&](const std::string& name) { return destination.client->Symlink(destination.caller, to.parent, name, arguments[0]).status(); };
    } else {
      CAIRN_ASSIGN_OR_RETURN(const ClusterPath source, OpenClusterPath(sessions, arguments[0]));
      if (source.client != destination.client)
        return {StatusCode::kCrossDevice, "a hard link cannot lead to another cluster"};
      CAIRN_ASSIGN_OR_RETURN(const Entry entry, source.Resolve(false));
      leads_to = entry.attr.inode;
      make = [&](const std::string& name) { return destination.client->Link(destination.caller, leads_to, to.parent, name).status(); };
    }
    Status status = make(to.name);
    if (force && status.code() == StatusCode::kAlreadyExists) status = ReplaceByLink(destination, to, leads_to, make);
    return status.WithContext(to.path);
  };
  const Status status = link();
  if (!status.ok()) context.Fail(status.WithContext("ln"));
}

Status SyncBelow(Context& context, const ClusterPath& where, InodeId directory) {
  Status all = where.client->SyncEverything();
  if (!client::IsUnconfirmedSync(all.code())) return all;
  PrintMessage(*context.err, "cairn", "sync: " + all.message() + "; syncing only the files below " + where.path + ", one by one");
  CAIRN_RETURN_IF_ERROR(client::SyncTree(*where.client, where.caller, JoinPath(where.path, ".")));
  return where.client->FsyncInode(directory);
}

}  // namespace

void RegisterChangeCommands(CLI::App& app, Context& context) {
  using Paths = std::vector<std::string>;
  RegisterMkdirCommand(app, context);

  auto rmdir_paths = std::make_shared<Operands>();
  CLI::App* rmdir = app.add_subcommand("rmdir", "Remove empty directories");
  AddPathsToChange(*rmdir, *rmdir_paths)->required();
  rmdir->callback([&context, rmdir_paths] {
    ForEachPath(context, "rmdir", *rmdir_paths, [](const ClusterPath& where) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const auto parent, where.Parent());
      return where.client->Rmdir(where.caller, parent.parent, parent.name).WithContext(where.path);
    });
  });

  RegisterRemoveCommand(app, context);
  RegisterMoveCommand(app, context);

  auto link = std::make_shared<Paths>();
  auto symbolic = std::make_shared<bool>(false);
  auto force = std::make_shared<bool>(false);
  CLI::App* ln = app.add_subcommand("ln", "Make a hard or symbolic link");
  ln->add_option("paths", *link, "TARGET NAME")->required()->expected(2);
  ln->add_flag("-s,--symbolic", *symbolic, "A symbolic link; TARGET is taken as it is");
  ln->add_flag("-f,--force", *force, "Replace NAME if it is there");
  ln->callback([&context, link, symbolic, force] { RunLink(context, *link, *symbolic, *force); });

  auto sync_paths = std::make_shared<Operands>();
  CLI::App* sync = app.add_subcommand("sync", "Wait until files are on disk; for a directory, all that was written in the cluster");
  AddPathsToRead(*sync, *sync_paths);
  sync->callback([&context, sync_paths] {
    ForEachPath(context, "sync", *sync_paths, [&context](const ClusterPath& where) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const Entry entry, where.Resolve(true));
      if (entry.attr.type == FileType::kDirectory) {
        // Also has mounts with write_behind send what they have queued below it.
        const Status lost = where.client->ReportRollbacks(where.caller, entry.attr.inode);
        const Status synced = SyncBelow(context, where, entry.attr.inode).WithContext(where.path);
        CAIRN_RETURN_IF_ERROR(lost.ok() ? synced : lost);
        return where.client->ReportRollbacks(where.caller, entry.attr.inode);
      }
      if (entry.attr.type != FileType::kRegular) return where.client->FsyncInode(entry.attr.inode).WithContext(where.path);
      auto handle = where.client->Open(where.caller, entry.attr.inode, {.read = false});
      if (!handle.ok()) return handle.status().WithContext(where.path);
      const Status synced = where.client->Fsync(*handle, false);
      const Status closed = where.client->Close(*handle);
      CAIRN_RETURN_IF_ERROR((synced.ok() ? closed : synced).WithContext(where.path));
      return where.client->ReportRollbacks(where.caller, entry.attr.inode);
    });
  });
}

}  // namespace cairn::cli
