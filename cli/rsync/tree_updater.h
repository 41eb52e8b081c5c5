// Makes one tree equal to another, as rsync -aHAX does.
//
//   1. Directories are compared and filled side by side. Each gets its own metadata after all that is below
//   it.
//   2. Those with something to delete are listed again, but only if the whole source could be read.
//
// Work goes to a free thread, or else is done on the spot, so nothing queues up.
//
// Thread-safety: Run once, from one thread.
#pragma once

#include "cli/rsync/entry_updater.h"
#include "cli/rsync/path_filter.h"
#include "common/worker_pool.h"

namespace cairn::cli {

class TreeUpdater {
 public:
  struct Options {
    CopyOptions copy = {.recursive = true, .preserve = kPreserveAll};
    bool checksum = false;
    bool deletes = false;
    uint64_t most_deletes = UINT64_MAX;
    PathFilter filter;
    PathList list{.contents = PathList::Contents::kEverything};
  };
  // From any thread. The path of a directory ends with a slash.
  using Changed = std::function<void(EntryChange, const std::string& path)>;

  TreeUpdater(const Options& options, Tree& from, Tree& to, Meters meters, CopyReporter& reporter,
              Changed changed);

  // Filters know the source as `name`; empty: only its contents.
  void Run(const CopyTask& top, const std::string& name);

 private:
  struct Item {
    Item Child(const std::string& name) const;
    // The top of a --files-from, which is not copied itself.
    bool only_leads_to_list() const { return path.empty() && list->contents == PathList::Contents::kListed; }

    CopyTask task;
    std::string path;  // from the top
    const PathList* list;
    std::optional<Info> present;
  };
  // Work on a directory's entries holds it. When the last lets go, the directory is finished.
  using Hold = std::shared_ptr<const void>;

  void Spawn(std::function<Status()> work);
  void Fail(const Status& status);
  Status Find(Item& item);
  Status VisitDirectory(Item directory, const Hold& parent);
  Status UpdateLeaf(const Item& item);
  Status EnterDirectory(Item& directory);
  Status MakeWritable(const Item& directory);
  Status Fill(const Item& directory, const Hold& hold, std::vector<Item>* below);
  Status ForEachSource(const Item& directory,
                       const std::function<void(const std::string&, const Info&)>& visit);
  // Runs `start`, and waits for all work that holds what it is given.
  static void Await(const std::function<void(const Hold&)>& start);
  // Step 2, in tree_pruning.cc.
  Status CheckSourceUnchanged(const Item& directory);
  Status Prune(const Item& directory);
  Status PruneEntry(const Item& directory, const std::string& name, const Info& present);
  // False: something in it has to stay.
  Result<bool> Delete(Item item, const Info& present);
  Result<bool> DeleteContents(const Item& directory);

  const Options& options_;
  Tree& from_;
  Tree& to_;
  Progress& progress_;
  CopyReporter& reporter_;
  const Changed changed_;
  EntryUpdater entries_;
  Info source_top_;  // both are set before other threads run
  std::optional<Info> destination_top_;
  std::atomic<bool> incomplete_{false};
  std::atomic<bool> lacked_room_{false};
  std::atomic<uint64_t> deletes_{0};
  Mutex mu_;
  std::vector<Item> to_prune_ CAIRN_GUARDED_BY(mu_);
  WorkerPool threads_;
};

inline bool IsDirectoryInfo(const Info& info) { return info.attr.type == client::FileType::kDirectory; }

}  // namespace cairn::cli
