// The chunks that the policies of some directories may govern: those of the files below them, of files that
// were deleted there and are still open or in the trash, and of whatever a snapshot shows there.
//
// The cost follows those subtrees, plus one look at each inode without a name. A shared or hard-linked chunk
// may repeat. The metadata may change between two pages; only a file that moves to another directory
// meanwhile can be missed. After a read error (MetaReader::status) the walk is incomplete.
//
// Thread-safety: a value.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "master/state/chunks/chunk_cursor.h"

namespace cairn::master {

class GovernedChunks {
 public:
  // A top may also be a file.
  explicit GovernedChunks(InodeId top) : GovernedChunks(std::set<InodeId>{top}) {}
  explicit GovernedChunks(std::set<InodeId> tops);

  // Reads about `work` rows. A page may be empty although more follow.
  std::vector<ChunkId> NextPage(const MetaReader& reader, size_t work);
  bool done() const { return all_ ? all_->done() : stack_.empty(); }

 private:
  struct Rows {
    Family family;  // kDirIndex, kInodeChunks or kOrphans
    bool kept;      // that family's history
    std::string next;
    std::string end;
  };

  void Push(InodeId inode, Family family);
  void Visit(const MetaReader& reader, const Rows& rows, const MetaIterator& row, std::vector<ChunkId>* page);
  bool IsGoverned(const MetaReader& reader, InodeId inode) const;

  std::set<InodeId> tops_;
  std::optional<ChunkCursor> all_;  // for the root
  std::vector<Rows> stack_;
  std::set<InodeId> departed_;  // reached through history, where directories can form cycles
};

// The same for directories that keep coming. Those that are added during a walk share the next one.
class PolicyWalks {
 public:
  void Add(InodeId top) { waiting_.insert(top); }
  std::vector<ChunkId> NextPage(const MetaReader& reader, size_t work) {
    if (walk_.done()) walk_ = GovernedChunks(std::exchange(waiting_, {}));
    return walk_.NextPage(reader, work);
  }
  bool done() const { return walk_.done() && waiting_.empty(); }

 private:
  std::set<InodeId> waiting_;
  GovernedChunks walk_{waiting_};
};

}  // namespace cairn::master
