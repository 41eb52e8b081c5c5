// --remove-source-files. A source goes once its copy is on disk, if neither has changed since the two were
// known to be equal.
//
// Thread-safety: Add from any thread, then Run once.
#pragma once

#include <deque>

#include "cli/copy/tree_walk.h"
#include "cli/rsync/rsync_run.h"
#include "common/mutex.h"

namespace cairn::cli {

class SourceRemover {
 public:
  explicit SourceRemover(RsyncRun& run) : run_(run) {}

  // The task's source was as in its `info` when it was copied or compared.
  Status Add(const CopyTask& task);
  void Run(TreeWalk& walk);

 private:
  struct Seen {
    Seen(std::string where, const Info& info)
        : path(std::move(where)),
          key(KeyOf(info)),
          size(info.attr.size),
          mtime(info.attr.mtime),
          ctime(info.attr.ctime),
          names(info.attr.nlink) {}
    // The run's own links and removals of other names move the ctime too.
    bool IsStill(const Info& now) const {
      return key == KeyOf(now) && size == now.attr.size && mtime == now.attr.mtime &&
             (names != now.attr.nlink || ctime == now.attr.ctime);
    }

    std::string path;
    FileKey key;
    uint64_t size;
    client::TimeSpec mtime, ctime;
    uint32_t names;
  };

  Status Remove(const Seen& source, const Seen& copy) const;

  RsyncRun& run_;
  Mutex mu_;
  std::deque<std::pair<Seen, Seen>> copied_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::cli
