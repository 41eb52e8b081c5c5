// mv, with the results of GNU mv on one file system.
#include <CLI/CLI.hpp>
#include <cstdio>
#include <memory>
#include <ostream>
#include <set>

#include "cli/copy/move_by_copy.h"
#include "cli/core/format.h"
#include "cli/files/files.h"
#include "cli/files/operands.h"
#include "common/input_text.h"

namespace cairn::cli {
namespace {

struct MoveOptions {
  Operands operands;
  std::string target_directory;
  bool no_target_directory = false;
  bool force = false;
  bool interactive = false;
  bool no_clobber = false;
  bool update = false;
  bool backup = false;
  bool verbose = false;
};

// renameat2(2) on paths: neither last component is followed, and a trailing slash demands a directory.
Status RenamePath(const ClusterPath& source, const ClusterPath& target, uint32_t flags) {
  CAIRN_ASSIGN_OR_RETURN(const auto from, source.Parent());
  CAIRN_ASSIGN_OR_RETURN(const auto moved, source.At(WithoutTrailingSlashes(source.path)).Resolve(false));
  if (flags == RENAME_NOREPLACE) {
    const auto present = target.At(WithoutTrailingSlashes(target.path)).Resolve(false);
    if (present.ok()) return {StatusCode::kAlreadyExists, target.path + ": exists already"};
    if (!LeadsNowhere(present.code())) return present.status();
  }
  CAIRN_ASSIGN_OR_RETURN(const auto to, target.Parent());
  for (const ClusterPath* side : {&source, &target}) {
    if (side->path.ends_with('/') && moved.attr.type != client::FileType::kDirectory) {
      return {StatusCode::kNotDirectory, side->path + ": not a directory"};
    }
  }
  return source.client->Rename(source.caller, from.parent, from.name, to.parent, to.name, flags)
      .WithContext(source.path + " to " + target.path);
}

// The path without dots and symbolic links; empty if it leads nowhere.
Result<std::string> PhysicalPath(const ClusterPath& where, bool follow_last) {
  const auto steps = client::ResolveSteps(*where.client, where.caller, where.path, follow_last);
  if (steps.ok()) return steps->back().path;
  if (LeadsNowhere(steps.code())) return std::string();
  return AtPath(steps.status(), where.path);
}

class Mover {
 public:
  Mover(Context& context, const MoveOptions& options) : context_(context), options_(options) {}

  Status Move(const ClusterPath& source, const ClusterPath& target) {
    if (source.client != target.client) {
      return {StatusCode::kCrossDevice,
              "source and destination are in different clusters: copy with `cairn cp -a`, then remove"};
    }
    // First without replacing, so that a target that appears meanwhile gets the checks too.
    Status status = RenameOrCopy(source, target, IfExists::kFail);
    if (status.code() == StatusCode::kAlreadyExists ||
        (status.code() == StatusCode::kInvalidArgument && source.Resolve(false).ok() &&
         target.Resolve(false).ok())) {
      if (options_.no_clobber) return Status::Ok();
      CAIRN_ASSIGN_OR_RETURN(const bool replace, ShouldReplace(source, target));
      if (!replace) return Status::Ok();
      if (options_.backup) CAIRN_RETURN_IF_ERROR(BackUp(source, target));
      status = RenameOrCopy(source, target, IfExists::kReplace);
      if (options_.backup) status = status.WithContext("after renaming " + target.path + " to its backup");
    }
    CAIRN_RETURN_IF_ERROR(status);
    filled_.insert(target.path);
    if (options_.verbose) {
      *context_.out << "renamed " << Printable(source.path) << " -> " << Printable(target.path) << "\n";
    }
    return Status::Ok();
  }

 private:
  Status RenameOrCopy(const ClusterPath& source, const ClusterPath& target, IfExists if_exists) {
    const Status renamed = RenamePath(source, target, if_exists == IfExists::kFail ? RENAME_NOREPLACE : 0);
    return renamed.code() == StatusCode::kCrossDevice ? MoveByCopy(context_, source, target, if_exists)
                                                      : renamed;
  }

  Result<bool> ShouldReplace(const ClusterPath& source, const ClusterPath& target) {
    CAIRN_ASSIGN_OR_RETURN(const client::Entry from, source.Resolve(false));
    CAIRN_ASSIGN_OR_RETURN(const client::Entry to, target.Resolve(false));
    // Moving a symbolic link over the file that it leads to would destroy the file.
    CAIRN_ASSIGN_OR_RETURN(const std::string source_path, PhysicalPath(source, !options_.backup));
    CAIRN_ASSIGN_OR_RETURN(const std::string target_path, PhysicalPath(target, false));
    if (source_path == target_path || (from.attr.inode == to.attr.inode && !options_.backup)) {
      return Status(StatusCode::kInvalidArgument, source.path + " and " + target.path + " are the same file");
    }
    if (options_.update && from.attr.type != client::FileType::kDirectory &&
        from.attr.mtime <= to.attr.mtime) {
      return false;
    }
    const bool is_protected = !options_.force && UserIsPresent(context_) && IsWriteProtected(target, to.attr);
    if ((options_.interactive || is_protected) &&
        !UserAgrees(context_,
                    (is_protected ? "mv: replace write-protected " : "mv: replace ") + target.path)) {
      return false;
    }
    if (to.attr.type != client::FileType::kDirectory && filled_.contains(target.path)) {
      return Status(StatusCode::kAlreadyExists,
                    "will not replace " + target.path + ", which was just moved there, by " + source.path);
    }
    return true;
  }

