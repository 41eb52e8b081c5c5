// What the sources have for each name of the destination, after lists, filters, -L and -x. Copies and deletes
// both ask here, so they agree.
//
// Thread-safety: any thread.
#pragma once

#include <algorithm>
#include <memory>
#include <vector>

#include "cli/copy/tree_walk.h"
#include "cli/rsync/path_list.h"
#include "cli/rsync/rsync_run.h"

namespace cairn::cli {

// One source's file or directory for a name.
struct RsyncSource {
  struct Ancestor {
    FileKey key;
    std::shared_ptr<const Ancestor> parent;
  };

  // All its entries count, so the destination's others may be deleted.
  bool whole() const { return contents != PathList::Contents::kListed; }

  std::string path;
  Info info;
  PathList::Branch listed = {};
  PathList::Contents contents = PathList::Contents::kListed;
  std::shared_ptr<const Ancestor> above = {};  // only with -L, which can lead in circles
};

// One name of the destination.
struct RsyncItem {
  RsyncItem Child(const std::string& name) const {
    return {JoinPath(path, name), JoinPath(destination, name)};
  }
  bool is_directory() const { return IsDirectoryInfo(sources.front().info); }
  bool whole() const { return std::ranges::any_of(sources, &RsyncSource::whole); }
  // The top only holds the copies, unless the contents of a source were asked for.
  bool is_copied() const { return !path.empty() || whole(); }
  // The source that gives it its content and metadata.
  CopyTask Task(const RsyncOptions& options) const;

  std::string path;  // from the top
  std::string destination;
  std::vector<RsyncSource> sources = {};  // directories, which are merged, or else the first other file
  std::optional<Info> present = {};
  std::optional<uint32_t> mode = {};  // with --no-perms
};

// Sets its `mode`, before the destination changes.
Status ChooseMode(const RsyncRun& run, RsyncItem& item);

// Gives each child that has a source once. One that cannot be examined is a failure of the run.
void ForEachChild(RsyncRun& run, TreeWalk::Directory& walked, const RsyncItem& directory,
                  const std::function<void(const std::string& name, RsyncItem)>& take);
// Without sources only if all are known to have nothing for it.
Result<RsyncItem> FindChild(const RsyncRun& run, const RsyncItem& directory, const std::string& name);

}  // namespace cairn::cli
