// rsync, the incremental copy.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <fstream>
#include <iostream>

#include "cli/copy/interruption.h"
#include "cli/copy/operands.h"
#include "cli/core/json_text.h"
#include "cli/rsync/tree_updater.h"
#include "client/interrupt.h"
#include "common/escape.h"
#include "common/input_text.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

constexpr std::array kEntryChangeNames{"", "new", "type", "content", "link", "attributes", "delete"};

struct RsyncArguments {
  std::string source, destination;
  std::optional<std::string> files_from;
  std::string rate = "0";
  std::vector<std::pair<std::string, std::string>> rules;  // the flag and its value, in order
  bool from0 = false, recursive = false, compare = false, lists = false, quiet = false;
  TreeUpdater::Options options;
};

Result<std::string> ReadRsyncList(const std::string& path, bool raw) {
  if (!raw) return path == "-" ? ReadTextStream(std::cin, path) : ReadTextFile(path);
  constexpr std::streamsize kMostBytes = 16 << 20;
  std::ifstream file(path, std::ios::binary);
  std::istream& stream = path == "-" ? std::cin : file;
  std::string bytes(kMostBytes + 1, '\0');
  bytes.resize(stream.read(bytes.data(), kMostBytes + 1).gcount());
  if (std::ssize(bytes) > kMostBytes)
    return Status(StatusCode::kInvalidArgument, path + ": has more than 16 MiB; split it");
  if (!stream.eof() || stream.bad()) return ErrnoStatus(errno, "read " + path);
  return bytes;
}

Status CompleteRsyncOptions(Context& context, RsyncArguments& arguments) {
  TreeUpdater::Options& options = arguments.options;
  for (const auto& [flag, value] : arguments.rules) {
    const bool include = flag.starts_with("--include");
    if (flag.ends_with("-from")) {
      CAIRN_ASSIGN_OR_RETURN(const std::string text, ReadRsyncList(value, false));
      CAIRN_RETURN_IF_ERROR(options.filter.AddLines(text, include).WithContext(value));
    } else {
      CAIRN_RETURN_IF_ERROR(options.filter.Add(value, include).WithContext(value));
    }
  }
  if (arguments.files_from) {
    CAIRN_ASSIGN_OR_RETURN(const std::string text, ReadRsyncList(*arguments.files_from, arguments.from0));
    Result<PathList> list = PathList::Parse(text, arguments.from0 ? '\0' : '\n', arguments.recursive);
    CAIRN_RETURN_IF_ERROR(list.status().WithContext(*arguments.files_from));
    options.list = *std::move(list);
  }
  options.deletes |= arguments.compare;
  options.copy.dry_run |= arguments.compare;
  arguments.lists |= options.copy.dry_run || context.json;
  CAIRN_ASSIGN_OR_RETURN(
      options.copy.bytes_per_second,
      ParseRate(arguments.rate, {.name = "--bwlimit", .bare_unit = 1024, .warn = WarnTo(*context.err)}));
  return Status::Ok();
}

// What the operands mean to rsync. Makes the destination's directory. `name` is as for TreeUpdater::Run.
Result<CopyTask> TopOfRsync(const CopyOperand& from, const CopyOperand& to, const RsyncArguments& arguments,
                            std::string* name) {
  const std::string& source = from.location.path;
  const std::string& destination = to.location.path;
  const bool contents = source.ends_with('/') || !NamesItsCopy(source) || arguments.files_from;
  *name = contents ? "" : BaseName(source);
  CopyTask top{contents ? JoinPath(source, "") : source, JoinPath(destination, *name)};
  CAIRN_ASSIGN_OR_RETURN(top.info, from.tree->Stat(top.source, contents));
  const Result<Info> present = to.tree->Stat(destination, true);
  if (present.code() != StatusCode::kNotFound) CAIRN_RETURN_IF_ERROR(present.status());
  if (present.ok() && IsDirectoryInfo(*present)) return top;
  if (!IsDirectoryInfo(top.info) && !destination.ends_with('/'))
    return CopyTask{source, destination, top.info};
  if (present.ok()) return Status(StatusCode::kNotDirectory, to.Name() + " is not a directory");
  CAIRN_RETURN_IF_ERROR(to.tree->Stat(DirectoryPrefix(destination), true).status());
  const bool is_copied = contents && arguments.options.list.contents != PathList::Contents::kListed;
  if (!arguments.options.copy.dry_run && !is_copied)
    CAIRN_RETURN_IF_ERROR(to.tree->MakeDirectory(destination, 0777));
  return top;
}

