// The one OpenFile of each regular file that is in use here.
//
// Each FilePtr that the table hands out is a pin: the entry stays until the last one is gone, so an inode
// never has two. Handles and operations hold pins, and WrittenFileSet holds one for a write lease. Dropping
// the last pin waits for the file's work, so it must happen under no lock and not in the session's reader.
//
// The table also orders opens against removals. A request that tells the master "this file is not open here"
// holds a Leaving guard, taken under the same lock as the check. An open that arrives meanwhile waits for the
// guard, and then finds out whether the file still exists.
//
// Thread-safety: any thread; mu_ comes before OpenFile::mu.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "client/files/open_file.h"
#include "common/clock.h"
#include "common/mutex.h"

namespace cairn::client {

class OpenFileTable {
 public:
  using DataFactory = std::function<std::unique_ptr<FileData>(InodeId inode, uint64_t chunk_bytes)>;

  // Holds back opens of its inodes while it lives. False if it has none.
  class [[nodiscard]] Leaving {
   public:
    Leaving() = default;
    ~Leaving() {
      if (!inodes_.empty()) table_->EndLeaving(inodes_);
    }
    Leaving(Leaving&& other) noexcept : table_(other.table_), inodes_(std::exchange(other.inodes_, {})) {}
    Leaving(const Leaving&) = delete;
    Leaving& operator=(const Leaving&) = delete;

    explicit operator bool() const { return !inodes_.empty(); }
    const std::vector<InodeId>& inodes() const { return inodes_; }

   private:
    friend class OpenFileTable;
    Leaving(OpenFileTable* table, std::vector<InodeId> inodes) : table_(table), inodes_(std::move(inodes)) {}

    OpenFileTable* table_ = nullptr;
    std::vector<InodeId> inodes_;
  };

  struct Released {
    bool last = false;            // no handle is left; the other fields are set only then
    bool held_at_master = false;  // the master still believes that the file is open here
    Leaving orphan;               // set if the file has no name any more
  };

  explicit OpenFileTable(const Clock* clock) : shared_{.clock = clock} {}
  // Call once, before the first Open: the data path can be built only after the session began.
  void SetDataFactory(DataFactory factory) { make_file_data_ = std::move(factory); }

  // The file's entry, made when missing, with one more handle.
  FilePtr Open(InodeId inode, uint64_t chunk_bytes);
  // Counts one handle less. Operations call OpenHolds::ReleaseFile, which acts on the result.
  Released Release(OpenFile& file);

  // Null if the file is not in use.
  FilePtr Find(InodeId inode) const;
  std::vector<FilePtr> All() const;
  // These call `visit(OpenFile&)` under the table's lock and take no pin, for the session's reader.
  template <typename Visitor>
  void Visit(InodeId inode, const Visitor& visit) const {
    MutexLock lock(mu_);
    if (OpenFile* file = FindLocked(inode)) visit(*file);
  }
  template <typename Visitor>
  void ForEach(const Visitor& visit) const {
    MutexLock lock(mu_);
    for (const auto& [inode, entry] : by_inode_) visit(*entry.file);
  }

  // The guard is empty if the file is open.
  Leaving LeaveIfClosed(InodeId inode);
  // The same, and notes in `file` (which may be null) that its last name is gone.
  Leaving MarkOrphan(InodeId inode, OpenFile* file);
  // Guards those of `inodes` that are closed. The others were opened again and keep their hold.
  Leaving LeaveOrHold(const std::vector<InodeId>& inodes);
  // Notes that the master holds the file for this session. False if it is not open.
  bool HoldIfOpen(InodeId inode);
  // Fails with kInterrupted or kTimeout.
  Status AwaitNotLeaving(InodeId inode, Deadline deadline);

  uint64_t lease_ends() const { return shared_.lease_ends.load(); }
  UntoldLosses& untold() { return shared_.untold; }

 private:
  struct Entry {
    OpenFile* file = nullptr;  // valid under mu_, also while its last pin is being dropped
    std::weak_ptr<OpenFile> pin;
  };

  void Drop(OpenFile* file) CAIRN_EXCLUDES(mu_);
  OpenFile* FindLocked(InodeId inode) const CAIRN_REQUIRES(mu_);
  bool HoldIfOpenLocked(InodeId inode) CAIRN_REQUIRES(mu_);
  Leaving BeginLeaving(std::vector<InodeId> inodes) CAIRN_REQUIRES(mu_);
  void EndLeaving(const std::vector<InodeId>& inodes) CAIRN_EXCLUDES(mu_);

  SharedByFiles shared_;
  DataFactory make_file_data_;

  mutable Mutex mu_;
  CondVar left_;
  std::unordered_map<InodeId, Entry> by_inode_ CAIRN_GUARDED_BY(mu_);
  std::unordered_multiset<InodeId> leaving_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::client
