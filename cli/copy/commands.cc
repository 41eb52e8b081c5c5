// cp and cat.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <sstream>

#include "cli/copy/batch.h"
#include "cli/copy/interruption.h"
#include "cli/copy/replica_commands.h"
#include "cli/copy/streams.h"
#include "cli/files/files.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

struct Arguments {
  std::vector<std::string> paths;
  CopyOptions options;
  std::vector<std::string> preserve;  // the value of each --preserve
  std::string target_directory;
  bool archive = false, no_target_directory = false, verify = false, quiet = false;
  std::string rate = "0";
  std::string quorum = "false";
  Globs globs = Globs::kExpand;
};

void AddNoGlobFlag(CLI::App& command, Globs* globs) {
  command.add_flag_callback(
      "--no-glob", [globs] { *globs = Globs::kLiteral; }, "Treat *, ? and [ in paths as ordinary characters");
}

Status WriteStandardOutput(const CopyOperand& from) {
  CAIRN_ASSIGN_OR_RETURN(const Info info, from.tree->Stat(from.location.path, true));
  if (info.attr.type == client::FileType::kDirectory)
    return {StatusCode::kIsDirectory, from.Name() + ": is a directory"};
  CAIRN_ASSIGN_OR_RETURN(const auto reader, from.tree->Open(from.location.path));
  StandardOutput output;
  return CopyDense(*reader, output, {});
}

void RunCat(Context& context, const Arguments& arguments) {
  if (arguments.quorum != "false") {
    const Operands paths{.arguments = arguments.paths, .literal = arguments.globs == Globs::kLiteral, .brackets_alone = true};
    return RunQuorumCat(context, paths, arguments.quorum);
  }
  CopyOperands operands(context, true);
  const client::InterruptScope scope(CopyInterrupted);
  for (const CopyOperand& from : operands.OpenSources(arguments.paths, arguments.globs, "cat")) {
    const Status status = WriteStandardOutput(from);
    if (!status.ok()) context.Fail(status.WithContext("cat"));
    if (status.code() == StatusCode::kInterrupted) return;
  }
}

Status AddPreserved(const std::string& list, Preserve* preserve) {
  // The parser gives a flag without a value as "true".
  if (list == "false" || list == "0") return Status::Ok();
  std::istringstream words(list == "true" || list == "1" ? "mode,ownership,timestamps" : list);
  const std::map<std::string, bool*> fields = {{"mode", &preserve->mode},
                                               {"ownership", &preserve->owner},
                                               {"timestamps", &preserve->times},
                                               {"links", &preserve->links},
                                               {"xattr", &preserve->xattrs}};
  for (std::string word; std::getline(words, word, ',');) {
    if (word == "all") {
      *preserve = kPreserveAll;
    } else if (fields.contains(word)) {
      *fields.at(word) = true;
    } else {
      return {StatusCode::kInvalidArgument,
              "--preserve: '" + word + "' is not one of mode, ownership, timestamps, links, xattr, all"};
    }
  }
  return Status::Ok();
}

Result<CopyOptions> OptionsFrom(Context& context, const Arguments& arguments) {
  if (arguments.paths.size() < 2)
    return Status(StatusCode::kInvalidArgument, "a source and a destination are needed");
  if (arguments.verify && std::ranges::find(arguments.paths, "-") != arguments.paths.end())
    return Status(StatusCode::kInvalidArgument,
                  "--verify reads both sides again, which is not possible with -");
  CopyOptions options = arguments.options;
  options.verify = arguments.verify;
  options.recursive |= arguments.archive;
  for (const std::string& list : arguments.preserve)
    CAIRN_RETURN_IF_ERROR(AddPreserved(list, &options.preserve));
  if (arguments.archive) options.preserve = kPreserveAll;
  if (arguments.no_target_directory) options.target = TargetKind::kName;
  // A bare number means KiB/s, as in rsync.
  CAIRN_ASSIGN_OR_RETURN(
      options.bytes_per_second,
      ParseRate(arguments.rate, {.name = "--bwlimit", .bare_unit = 1024, .warn = WarnTo(*context.err)}));
  return options;
}

