// clone. The tree is built under a temporary name and renamed, so that it appears whole or not at all.
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <utility>

#include "cli/admin/target.h"
#include "cli/copy/destination.h"
#include "cli/copy/interruption.h"
#include "cli/copy/staged_file.h"
#include "cli/snapshots/snapshot_volume.h"
#include "cli/snapshots/tree_cloner.h"
#include "client/transactions/tree_sync.h"

namespace cairn::cli {
namespace {

struct CloneArguments {
  std::string source, destination;
  bool quiet = false;
};

// Removes a page of entries. Stops at a subdirectory that is not empty, and returns it; otherwise returns
// `directory`, or none once that is empty.
Result<InodeId> RemoveClonedEntries(const ClusterPath& where, InodeId directory) {
  client::Client& client = *where.client;
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  client::SetAttributes writable;
  writable.mode = 0700;
  CAIRN_RETURN_IF_ERROR(client.SetAttr(where.caller, directory, writable).status());
  CAIRN_ASSIGN_OR_RETURN(const auto page, client.ReadDirectory(where.caller, directory, 0, 1000, false));
  for (const client::DirectoryEntry& entry : page) {
    const DeferInterrupt each(DeferInterrupt::kForOneRequest);
    const Status removed = entry.type == client::FileType::kDirectory
                               ? client.Rmdir(where.caller, directory, entry.name)
                               : client.Unlink(where.caller, directory, entry.name);
    if (removed.code() == StatusCode::kNotEmpty) return entry.inode;
    CAIRN_RETURN_IF_ERROR(removed);
  }
  return page.empty() ? InodeId() : directory;
}

// Not a WalkTree, because it has to work after a signal.
Status RemoveUnfinishedClone(const ClusterPath& where, InodeId parent) {
  const std::string name = BaseName(where.path);
  std::vector<InodeId> levels;
  {
    const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
    CAIRN_ASSIGN_OR_RETURN(const client::Entry top, where.client->Lookup(where.caller, parent, name));
    if (top.attr.type != client::FileType::kDirectory)
      return where.client->Unlink(where.caller, parent, name);
    levels.push_back(top.attr.inode);
  }
  while (!levels.empty()) {
    CAIRN_ASSIGN_OR_RETURN(const InodeId next, RemoveClonedEntries(where, levels.back()));
    if (!next) {
      levels.pop_back();
    } else if (next != levels.back()) {
      levels.push_back(next);
    }
  }
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  return where.client->Rmdir(where.caller, parent, name);
}

Result<ClusterPath> OpenCloneOperand(const Context& context, Sessions& sessions, const std::string& text) {
  if (text.empty()) return Status(StatusCode::kInvalidArgument, "a path is empty");
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseChosenTarget(context, sessions, text));
  CAIRN_ASSIGN_OR_RETURN(client::Client * client, sessions.Get(location));
  return ClusterPath{client, CurrentCaller(), WithoutTrailingSlashes(location.path)};
}

// Returns the directory that will hold the clone.
Result<InodeId> CheckCloneOperands(const ClusterPath& from, const ClusterPath& to) {
  CAIRN_ASSIGN_OR_RETURN(const client::Entry source, from.Resolve(false));
  const auto present = to.Resolve(false);
  if (present.ok())
    return Status(StatusCode::kAlreadyExists, to.path + ": exists already; give the clone a new name");
  if (present.code() != StatusCode::kNotFound) return present.status();
  const auto steps = client::ResolveSteps(*to.client, to.caller, DirectoryPrefix(to.path), true);
  if (!steps.ok()) return AtPath(steps.status(), to.path);
  for (const client::PathStep& step : *steps) {
    if (step.entry.attr.inode != source.attr.inode) continue;
    return Status(StatusCode::kInvalidArgument,
                  from.path + ": a directory cannot be cloned into itself; clone a snapshot of it");
  }
  const InodeId parent = steps->back().entry.attr.inode;
  const Status writable = to.client->Access(to.caller, parent, W_OK | X_OK);
  if (!writable.ok()) return AtPath(writable, to.path);
  return parent;
}

Status BuildClone(const ClusterPath& from, const std::string& temporary, const std::string& name,
                  Progress& progress) {
  const auto tree = MakeClusterTree(from.client);
  CAIRN_RETURN_IF_ERROR(TreeCloner(*tree, from, temporary, progress).Run());
  // The source's chunks may be in memory only.
  CAIRN_RETURN_IF_ERROR(client::SyncTree(*from.client, from.caller, temporary).WithContext("sync " + name));
  CAIRN_RETURN_IF_ERROR(CheckInterrupted());
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  return tree->Rename(temporary, name, IfExists::kFail);
}

Status RunClone(Context& context, const CloneArguments& arguments) {
  Sessions sessions(context);
  const client::InterruptScope scope(CopyInterrupted);
  CAIRN_ASSIGN_OR_RETURN(const ClusterPath from, OpenCloneOperand(context, sessions, arguments.source));
  CAIRN_ASSIGN_OR_RETURN(ClusterPath to, OpenCloneOperand(context, sessions, arguments.destination));
  if (from.client->Stats().cluster_id != to.client->Stats().cluster_id)
    return {StatusCode::kCrossDevice, "the paths are in different clusters; use `cairn cp -a`"};
  to.client = from.client;
  CAIRN_ASSIGN_OR_RETURN(const InodeId parent, CheckCloneOperands(from, to));
  const std::string temporary = TemporaryName(to.path);
  Progress progress(context, arguments.quiet, "cloned");
  if (Status built = BuildClone(from, temporary, to.path, progress); !built.ok()) {
    if (IsGone(built) && IsGone(from.Resolve(false).status()))
      built = {built.code(), from.path + " was removed while it was being cloned"};
    const Status removed = RemoveUnfinishedClone(to.At(temporary), parent);
    return removed.ok() || IsGone(removed) ? built : built.WithContext("leaving " + temporary + " behind");
  }
  progress.Finish();
  return to.client->FsyncInode(parent).WithContext(to.path + " is complete, but may not be on disk");
}

}  // namespace

void RegisterCloneCommand(CLI::App& app, Context& context) {
  auto arguments = std::make_shared<CloneArguments>();
  CLI::App* clone = app.add_subcommand(
      "clone",
      "Copy a file, tree or snapshot without copying data: chunks are shared until they are written");
  clone->add_option("source", arguments->source, "A path in the cluster or on a mount")->required();
  clone->add_option("destination", arguments->destination, "The clone's path, which must not exist")
      ->required();
  clone->add_flag("-q,--quiet", arguments->quiet, "No progress");
  clone->callback([&context, arguments] {
    const Status status = RunClone(context, *arguments);
    if (!status.ok()) context.Fail(status.WithContext("clone"));
  });
}

}  // namespace cairn::cli
