// The walk of cp, rsync and clone. A visit lists one directory, and says what is to be done for its entries:
//
//   walk.Run([&](TreeWalk::Directory& top) {
//     top.Finally(set its metadata);
//     return top.List(tree, path, excluded, [&](name, info) { top.Do(copy it) or top.Descend(visit it); });
//   });
//
// A failure costs only its own entry. Work goes to other threads while there is room, or else is done on the
// spot. Nothing recurses or waits for other work, so neither depth nor a lack of threads can stop the walk.
//
// Thread-safety: Run from one thread at a time; a Directory only within its visit.
#pragma once

#include <atomic>
#include <functional>
#include <future>
#include <string>
#include <utility>
#include <vector>

#include "cli/copy/tree.h"
#include "common/worker_pool.h"

namespace cairn::cli {

class TreeWalk {
 public:
  class Directory;
  using Work = std::function<Status()>;
  using Visit = std::function<Status(Directory&)>;

  struct Options {
    int threads = 1;
    int queued = 0;                // further work that may wait for them
    bool parallel_visits = false;  // otherwise all are made by the thread of Run
    // From any thread.
    std::function<void(const Status&)> failed;
    std::function<bool()> stopped;
    std::function<void()> listed = [] {};  // the thread of Run has made its last visit
  };

  class Directory {
   public:
    // An entry that cannot be examined is a failure, unless it is excluded. `excluded` may be empty.
    Status List(Tree& tree, const std::string& path, const std::function<bool(const Listed&)>& excluded,
                const std::function<void(const std::string& name, const Info&)>& take);
    void Do(Work work);
    // Begins after this visit.
    void Descend(Visit visit) { below_.push_back(std::move(visit)); }
    // After all that was started here and below, also if some of it failed.
    void Finally(Work work) { finally_ = std::move(work); }

   private:
    friend class TreeWalk;
    Directory(TreeWalk& walk, Directory* parent) : walk_(walk), parent_(parent) {}

    TreeWalk& walk_;
    Directory* const parent_;
    std::atomic<size_t> holds_{1};  // its visit, work and subdirectories; the last one deletes it
    std::vector<Visit> below_;
    Work finally_;
  };

  explicit TreeWalk(Options options);

  void Run(Visit top);

 private:
  void VisitAll(Directory* parent, Visit first);
  bool Reserve(int most);
  void Submit(std::function<void()> task);
  void Attempt(const Work& work) const;
  void Release(Directory* directory);

  const Options options_;
  std::atomic<int> submitted_{0};
  std::promise<void> ended_;
  WorkerPool threads_;
};

}  // namespace cairn::cli
