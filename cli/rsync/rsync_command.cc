// rsync, the incremental copy.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <fstream>
#include <iostream>

#include "cli/copy/interruption.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/rsync/rsync_operands.h"
#include "cli/rsync/tree_updater.h"
#include "client/interrupt.h"
#include "common/escape.h"
#include "common/input_text.h"
#include "common/quantity.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

constexpr std::array kEntryChangeNames{"",     "new",        "type",   "content",
                                       "link", "attributes", "delete", "remove"};

// rsync's other flags, each with the nearest alternative.
constexpr std::pair<const char*, const char*> kRefusedRsyncFlags[] = {
    {"--del,--delete-before,--delete-during,--force", "use --delete, which deletes last"},
    {"--ignore-errors,--ignore-missing-args,--delete-missing-args", "--exclude what cannot be read"},
    {"-e,-M,--rsh,--rsync-path,--port,--password-file",
     "run it on the machine with the files; a cluster is cairn://HOST:PORT/PATH"},
    {"-f,-F,-C,--filter,--cvs-exclude", "use --exclude, --include or --exclude-from"},
    {"-b,--backup,--backup-dir,--suffix,--link-dest,--compare-dest,--copy-dest",
     "take a snapshot first: `cairn snapshot create`"},
    {"-T,--inplace,--append,--append-verify,--partial-dir,--temp-dir,--no-whole-file",
     "files are replaced whole; `cairn cp --resume` continues a large one"},
    {"--delay-updates", "copy to a new directory, and publish that with `cairn transaction`"},
    {"-I,--ignore-times,--modify-window", "use --checksum or --size-only"},
    {"-d,-m,--dirs,--prune-empty-dirs,--max-size,--min-size",
     "choose the files with find, and use --files-from"},
    {"-k,-K,--copy-dirlinks,--keep-dirlinks,--copy-unsafe-links,--safe-links,--no-links",
     "use -L to follow all links, or --exclude them"},
    {"--no-perms,--no-p,--no-owner,--no-o,--no-group,--no-g,--usermap,--groupmap,--fake-super",
     "use --chmod and --chown, or `cairn cp -r`"},
    {"-O,-J,-U,-N,--no-times,--omit-dir-times,--omit-link-times,--atimes,--crtimes",
     "it always copies modification times; `cairn cp --preserve` can choose"},
    {"--list-only", "use --dry-run, or `cairn ls -lR`"},
    {"--log-file,--out-format", "redirect the output of -i or --json"},
    {"--mkpath", "run `cairn mkdir -p` first"},
    {"--timeout,--contimeout", "it gives up on an outage by itself; use timeout(1) for a limit"}};

struct RsyncArguments {
  std::vector<std::string> paths, modes;
  std::optional<std::string> files_from, owner;
  std::string rate = "0";
  std::vector<std::pair<std::string, std::string>> rules;  // the flag and its value, in order
  bool from0 = false, recursive = false, compare = false, lists = false, quiet = false;
  bool progress = false, stats = false, human = false;
  RsyncOperands::Options operands;
  RsyncOptions options;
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
  RsyncOptions& options = arguments.options;
  for (const auto& [flag, value] : arguments.rules) {
    const bool include = flag.starts_with("--include");
    if (flag.ends_with("-from")) {
      CAIRN_ASSIGN_OR_RETURN(const std::string text, ReadRsyncList(value, false));
      CAIRN_RETURN_IF_ERROR(options.filter.AddLines(text, include).WithContext(value));
    } else {
      CAIRN_RETURN_IF_ERROR(options.filter.Add(value, include).WithContext(value));
    }
  }
  for (const std::string& pattern : options.filter.padded())
    PrintMessage(*context.err, "rsync",
                 "the rule '" + pattern + "' ends in a space, so it matches only names that do too");
  if (arguments.files_from) {
    if (arguments.paths.size() > 2) return {StatusCode::kInvalidArgument, "--files-from takes one source"};
    CAIRN_ASSIGN_OR_RETURN(const std::string text, ReadRsyncList(*arguments.files_from, arguments.from0));
    Result<PathList> list = PathList::Parse(text, arguments.from0 ? '\0' : '\n', arguments.recursive);
    CAIRN_RETURN_IF_ERROR(list.status().WithContext(*arguments.files_from));
    arguments.operands.files_from = *std::move(list);
  }
  for (const std::string& text : arguments.modes)
    CAIRN_RETURN_IF_ERROR(options.modes.Add(text, ProcessUmask()).WithContext("--chmod"));
  if (const auto& text = arguments.owner) {
    const Result<Ownership> owner = ParseOwnership(text->substr(0, text->find_last_not_of(':') + 1));
    CAIRN_RETURN_IF_ERROR(owner.status().WithContext("--chown"));
    if (owner->has_uid) options.uid = owner->uid;
    if (owner->has_gid) options.gid = owner->gid;
  }
  options.copy.no_clobber = options.ignore_existing;
  if (arguments.progress) context.progress_line_ms = 1'000;
  options.deletes |= arguments.compare || options.deletes_excluded;
  options.copy.dry_run |= arguments.compare;
  arguments.lists |= options.copy.dry_run || context.json;
  CAIRN_ASSIGN_OR_RETURN(
      options.copy.bytes_per_second,
      ParseRate(arguments.rate, {.name = "--bwlimit", .bare_unit = 1024, .warn = WarnTo(*context.err)}));
  return Status::Ok();
}