void RunCopy(Context& context, const Arguments& arguments) {
  const auto options = OptionsFrom(context, arguments);
  if (!options.ok()) return context.Report(options.status().WithContext("cp"));
  CopyOperands operands(context,
                        false);  // outlives the scope: a signal must not keep sessions from ending cleanly
  const client::InterruptScope scope(CopyInterrupted);
  const auto to = operands.Open(arguments.paths.back());
  if (!to.ok()) return context.Fail(to.status().WithContext("cp"));
  const auto named = std::span(arguments.paths).first(arguments.paths.size() - 1);
  const std::vector<CopyOperand> sources = operands.OpenSources(named, arguments.globs, "cp");
  CopyBatch batch(context, *options, *to, arguments.quiet);
  if (to->is_stream()) {
    batch.RunToStandardOutput(sources);
  } else {
    batch.Run(sources, named.size() > 1 || sources.size() > 1);
  }
  if (batch.stopped() && !Interrupted()) return;
  if (arguments.verify && !options->dry_run && !Interrupted()) batch.Verify();
  if (Interrupted()) return context.FailWith(kExitInterrupted, "cp: interrupted");
  // Else a power cut soon after may leave empty files under their final names.
  if (options->dry_run || to->is_stream() || LeadsNowhere(to->tree->Stat(to->location.path, true).code())) return;
  if (const Status synced = to->tree->Sync(to->location.path); !synced.ok())
    context.Fail(synced.WithContext("cp"));
}

}  // namespace

void RegisterCopyCommands(CLI::App& app, Context& context) {
  auto arguments = std::make_shared<Arguments>();
  CLI::App* cp = app.add_subcommand(
      "cp", "Copy files: cairn:/PATH is the cluster's side, other paths are local, - is stdin or stdout");
  cp->add_option("paths", arguments->paths, "SOURCE ... DESTINATION")->required();
  cp->add_flag("-r,-R,--recursive", arguments->options.recursive,
               "Directories and what is in them (DIR/.: only that); links stay links");
  cp->add_flag("-a,--archive", arguments->archive, "-r -p, hard links and extended attributes too");
  cp->add_flag("-p,--preserve", arguments->preserve,
               "Keep mode, owner and times; or --preserve=mode,ownership,timestamps,links,xattr,all");
  CLI::Option* into = cp->add_option("-t,--target-directory", arguments->target_directory,
                                     "Copy all paths into this directory");
  cp->add_flag("-T,--no-target-directory", arguments->no_target_directory,
               "DESTINATION is the copy's name, even if it is a directory")
      ->excludes(into);
  cp->add_flag("-n,--no-clobber", arguments->options.no_clobber, "Never replace what is there");
  cp->add_flag("-u,--update", arguments->options.update, "Skip files whose destination is not older");
  cp->add_flag("-f,--force", arguments->options.force,
               "Replace a destination that cannot be opened for writing");
  cp->add_flag("-v,--verbose", arguments->options.verbose, "List what is copied");
  cp->add_flag("--dry-run", arguments->options.dry_run, "List what would be copied, and change nothing");
  cp->add_option("--exclude", arguments->options.excludes,
                 "Leave out what matches, such as '*.o', build/ or /tmp (repeatable)")
      ->type_name("PATTERN")
      ->allow_extra_args(false);
  cp->add_option("--bwlimit", arguments->rate, "Limit for all jobs together, such as 10MB/s (0: none)")
      ->type_name("RATE");
  cp->add_flag("--compress", context.compress, kCompressHelp);
  cp->add_flag("--resume", arguments->options.resume,
               "Go on with an interrupted copy; what is there is compared by content. A copy that made its "
               "destination "
               "directory goes on with DIR/. as source");
  cp->add_flag("--verify", arguments->verify,
               "Afterwards read both sides anew and compare them (not with -)");
  cp->add_flag("-q,--quiet", arguments->quiet, "No progress");
  cp->add_option("-j,--jobs", arguments->options.jobs, "Files copied at once (default 4, and 32 small ones)")
      ->check(CLI::Range(1, 64));
  AddNoGlobFlag(*cp, &arguments->globs);
  cp->callback([&context, arguments, into, cp] {
    if (cp->count("--jobs") != 0 || cp->count("--bwlimit") != 0) arguments->options.small_jobs = arguments->options.jobs;
    if (into->count() != 0) {
      arguments->paths.push_back(arguments->target_directory);
      arguments->options.target = TargetKind::kDirectory;
    }
    RunCopy(context, *arguments);
  });

  auto cat_arguments = std::make_shared<Arguments>();
  CLI::App* cat = app.add_subcommand("cat", "Write files to standard output");
  cat->add_option("paths", cat_arguments->paths, "Paths of the cluster")->required();
  cat->add_flag("--compress", context.compress, kCompressHelp);
  cat->add_flag("--quorum", cat_arguments->quorum,
                "Compare a read quorum of replicas, or with --quorum=all every one; report and repair one that differs");
  AddNoGlobFlag(*cat, &cat_arguments->globs);
  cat->callback([&context, cat_arguments] { RunCat(context, *cat_arguments); });
}

void RegisterFileCommands(CLI::App& app, Context& context) {
  RegisterListCommands(app, context);
  RegisterChangeCommands(app, context);
  RegisterAttributeCommands(app, context);
  RegisterCopyCommands(app, context);
  RegisterLocateCommand(app, context);
}

}  // namespace cairn::cli