  static Status BackUp(const ClusterPath& source, const ClusterPath& target) {
    CAIRN_RETURN_IF_ERROR(source.Parent().status());
    const ClusterPath backup = target.At(WithoutTrailingSlashes(target.path) + "~");
    CAIRN_ASSIGN_OR_RETURN(const std::string source_path, PhysicalPath(source, false));
    CAIRN_ASSIGN_OR_RETURN(const std::string backup_path, PhysicalPath(backup, false));
    if (source_path == backup_path) {
      return {StatusCode::kInvalidArgument, "the backup of " + target.path + " would destroy " + source.path};
    }
    return RenamePath(target, backup, 0);
  }

  Context& context_;
  const MoveOptions& options_;
  std::set<std::string> filled_;  // sources in different directories may have the same name
};

Status MoveAll(Context& context, const MoveOptions& options, const std::string& destination_argument) {
  Sessions sessions(context);
  const auto opened =
      OpenOperands(context, "mv", sessions, {.arguments = {destination_argument}, .literal = true});
  if (opened.empty()) return Status::Ok();  // reported
  ClusterPath destination = opened.front();
  std::vector<ClusterPath> sources = OpenOperands(context, "mv", sessions, options.operands);
  destination.client = sessions.Widest(destination.client);
  for (ClusterPath& source : sources) source.client = sessions.Widest(source.client);
  const bool several = sources.size() > 1 || options.operands.arguments.size() > 1;
  bool into = false;
  if (!options.no_target_directory) {
    const Status directory = destination.RequireDirectory();
    into = directory.ok();
    if (!into && (several || !options.target_directory.empty() || !LeadsNowhere(directory.code()))) {
      return directory.WithContext("target directory");
    }
  } else if (several) {
    context.FailWith(kExitUsage, "mv: -T takes one source");
    return Status::Ok();
  }
  if (into) {
    // A source may be a link or a directory on the way to the destination.
    const auto steps = client::ResolveSteps(*destination.client, destination.caller, destination.path, true);
    if (!steps.ok()) return AtPath(steps.status(), destination.path);
    destination.path = steps->back().path;
  }
  if (!into && !options.operands.literal &&
      BaseName(destination.path).find_first_of("*?") != std::string::npos &&
      !destination.Resolve(false).ok()) {
    WarnTo (*context.err)("mv: the destination " + destination.path +
                          " is taken literally; only sources are patterns");
  }
  Mover mover(context, options);
  ForEachPath(context, "mv", sources, [&](const ClusterPath& source) {
    return mover.Move(source,
                      into ? destination.At(JoinPath(destination.path, BaseName(source.path))) : destination);
  });
  return Status::Ok();
}

// In GNU's words, "never" means never numbered.
std::string BackupSwitch(const std::string& method) {
  if (method == "true" || method == "simple" || method == "never") return "true";
  if (method == "false" || method == "none" || method == "off") return "false";
  throw CLI::ValidationError(QuoteInput(method) + " is not supported; write simple or none");
}

void RunMove(Context& context, MoveOptions options, const CLI::App& command) {
  const std::string_view last = LastFlag(command, {"-f", "-i", "-n"});
  options.force = last == "-f";
  options.interactive = last == "-i";
  options.no_clobber = last == "-n";
  if (options.backup && options.no_clobber) return context.FailWith(kExitUsage, "mv: -b excludes -n");
  std::string destination = options.target_directory;
  if (command.count("-t") == 0) {
    std::vector<std::string>& arguments = options.operands.arguments;
    if (arguments.size() < 2)
      return context.FailWith(kExitUsage, "mv: a source and a destination are needed");
    destination = arguments.back();
    arguments.pop_back();
  }
  const Status status = MoveAll(context, options, destination);
  if (!status.ok()) context.Fail(status.WithContext("mv"));
}

}  // namespace

void RegisterMoveCommand(CLI::App& app, Context& context) {
  auto options = std::make_shared<MoveOptions>();
  CLI::App* mv = app.add_subcommand("mv", "Rename within the cluster; between volumes, copy and remove");
  AddPathsToChange(*mv, options->operands)->description("SOURCE ... DESTINATION")->required();
  mv->add_flag("-f,--force", options->force, "Replace without asking");
  mv->add_flag("-i,--interactive", options->interactive, "Ask before replacing");
  mv->add_flag("-n,--no-clobber", options->no_clobber, "Never replace what is there");
  mv->add_flag("-u,--update", options->update, "Replace only what is older than its source");
  mv->add_flag("-b,--backup", options->backup, "Keep what is replaced as NAME~")->transform(BackupSwitch);
  mv->add_flag("-v,--verbose", options->verbose, "Say what was moved");
  CLI::Option* into = mv->add_option("-t,--target-directory", options->target_directory,
                                     "Move all paths into this directory");
  mv->add_flag("-T,--no-target-directory", options->no_target_directory,
               "DESTINATION is the new name, even if it is a directory")
      ->excludes(into);
  mv->callback([&context, options, mv] { RunMove(context, *options, *mv); });
}

}  // namespace cairn::cli
