// rsync, the incremental copy.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <ostream>

#include "cli/copy/interruption.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/rsync/rsync_flags.h"
#include "cli/rsync/work_estimate.h"
#include "client/interrupt.h"
#include "common/escape.h"

namespace cairn::cli {
namespace {

constexpr std::array kEntryChangeNames{"",     "new",        "type",   "content",
                                       "link", "attributes", "delete", "remove"};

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
  const uint64_t matched = std::min<uint64_t>(run.meters.progress->matched_bytes(), run.copied_bytes);
  row("literal_bytes", "Literal data", run.options.copy.dry_run ? 0 : run.copied_bytes - matched);
  row("matched_bytes", "Matched data", matched);
  if (context.json) *context.out << JsonText({{"stats", stats}}, -1) << std::endl;
}

// The destination comes last.
Result<std::vector<CopyOperand>> OpenRsyncPaths(const Context& context, CopyOperands& operands,
                                                const std::vector<std::string>& paths, bool sources_stay) {
  // A later source can bring the session that the earlier ones must share.
  for (size_t i = 1; i + 1 < paths.size(); ++i)
    CAIRN_RETURN_IF_ERROR(operands.OpenSource(paths[i], sources_stay).status());
  std::vector<CopyOperand> opened;
  for (const std::string& path : paths) {
    if (opened.size() > 1 && opened.back().tree != opened.front().tree)
      return Status(StatusCode::kInvalidArgument, "the sources must all be local, or all in one cluster");
    CAIRN_ASSIGN_OR_RETURN(opened.emplace_back(), &path == &paths.back()
                                                      ? operands.Open(path)
                                                      : operands.OpenSource(path, sources_stay));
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
  CAIRN_ASSIGN_OR_RETURN(std::vector<CopyOperand> sources,
                         OpenRsyncPaths(context, trees, arguments.paths, !options.removes_sources));
  const CopyOperand to = sources.back();
  sources.pop_back();
  if (auto& backup = arguments.options.backup; backup && backup->directory.starts_with("cairn:")) {
    if (!to.location.cluster || backup->directory.starts_with("cairn://"))
      return {StatusCode::kInvalidArgument, "--backup-dir is on the destination's side; give only its path"};
    CAIRN_ASSIGN_OR_RETURN(const Location location, ParseLocation(backup->directory, true));
    backup->directory = location.path;
  }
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
  if (!top.sources.empty()) {
    TreeUpdater updater(run);
    std::optional<WorkEstimate> estimate;
    if (arguments.progress && !arguments.quiet) estimate.emplace(run, top);
    updater.Run(std::move(top));
  }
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

}  // namespace

void RegisterRsyncCommand(CLI::App& app, Context& context) {
  auto arguments = std::make_shared<RsyncArguments>();
  CLI::App* rsync = app.add_subcommand(
      "rsync", "Copy only what differs, with the result of rsync -aHAX; cairn:/PATH is the cluster's side");
  rsync->set_help_flag("--help", "Print this help message and exit");
  rsync->add_option("paths", arguments->paths,
                    "Sources, then the destination. DIR/ means its contents, and DIR the directory itself");
  AddRsyncFlags(*rsync, *arguments);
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
