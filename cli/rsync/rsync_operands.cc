#include "cli/rsync/rsync_operands.h"

#include "common/terminal.h"

namespace cairn::cli {

Status CheckNamesNoHost(const CopyOperand& operand, std::ostream& warnings) {
  const std::string first = operand.text.substr(0, operand.text.find('/'));
  const size_t colon = first.find(':');
  if (operand.location.cluster || colon == std::string::npos ||
      operand.tree->Stat(first, false).code() != StatusCode::kNotFound)
    return Status::Ok();
  // Not data@2027-01-01T02:00, as snapshots are named.
  const size_t at = first.find('@');
  const std::string host = at < colon ? first.substr(at + 1, colon - at - 1) : "";
  const bool is_time = host.find_first_not_of("0123456789-_T") == std::string::npos;
  if (!is_time)
    return {StatusCode::kInvalidArgument,
            operand.text +
                ": other machines are not reached by ssh. Run `cairn rsync` there, or rsync from a "
                "mount; another cluster is cairn://HOST:PORT/PATH, and a local name ./" +
                operand.text};
  PrintMessage(warnings, "rsync",
               operand.text + ": taken as a local path, and not as HOST:PATH; write ./ before it to say so");
  return Status::Ok();
}

Result<Info> RsyncOperands::Add(const std::string& source) {
  const bool contents = source.ends_with('/') || !NamesItsCopy(source) || options_.files_from;
  std::string base = contents ? JoinPath(source, "") : source.substr(0, source.rfind('/') + 1);
  std::string below = contents ? "." : BaseName(source);
  CAIRN_ASSIGN_OR_RETURN(const Info info,
                         run_.from.Stat(contents ? base : source, contents || run_.options.follow_links));
  CAIRN_ASSIGN_OR_RETURN(const Info link, run_.from.Stat(WithoutTrailingSlashes(source), false));
  run_.operands.insert({KeyOf(info), KeyOf(link)});
  if (options_.relative && !options_.files_from) {
    const size_t dot = source.find("/./");
    base = dot != std::string::npos ? source.substr(0, dot + 1) : source.starts_with('/') ? "/" : "";
    below = source.substr(base.size());
  }
  if (bases_.empty() || bases_.back().directory.path != base) {
    CAIRN_ASSIGN_OR_RETURN(const Info directory, run_.from.Stat(base.empty() ? "." : base, true));
    bases_.push_back({{base, directory}});
  }
  if (options_.files_from) {
    bases_.back().list = *std::move(options_.files_from);
  } else {
    CAIRN_RETURN_IF_ERROR(bases_.back().list.Add(below, true).WithContext(run_.from.Name(source)));
  }
  return info;
}

Result<RsyncItem> RsyncOperands::Top(const std::vector<CopyOperand>& sources,
                                     const std::string& destination) {
  RsyncItem top{"", JoinPath(destination, "")};
  std::optional<Info> last;
  for (const CopyOperand& source : sources) {
    const Result<Info> info = Add(source.location.path);
    if (sources.size() == 1) CAIRN_RETURN_IF_ERROR(info.status());
    if (info.ok()) last = *info;
    run_.Fail(info.status());
  }
  if (!last) return top;
  for (auto& [directory, list] : bases_) {
    if (!options_.files_from) list.Sort();
    directory.listed = list.top();
    directory.contents = directory.listed.contents();
    if (directory.path.empty() && directory.whole()) directory.path = ".";
    top.sources.push_back(directory);
  }
  const Result<Info> present = run_.to.Stat(destination, true);
  if (present.code() != StatusCode::kNotFound) CAIRN_RETURN_IF_ERROR(present.status());
  if (present.ok() && IsDirectoryInfo(*present)) return top;
  if (options_.makes_path && !run_.options.copy.dry_run)
    CAIRN_RETURN_IF_ERROR(MakePath(run_.to, DirectoryPrefix(destination)));
  const std::string name(top.sources.front().listed.After());
  if (sources.size() == 1 && !IsDirectoryInfo(*last) && top.sources.front().listed.Child(name).named() &&
      !destination.ends_with('/')) {
    CAIRN_ASSIGN_OR_RETURN(RsyncItem file, FindChild(run_, top, name));
    file.destination = destination;
    return file;
  }
  if (present.ok())
    return Status(StatusCode::kNotDirectory, run_.to.Name(destination) + " is not a directory");
  if (!options_.makes_path) CAIRN_RETURN_IF_ERROR(run_.to.Stat(DirectoryPrefix(destination), true).status());
  if (!run_.options.copy.dry_run && !top.is_copied())
    CAIRN_RETURN_IF_ERROR(run_.to.MakeDirectory(destination, 0777));
  return top;
}

}  // namespace cairn::cli