using ChangeCounts = std::array<std::atomic<uint64_t>, kEntryChangeNames.size()>;

// With rsync's words, which scripts look for.
void PrintRsyncStats(const Context& context, const RsyncRun& run, const ChangeCounts& changes, bool human) {
  const uint64_t deleted = changes[static_cast<size_t>(EntryChange::kDelete)];
  nlohmann::json stats;
  const auto row = [&](const std::string& key, const char* title, uint64_t value) {
    stats[key] = value;
    const std::string text = !key.ends_with("bytes") ? std::to_string(value)
                             : human                 ? HumanBytes(value)
                                                     : fmt::format("{} bytes", value);
    if (!context.json) *context.out << title << ": " << text << std::endl;
  };
  row("files", "Number of files", run.meters.progress->files() - deleted);
  row("created", "Number of created files", changes[static_cast<size_t>(EntryChange::kNew)]);
  row("deleted", "Number of deleted files", deleted);
  if (run.options.removes_sources)
    row("removed", "Number of removed source files", changes[static_cast<size_t>(EntryChange::kRemove)]);
  row("transferred", "Number of regular files transferred", run.copied_files);
  row("total_bytes", "Total file size", run.total_bytes);
  row("transferred_bytes", "Total transferred file size", run.copied_bytes);
  if (context.json) *context.out << JsonText({{"stats", stats}}, -1) << std::endl;
}

// The destination comes last.
Result<std::vector<CopyOperand>> OpenRsyncPaths(const Context& context, CopyOperands& operands,
                                                const std::vector<std::string>& paths) {
  std::vector<CopyOperand> opened;
  for (const std::string& path : paths) {
    if (opened.size() > 1 && opened.back().tree != opened.front().tree)
      return Status(StatusCode::kInvalidArgument, "the sources must all be local, or all in one cluster");
    CAIRN_ASSIGN_OR_RETURN(opened.emplace_back(), operands.Open(path));
    CAIRN_RETURN_IF_ERROR(CheckNamesNoHost(opened.back(), *context.err));
  }
  if (!opened.front().location.cluster && !opened.back().location.cluster)
    return Status(StatusCode::kInvalidArgument,
                  "both paths are local; write the cluster's side as cairn:/PATH");
  return opened;
}

