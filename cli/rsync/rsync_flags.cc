#include "cli/rsync/rsync_flags.h"

#include <CLI/CLI.hpp>
#include <fstream>
#include <iostream>

#include "cli/core/format.h"
#include "common/escape.h"
#include "common/input_text.h"
#include "common/quantity.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

// rsync's other flags, each with the nearest alternative.
constexpr std::pair<const char*, const char*> kRefusedRsyncFlags[] = {
    {"--del,--delete-before,--delete-during,--force", "use --delete, which deletes last"},
    {"--ignore-errors,--ignore-missing-args,--delete-missing-args", "--exclude what cannot be read"},
    {"-e,-M,--rsh,--rsync-path,--port,--password-file",
     "run it on the machine with the files; a cluster is cairn://HOST:PORT/PATH"},
    {"-F,-C,--cvs-exclude", "use --filter, --exclude or --exclude-from"},
    {"--link-dest,--compare-dest,--copy-dest", "take a snapshot first: `cairn snapshot create`"},
    {"-T,--append,--append-verify,--partial-dir,--temp-dir",
     "--partial keeps unfinished files beside their destinations, and --inplace writes into them"},
    {"--delay-updates", "copy to a new directory, and publish that with `cairn transaction`"},
    {"-I,--ignore-times,--modify-window", "use --checksum or --size-only"},
    {"-d,-m,--dirs,--prune-empty-dirs", "choose the files with find, and use --files-from"},
    {"-k,-K,--copy-dirlinks,--keep-dirlinks,--copy-unsafe-links,--safe-links,--no-links",
     "use -L to follow all links, or --exclude them"},
    {"--usermap,--groupmap,--fake-super", "use --chown, --no-owner or --no-group"},
    {"-O,-J,-U,-N,--no-times,--omit-dir-times,--omit-link-times,--atimes,--crtimes",
     "it always copies modification times; `cairn cp --preserve` can choose"},
    {"--list-only", "use --dry-run, or `cairn ls -lR`"},
    {"--log-file,--out-format", "redirect the output of -i or --json"},
    {"--timeout,--contimeout", "it gives up on an outage by itself; use timeout(1) for a limit"}};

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

// rsync also takes "1G-1" and "1G+1".
Result<uint64_t> ParseRsyncSize(std::string_view text, std::string_view flag) {
  const bool less = text.size() > 2 && text.ends_with("-1");
  const bool more = text.size() > 2 && text.ends_with("+1");
  text.remove_suffix(less || more ? 2 : 0);
  CAIRN_ASSIGN_OR_RETURN(const uint64_t bytes,
                         ParseSize(text, {.name = flag, .minimum = less ? 1U : 0U, .maximum = INT64_MAX}));
  return less ? bytes - 1 : more ? bytes + 1 : bytes;
}

Status CompleteBackup(RsyncArguments& arguments) {
  if (!arguments.backup && !arguments.backup_directory) return Status::Ok();
  const std::string directory = arguments.backup_directory.value_or("");
  if (arguments.backup_directory && directory.empty())
    return {StatusCode::kInvalidArgument, "--backup-dir is empty; give a directory"};
  const std::string suffix = arguments.suffix.value_or(directory.empty() ? "~" : "");
  if (suffix.find('/') != std::string::npos)
    return {StatusCode::kInvalidArgument, "--suffix cannot have a slash; --backup-dir takes a directory"};
  if (suffix.empty() && directory.empty())
    return {StatusCode::kInvalidArgument, "a backup needs a --suffix, or a --backup-dir of its own"};
  arguments.options.backup = {directory, suffix};
  return Status::Ok();
}

