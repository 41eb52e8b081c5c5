#include "cli/copy/destination.h"

namespace cairn::cli {
namespace {

bool IsSymlink(const Info& info) { return info.attr.type == client::FileType::kSymlink; }

// A symbolic link and its target count as one file, since either would destroy the other.
Result<bool> WouldCopyOntoItself(Tree& from, Tree& to, const CopyTask& task, const Info& present) {
  if (IsSymlink(task.info) == IsSymlink(present)) return SameFile(task.info, present);
  const auto source = from.Stat(task.source, true);
  const auto target = to.Stat(task.destination, true);
  for (const Status& found : {source.status(), target.status()}) {
    if (!found.ok() && !LeadsNowhere(found.code())) return found;
  }
  return source.ok() && target.ok() && SameFile(*source, *target);
}

}  // namespace

Result<Destination> ExamineDestination(const CopyOptions& options, Tree& from, Tree& to,
                                       const CopyTask& task) {
  const bool content = CopiesContent(options, task.info);
  auto present = to.Stat(task.destination, false);
  if (present.code() == StatusCode::kNotFound) return Destination{Destination::kCreate};
  if (present.ok() && content && IsSymlink(*present)) {
    present = to.Stat(task.destination, true);
    if (present.code() == StatusCode::kLoop && options.force) return Destination{Destination::kReplace};
    if (present.code() == StatusCode::kNotFound) {
      return Status(
          StatusCode::kNotFound,
          to.Name(task.destination) + ": not writing through a dangling symbolic link; remove it first");
    }
  }
  CAIRN_RETURN_IF_ERROR(present.status());
  if (options.no_clobber) return Destination{Destination::kSkip, *present};
  CAIRN_ASSIGN_OR_RETURN(const bool same, WouldCopyOntoItself(from, to, task, *present));
  if (same) {
    return Status(StatusCode::kInvalidArgument,
                  from.Name(task.source) + " and " + to.Name(task.destination) + " are the same file");
  }
  if (options.update && present->attr.mtime >= task.info.attr.mtime)
    return Destination{Destination::kSkip, *present};
  if (present->attr.type == client::FileType::kDirectory)
    return Status(StatusCode::kIsDirectory,
                  to.Name(task.destination) + ": cannot replace a directory by a file");
  // With -a, the hard links are to be those of the source.
  const bool replace = !content || (options.preserve.links && present->attr.nlink > 1);
  return Destination{replace ? Destination::kReplace : Destination::kWrite, *present};
}

Status CheckCreatable(Tree& tree, const std::string& path) {
  const Status status = tree.CheckWritable(DirectoryPrefix(path));
  return status.code() == StatusCode::kNotFound ? Status::Ok() : status;
}

Status MakePath(Tree& tree, const std::string& directory) {
  const std::string path = JoinPath(directory, "");
  for (size_t end = path.find('/', 1); end != std::string::npos; end = path.find('/', end + 1)) {
    const Status found = tree.Stat(path.substr(0, end + 1), true).status();
    const Status made =
        found.code() == StatusCode::kNotFound ? tree.MakeDirectory(path.substr(0, end), 0777) : found;
    if (made.code() != StatusCode::kAlreadyExists) CAIRN_RETURN_IF_ERROR(made);
  }
  return Status::Ok();
}

Status MakeSpecialLike(Tree& from, const CopyTask& task, Tree& to) {
  const client::Attributes& attr = task.info.attr;
  if (attr.type != client::FileType::kSymlink)
    return to.MakeNode(task.destination, attr.type, 0600, attr.rdev);
  CAIRN_ASSIGN_OR_RETURN(const std::string target, from.ReadLink(task.source));
  return to.MakeSymlink(task.destination, target);
}

bool NamesItsCopy(const std::string& source) {
  const std::string name = BaseName(source);
  return name != "." && name != ".." && name != "/";
}

std::string DirectoryPrefix(std::string path) {
  while (path.size() > 1 && path.ends_with('/')) path.pop_back();
  const size_t slash = path.rfind('/');
  return slash == std::string::npos ? "./" : path.substr(0, slash + 1);
}

Result<std::string> FollowLinks(Tree& tree, std::string path) {
  constexpr int kMaxHops = 40;  // as the kernel
  for (int hop = 0; hop <= kMaxHops; ++hop) {
    CAIRN_ASSIGN_OR_RETURN(const Info info, tree.Stat(path, false));
    if (!IsSymlink(info)) return path;
    CAIRN_ASSIGN_OR_RETURN(const std::string target, tree.ReadLink(path));
    path = target.starts_with('/') ? target : DirectoryPrefix(path) + target;
  }
  return Status(StatusCode::kLoop, tree.Name(path) + ": too many symbolic links");
}

}  // namespace cairn::cli