Status RunRsync(Context& context, RsyncArguments& arguments) {
  CAIRN_RETURN_IF_ERROR(CompleteRsyncOptions(context, arguments));
  const RsyncOptions& options = arguments.options;
  CopyOperands trees(context, false);
  const client::InterruptScope scope(CopyInterrupted);
  CAIRN_ASSIGN_OR_RETURN(std::vector<CopyOperand> sources, OpenRsyncPaths(context, trees, arguments.paths));
  const CopyOperand to = sources.back();
  sources.pop_back();
  Throttle throttle(options.copy.bytes_per_second);
  Progress progress(context, arguments.quiet, "checked");
  progress.ExpectedIsUnknown();
  CopyReporter reporter(context, progress, "rsync");
  ChangeCounts counts{};
  const auto changed = [&](EntryChange change, const std::string& path) {
    ++counts.at(static_cast<size_t>(change));
    if (!arguments.lists) return;
    const char* const kind = kEntryChangeNames.at(static_cast<size_t>(change));
    const std::string line = context.json ? JsonText({{"change", kind}, {"path", path}}, -1)
                                          : fmt::format("{:<10} {}", kind, EscapeLine(path));
    progress.Interject([&] { *context.out << line << std::endl; });
  };
  RsyncRun run{options, *sources.front().tree, *to.tree, {&progress, &throttle}, reporter, changed};
  RsyncOperands operands(run, std::move(arguments.operands));
  CAIRN_ASSIGN_OR_RETURN(RsyncItem top, operands.Top(sources, to.location.path));
  if (!top.sources.empty()) TreeUpdater(run).Run(std::move(top));
  progress.Finish();
  if (reporter.stopped()) return CheckInterrupted();
  if (arguments.stats) PrintRsyncStats(context, run, counts, arguments.human);
  if (context.exit_code != kExitOk) return Status::Ok();
  uint64_t changes = 0;
  for (const auto& count : counts) changes += count;
  const uint64_t removed = counts[static_cast<size_t>(EntryChange::kRemove)];
  changes -= removed;
  if (removed != 0 && !arguments.quiet)
    *context.err << removed
                 << (options.copy.dry_run ? " sources would be removed\n" : " sources were removed\n");
  if (!arguments.quiet)
    *context.err << fmt::format("{} of {} entries {}; files were compared by {}\n", changes, progress.files(),
                                options.copy.dry_run ? "differ" : "changed",
                                options.checksum    ? "content"
                                : options.size_only ? "size"
                                                    : "size and time");
  if (arguments.compare && changes != 0) context.exit_code = kExitMismatch;
  return Status::Ok();
}

void AddRsyncChoiceFlags(CLI::App& rsync, RsyncArguments& arguments) {
  RsyncOptions& options = arguments.options;
  for (const auto& [flag, help] :
       {std::pair("--exclude", "Leave out what matches, such as '*.o' or '/logs/**.gz'"),
        {"--include", "Keep what matches; the first matching rule decides"},
        {"--exclude-from", "A file of such patterns"},
        {"--include-from", "A file of such patterns"}}) {
    const auto add = [&arguments, name = flag](const std::string& value) {
      arguments.rules.emplace_back(name, value);
    };
    rsync.add_option_function<std::string>(flag, add, help)->trigger_on_parse();
  }
  CLI::Option* list = rsync.add_option_function<std::string>(
      "--files-from", [&arguments](const std::string& path) { arguments.files_from = path; },
      "Only the paths in this file, which start at the source; - is stdin");
  rsync.add_flag("-0,--from0", arguments.from0, "Those paths end with a zero byte")->needs(list);
  rsync.add_flag("-r,--recursive", arguments.recursive,
                 "With --files-from: listed directories with all that is in them");
  rsync.add_flag("-R,--relative", arguments.operands.relative, "Keep each source's path, from its /./ on");
  rsync.add_flag("-x,--one-file-system", options.one_file_system, "Enter no mount point");
  rsync.add_flag("-L,--copy-links", options.follow_links, "Copy what symbolic links lead to");
  rsync.add_flag("-c,--checksum", options.checksum, "Compare files by their bytes instead of size and time");
  rsync.add_flag("--size-only", options.size_only, "Compare files by their size alone");
  rsync.add_flag("-u,--update", options.update, "Keep files that are newer at the destination");
  rsync.add_flag("--ignore-existing", options.ignore_existing, "Keep all files that the destination has");
  rsync.add_flag("--existing,--ignore-non-existing", options.only_existing, "Create nothing");
}