void AddRsyncChoiceFlags(CLI::App& rsync, RsyncArguments& arguments) {
  RsyncOptions& options = arguments.options;
  for (const auto& [flag, help] :
       {std::pair("--exclude", "Leave out what matches, such as '*.o' or '/logs/**.gz'"),
        {"--include", "Keep what matches; the first matching rule decides"},
        {"-f,--filter",
         "A rule: '- PATTERN' excludes, '+ PATTERN' includes, 'P PATTERN' protects from --delete"},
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
  rsync.add_flag("-c,--checksum", options.checksum,
                 "Compare files by their content instead of size and time");
  rsync.add_flag("--size-only", options.size_only, "Compare files by their size alone");
  rsync.add_option("--max-size", arguments.most_size, "Pass over larger files")
      ->type_name("SIZE")
      ->take_last();
  rsync.add_option("--min-size", arguments.least_size, "Pass over smaller files")
      ->type_name("SIZE")
      ->take_last();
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
  rsync.add_flag("--no-perms,--no-p", options.keeps_modes,
                 "Copy no modes or ACLs: files keep theirs, and new ones follow the umask");
  rsync.add_flag("--no-owner,--no-o", arguments.no_owner, "Copy no owners");
  rsync.add_flag("--no-group,--no-g", arguments.no_group, "Copy no groups");
  rsync.add_flag("--mkpath", arguments.operands.makes_path,
                 "Make the directories that lead to the destination");
  rsync.add_flag("-b,--backup", arguments.backup, "Keep what is replaced or deleted, as NAME~");
  rsync
      .add_option("--backup-dir", arguments.backup_directory,
                  "Keep it in this directory instead; a relative one starts at the destination")
      ->take_last();
  rsync.add_option("--suffix", arguments.suffix, "The end of the backups' names; none with --backup-dir")
      ->take_last();
  rsync.add_flag("-n,--dry-run", options.copy.dry_run, "List the changes, and make none");
  rsync.add_flag("--compare", arguments.compare, "Only list all differences; exit code 6 if there are any");
  rsync.add_flag("-a,-H,-A,-X,-S,--archive,--numeric-ids")
      ->description("Always on, as are the flags that -a stands for");
  rsync
      .add_flag(
          "-l,-p,-t,-g,-o,-D,-E,-s,--links,--perms,--times,--group,--owner,--devices,--specials,"
          "--executability,--hard-links,--acls,--xattrs,--sparse,--protect-args,--secluded-args,--no-motd")
      ->group("");
  for (const auto& [flags, advice] : kRefusedRsyncFlags) {
    for (const std::string& flag : CLI::detail::split(flags, ','))
      rsync.add_flag(flag)->group("")->each(
          [text = flag + " is not supported; " + advice](const std::string&) {
            throw CLI::ParseError(text, kExitUsage);
          });
  }
}

void AddRsyncTransferFlags(CLI::App& rsync, RsyncArguments& arguments) {
  CopyOptions& copy = arguments.options.copy;
  rsync.add_flag("--partial", copy.partial, "Keep unfinished files as .NAME.cairn-part, and go on with them");
  rsync.add_flag("--inplace", arguments.options.in_place,
                 "Write into the existing files, which readers then see half updated");
  rsync.add_flag("-W,--whole-file,!--no-whole-file,!--no-W", copy.whole_file,
                 "Send changed files whole, instead of the ranges that differ");
  rsync.add_flag_callback("-P", [&] { copy.partial = arguments.progress = true; }, "--partial --progress");
}

void AddRsyncOutputFlags(CLI::App& rsync, RsyncArguments& arguments) {
  rsync.add_flag("-i,-v,--itemize-changes,--verbose", arguments.lists, "List the changes");
  rsync.add_flag("--progress", arguments.progress,
                 "Show the share done and the time left every second, also without a terminal");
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

void AddRsyncFlags(CLI::App& rsync, RsyncArguments& arguments) {
  AddRsyncChoiceFlags(rsync, arguments);
  AddRsyncChangeFlags(rsync, arguments);
  AddRsyncTransferFlags(rsync, arguments);
  AddRsyncOutputFlags(rsync, arguments);
}

Status CompleteRsyncOptions(Context& context, RsyncArguments& arguments) {
  RsyncOptions& options = arguments.options;
  for (const auto& [flag, value] : arguments.rules) {
    const bool include = flag.starts_with("--include");
    if (flag.ends_with("--filter")) {
      CAIRN_RETURN_IF_ERROR(options.filter.AddRule(value).WithContext("--filter " + QuoteInput(value)));
    } else if (flag.ends_with("-from")) {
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
  if (arguments.no_owner && !options.uid) options.uid = kKeptId;
  if (arguments.no_group && !options.gid) options.gid = kKeptId;
  options.copy.preserve.acls = !options.keeps_modes;
  options.umask = ProcessUmask();
  if (arguments.least_size) {
    CAIRN_ASSIGN_OR_RETURN(options.least_bytes, ParseRsyncSize(*arguments.least_size, "--min-size"));
  }
  if (arguments.most_size) {
    CAIRN_ASSIGN_OR_RETURN(options.most_bytes, ParseRsyncSize(*arguments.most_size, "--max-size"));
  }
  CAIRN_RETURN_IF_ERROR(CompleteBackup(arguments));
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

}  // namespace cairn::cli