Status RunRsync(Context& context, RsyncArguments& arguments) {
  CAIRN_RETURN_IF_ERROR(CompleteRsyncOptions(context, arguments));
  const TreeUpdater::Options& options = arguments.options;
  CopyOperands operands(context, false);
  const client::InterruptScope scope(CopyInterrupted);
  CAIRN_ASSIGN_OR_RETURN(const CopyOperand from, operands.Open(arguments.source));
  CAIRN_ASSIGN_OR_RETURN(const CopyOperand to, operands.Open(arguments.destination));
  if (!from.location.cluster && !to.location.cluster)
    return {StatusCode::kInvalidArgument, "both paths are local; write the cluster's side as cairn:/PATH"};
  std::string name;
  CAIRN_ASSIGN_OR_RETURN(const CopyTask top, TopOfRsync(from, to, arguments, &name));
  Throttle throttle(options.copy.bytes_per_second);
  Progress progress(context, arguments.quiet, "checked");
  progress.ExpectedIsUnknown();
  CopyReporter reporter(context, progress, "rsync");
  std::atomic<uint64_t> changes = 0;
  const auto changed = [&](EntryChange change, const std::string& path) {
    ++changes;
    if (!arguments.lists) return;
    const char* const kind = kEntryChangeNames.at(static_cast<size_t>(change));
    const std::string line = context.json ? JsonText({{"change", kind}, {"path", path}}, -1)
                                          : fmt::format("{:<10} {}", kind, EscapeLine(path));
    progress.Interject([&] { *context.out << line << std::endl; });
  };
  TreeUpdater(options, *from.tree, *to.tree, {&progress, &throttle}, reporter, changed).Run(top, name);
  progress.Finish();
  if (reporter.stopped()) return CheckInterrupted();
  if (!options.copy.dry_run && !IsDirectoryInfo(top.info))
    RemoveAbandoned(*to.tree, DirectoryPrefix(top.destination), kNamesSearchedForOneFile,
                    [&](const std::string& copy) { return copy == BaseName(top.destination); });
  if (!options.copy.dry_run)
    CAIRN_RETURN_IF_ERROR(to.tree->Sync(name.empty() ? top.destination : DirectoryPrefix(top.destination)));
  if (context.exit_code != kExitOk) return Status::Ok();
  if (!arguments.quiet)
    *context.err << fmt::format("{} of {} entries {}; files were compared by {}\n", changes.load(),
                                progress.files(), options.copy.dry_run ? "differ" : "changed",
                                options.checksum ? "content" : "size and time");
  if (arguments.compare && changes != 0) context.exit_code = kExitMismatch;
  return Status::Ok();
}

}  // namespace

void RegisterRsyncCommand(CLI::App& app, Context& context) {
  auto arguments = std::make_shared<RsyncArguments>();
  TreeUpdater::Options& options = arguments->options;
  CLI::App* rsync = app.add_subcommand(
      "rsync", "Copy only what differs, with the result of rsync -aHAX; cairn:/PATH is the cluster's side");
  rsync->add_option("source", arguments->source, "DIR/ for its contents, DIR for the directory itself")
      ->required();
  rsync->add_option("destination", arguments->destination, "A directory, which is made if it is missing")
      ->required();
  rsync->add_flag("--delete", options.deletes, "Remove what the source lacks, if all of that could be read");
  rsync
      ->add_option("--max-delete", options.most_deletes,
                   "Remove at most so many entries, and fail if there are more")
      ->check(CLI::NonNegativeNumber);
  for (const auto& [flag, help] :
       {std::pair("--exclude", "Leave out what matches, such as '*.o' or '/logs/**.gz'"),
        {"--include", "Keep what matches; the first matching rule decides"},
        {"--exclude-from", "A file of such patterns"},
        {"--include-from", "A file of such patterns"}}) {
    const auto add = [arguments, name = flag](const std::string& value) {
      arguments->rules.emplace_back(name, value);
    };
    rsync->add_option_function<std::string>(flag, add, help)->trigger_on_parse();
  }
  CLI::Option* list = rsync->add_option_function<std::string>(
      "--files-from", [arguments](const std::string& path) { arguments->files_from = path; },
      "Only the paths in this file, which start at the source; - is stdin");
  rsync->add_flag("--from0", arguments->from0, "Those paths end with a zero byte")->needs(list);
  rsync->add_flag("-r,--recursive", arguments->recursive,
                  "With --files-from: listed directories with all that is in them");
  rsync->add_flag("-c,--checksum", options.checksum, "Compare files by their bytes instead of size and time");
  rsync->add_flag("-n,--dry-run", options.copy.dry_run, "List the changes, and make none");
  rsync->add_flag("--compare", arguments->compare, "Only list all differences; exit code 6 if there are any");
  rsync->add_flag("-i,-v,--itemize-changes,--verbose", arguments->lists, "List the changes");
  rsync->add_flag("--json", context.json, "List them for programs, one object on each line");
  rsync->add_flag("-a,-H,-A,-X,-S,--archive,--numeric-ids")->description("Always on");
  rsync->add_option("--bwlimit", arguments->rate, "Limit for all jobs together, such as 10MB/s (0: none)")
      ->type_name("RATE");
  rsync->add_flag("-z,--compress", context.compress, kCompressHelp);
  rsync->add_option("-j,--jobs", options.copy.jobs, "Large files at once (default 4)")
      ->check(CLI::Range(1, 32));
  rsync->add_flag("-q,--quiet", arguments->quiet, "No progress and no summary");
  rsync->callback(
      [&context, arguments] { context.Report(RunRsync(context, *arguments).WithContext("rsync")); });
}

}  // namespace cairn::cli
