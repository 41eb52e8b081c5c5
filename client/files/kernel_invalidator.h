// Tells the CacheListener what the kernel must drop. Dropping pages can block in the kernel on a page that an
// operation of this mount has locked, so it runs on threads of its own and is waited for with a bound (see
// recall_handler.h).
//
// Thread-safety: any thread, until Stop.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "client/cache/lease_cache.h"
#include "client/client.h"
#include "client/files/client_rules.h"
#include "client/files/open_file.h"
#include "client/files/open_file_table.h"
#include "client/io/scheduler.h"

namespace cairn::client {

class KernelInvalidator {
 public:
  // Without a listener every method does nothing.
  KernelInvalidator(LeaseCache* cache, OpenFileTable* files, CacheListener* listener, ClientRules rules);
  // Finishes what is queued and ends the threads.
  void Stop();

  // For an inode whose lease ends: invalidates its names, then its attributes and pages.
  void InvalidateExposure(const Exposure& exposure);
  void InvalidateNames(const Exposure& exposure);
  void InvalidateInode(const Exposure& exposure);
  // Attributes and pages. Waits about two seconds at most. `file` may be null. False: not all are gone yet.
  bool InvalidateInodeBounded(InodeId inode, const FilePtr& file);
  void InvalidateAttributes(InodeId inode);
  // If lock calls have left mapped pages in the kernel. Waits as long as they can be written under the
  // present lease, and calls `waiting` meanwhile.
  void WriteBackMapped(const FilePtr& file, const std::function<void()>& waiting);

  // For a lease that goes for lack of room, after MarkRecalled and before Remove. True: the pages may stay
  // unless the file is open after Remove, because nobody reads them without CheckKeptPages.
  bool KeepPages(InodeId inode);
  // At each open, under a lease. Drops pages from an earlier lease unless the file is unchanged; false then.
  bool CheckKeptPages(const FilePtr& file);

  // Attributes and pages, without waiting.
  void InvalidateLater(InodeId inode);
  // What a mutation changed whose caller had given up, without waiting.
  void InvalidateUnawaited(const proto::Reply& reply);

  bool InUse(InodeId directory) const { return listener_ != nullptr && listener_->InUse(directory); }
  bool idle() const { return unfinished_ == 0; }

 private:
  void Run(std::function<void()> work);
  // Blocks. `file` may be null.
  void DropPages(InodeId inode, const FilePtr& file);
  bool InvalidateAround(InodeId inode, OpenFile& file);

  LeaseCache* const cache_;
  OpenFileTable* const files_;
  CacheListener* const listener_;
  const ClientRules rules_;
  std::atomic<int> unfinished_{0};
  std::unique_ptr<Scheduler> invalidators_;
};

}  // namespace cairn::client
