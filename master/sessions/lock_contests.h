// Remembers which locks were requested while a courtesy session may have held conflicting ones.
//
// The master does not always know a session's locks: they may be delegated, and a restart forgets them. So it
// records what others ask for, and checks the session's claims against that when it returns. The lock table
// alone would miss a lock that was taken and released in between.
//
//   contests.Watch(session, since, files);     // the session lapses
//   index = contests.Record(request);          // if Watched; decide the request once `index` is durable
//   contests.Contested(claim, since)           // the session returns
//
// Each new range costs a log sync. After 64 ranges or 256 requests the whole file counts as contested, and
// after the 256 its locks can be delegated again.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "common/ids.h"
#include "common/locks/lock_table.h"
#include "common/lru.h"

namespace cairn::master {

class CommitPipeline;

class LockContests {
 public:
  // After so many requests a file counts as contested as a whole, so that its locks can be delegated again.
  static constexpr int kRequestsForWholeFile = 256;

  explicit LockContests(CommitPipeline& pipeline) : pipeline_(pipeline) {}

  // Requests after log index `since` concern the session. Repeated calls add files.
  void Watch(SessionId session, uint64_t since, const std::set<InodeId>& files);
  void WatchAll(SessionId session, uint64_t since);
  void Unwatch(SessionId session);
  bool Watched(InodeId inode) const { return NewestWatch(inode).has_value(); }

  // These return the log index of the record. Precondition: Watched.
  uint64_t Record(const locks::Lock& request);
  uint64_t RecordWholeFile(InodeId inode);
  // Counts a request towards kRequestsForWholeFile. True once no further one needs to be recorded.
  bool AllowsDelegation(InodeId inode);

  bool Contested(const locks::Lock& claim, uint64_t since) const;
  // Deletes a slice of the records that hold nothing after `oldest_since`.
  void Sweep(uint64_t oldest_since);

 private:
  using Watchers = std::map<SessionId, uint64_t>;  // with their `since`

  std::optional<uint64_t> NewestWatch(InodeId inode) const;

  CommitPipeline& pipeline_;
  Watchers of_all_files_;
  std::map<InodeId, Watchers> by_file_;
  std::map<SessionId, std::set<InodeId>> files_of_;
  Lru<InodeId, int> requests_;
  uint64_t swept_for_ = 0;
  std::string sweep_from_;  // empty: no sweep is under way
};

}  // namespace cairn::master