void AddRsyncChangeFlags(CLI::App& rsync, RsyncArguments& arguments) {
  RsyncOptions& options = arguments.options;
  rsync.add_flag("--delete,--delete-after,--delete-delay", options.deletes,
                 "Remove what the source lacks, if all of that could be read");
  rsync.add_flag("--delete-excluded", options.deletes_excluded, "The same, and also what is excluded");
  rsync
      .add_option("--max-delete", options.most_deletes,
                  "Remove at most so many entries, and fail if there are more")
      ->check([](const std::string& text) {
        return CLI::NonNegativeNumber(text).empty() ? ""
                                                    : QuoteInput(text) + " is not a number such as 10000";
      });
  rsync.add_flag("--remove-source-files", options.removes_sources,
                 "Remove each source file once its copy is on disk");
  rsync.add_option_function<std::string>(
      "--chown", [&arguments](const std::string& owner) { arguments.owner = owner; },
      "Give the copies to USER, USER:GROUP or :GROUP");
  rsync.add_option("--chmod", arguments.modes, "Change the copies' modes, such as D750,F640 or go-w")
      ->allow_extra_args(false);
  rsync.add_flag("-n,--dry-run", options.copy.dry_run, "List the changes, and make none");
  rsync.add_flag("--compare", arguments.compare, "Only list all differences; exit code 6 if there are any");
  rsync.add_flag("-a,-H,-A,-X,-S,--archive,--numeric-ids")
      ->description("Always on, as are the flags that -a stands for");
  rsync
      .add_flag(
          "-l,-p,-t,-g,-o,-D,-E,-W,-s,--links,--perms,--times,--group,--owner,--devices,--specials,--"
          "executability,"
          "--hard-links,--acls,--xattrs,--sparse,--whole-file,--protect-args,--secluded-args,--no-motd,--"
          "partial")
      ->group("");
  for (const auto& [flags, advice] : kRefusedRsyncFlags) {
    for (const std::string& flag : CLI::detail::split(flags, ','))
      rsync.add_flag(flag)->group("")->each(
          [text = flag + " is not supported; " + advice](const std::string&) {
            throw CLI::ParseError(text, kExitUsage);
          });
  }
}

void AddRsyncOutputFlags(CLI::App& rsync, RsyncArguments& arguments) {
  rsync.add_flag("-i,-v,--itemize-changes,--verbose", arguments.lists, "List the changes");
  rsync.add_flag("-P,--progress", arguments.progress, "Show progress every second, also without a terminal");
  rsync.add_flag("--stats", arguments.stats, "Print totals at the end");
  rsync.add_flag("-h,--human-readable", arguments.human,
                 "Print the totals with units; -h without paths prints this help");
  rsync.add_flag("-q,--quiet", arguments.quiet, "No progress and no summary");
  const auto info = [&arguments](const std::string& kinds) {
    for (const std::string& kind : CLI::detail::split(AsciiLower(kinds), ',')) {
      bool* const shown = kind.starts_with("progress") ? &arguments.progress
                          : kind.starts_with("stats")  ? &arguments.stats
                          : kind.starts_with("name")   ? &arguments.lists
                                                       : nullptr;
      if (shown == nullptr) throw CLI::ValidationError("--info", "use progress, stats or name");
      *shown = !kind.ends_with('0');
    }
  };
  rsync.add_option_function<std::string>("--info", info)->trigger_on_parse()->group("");
}

}  // namespace

void RegisterRsyncCommand(CLI::App& app, Context& context) {
  auto arguments = std::make_shared<RsyncArguments>();
  CLI::App* rsync = app.add_subcommand(
      "rsync", "Copy only what differs, with the result of rsync -aHAX; cairn:/PATH is the cluster's side");
  rsync->set_help_flag("--help", "Print this help message and exit");
  rsync->add_option("paths", arguments->paths,
                    "Sources, then the destination. DIR/ means its contents, and DIR the directory itself");
  AddRsyncChoiceFlags(*rsync, *arguments);
  AddRsyncChangeFlags(*rsync, *arguments);
  AddRsyncOutputFlags(*rsync, *arguments);
  rsync->add_flag("--json", context.json, "List the changes as JSON, one object on each line");
  rsync->add_option("--bwlimit", arguments->rate, "Limit for all jobs together, such as 10MB/s (0: none)")
      ->type_name("RATE");
  rsync->add_flag("-z,--compress", context.compress, kCompressHelp);
  rsync->add_option("-j,--jobs", arguments->options.copy.jobs, "Large files at once (default 4)")
      ->check(CLI::Range(1, 32));
  rsync->callback([&context, arguments] {
    if (arguments->paths.empty() && arguments->human) throw CLI::CallForHelp();
    if (arguments->paths.size() < 2)
      throw CLI::RequiredError(arguments->paths.empty() ? "source" : "destination");
    context.Report(RunRsync(context, *arguments).WithContext("rsync"));
  });
}

}  // namespace cairn::cli
