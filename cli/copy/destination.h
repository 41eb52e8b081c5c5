// The rules of cp(1) for a destination that may exist, when the source is not a directory.
//
// Thread-safety: no state.
#pragma once

#include <cstdint>
#include <string>

#include "cli/copy/options.h"
#include "cli/copy/tree.h"

namespace cairn::cli {

struct CopyTask {
  std::string source;
  std::string destination;
  Info info;  // of the source
};

struct Destination {
  enum Action : uint8_t {
    kSkip,     // -n or -u
    kCreate,   // the name is free
    kReplace,  // the name gets a new file, which keeps nothing of the old one
    kWrite,    // the file that the name leads to gets new content
  };
  Action action = kCreate;
  Info present = {};  // all zero if there is none
};

// Whether the source is read, rather than recreated as a link or special file.
inline bool CopiesContent(const CopyOptions& options, const Info& source) {
  return source.attr.type == client::FileType::kRegular || !options.recursive;
}

// Changes nothing. Fails where cp(1) refuses.
Result<Destination> ExamineDestination(const CopyOptions& options, Tree& from, Tree& to,
                                       const CopyTask& task);

// For --dry-run: fails if the directory of `path` exists and is not writable.
Status CheckCreatable(Tree& tree, const std::string& path);

// As `mkdir -p`.
Status MakePath(Tree& tree, const std::string& directory);

// Makes the symbolic link, device, pipe or socket of `task` under a free name, with the mode 0600.
Status MakeSpecialLike(Tree& from, const CopyTask& task, Tree& to);

// False for `dir/.`, `..` and `/`, whose entries go into the destination itself.
bool NamesItsCopy(const std::string& source);

// The directory part of `path` with its final slash; "./" if it has none.
std::string DirectoryPrefix(std::string path);

// The directory entry that `path` leads to through symbolic links.
Result<std::string> FollowLinks(Tree& tree, std::string path);

}  // namespace cairn::cli
