// Checks the metadata against itself, a page at a time: names against inodes and their link counts,
// directories against their entry counts, chunks against inodes and sizes, the lists by server and by state
// against the chunk records, leases, holds and answers against sessions, the counters against all of it. Kinds of
// problems (FsckProblem.kind): "missing-inode", "wrong-parent", "wrong-volume",
// "wrong-type", "wrong-nlink", "wrong-entry-count", "missing-index", "stray-index", "missing-link",
// "stray-link", "missing-chunk", "stray-chunk", "chunk-beyond-size", "wrong-allocation", "bad-configuration",
// "missing-reference", "stray-reference", "missing-history", "missing-history-index", "stray-history",
// "missing-server-entry", "stray-server-entry", "wrong-list", "missing-hold", "stray-orphan",
// "wrong-xattr-count", "stray-trash", "stray-hold", "stray-xattr", "stray-policy", "stray-lease", "missing-lease-entry",
// "stray-session-entry", "stray-result", "unknown-server", "wrong-usage", "wrong-counter". Thread-safety: one thread at a time per reader. Use one snapshot for all pages of a
// check: what changes between pages would look like damage.
#pragma once

#include <algorithm>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/store/meta_store.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

// Calls `check` with each number below `ranges`, on any threads, and returns when all calls have.
using FsckRunner = std::function<void(size_t ranges, const std::function<void(size_t)>& check)>;

// Checks about `max_items` records from `cursor` (empty: from the start) and sets the response's cursor
// (empty: done). `inode` is a directory whose subtree is checked (or a single file); the root checks
// everything, also what no name leads to. kInvalidArgument: not a cursor of this check. kStaleHandle: the
// inode is gone. `run` changes nothing in the response; if it uses threads, `reader` must be a MetaStore::Snapshot.
Result<proto::FsckResponse> CheckPage(const MetaReader& reader, InodeId inode, const std::string& cursor,
                                      uint32_t max_items, const FsckRunner& run = {});

// Carries a cursor over to a newer snapshot. What lies before it is not checked again, only counted, since the counters are compared last.
class FsckResumption {
 public:
  explicit FsckResumption(std::string cursor) : old_cursor_(std::move(cursor)) {}

  // Counts about `max_items` records. Returns the cursor for `reader`, or an empty string if more is left to count.
  Result<std::string> Advance(const MetaReader& reader, uint32_t max_items);
  const std::string& old_cursor() const { return old_cursor_; }

 private:
  std::string old_cursor_;
  size_t stage_ = 0;
  std::string next_key_;
  std::string totals_;
};

// FsckProblem.record.
std::string FsckRecord(Family family, std::string_view key);
inline Family FsckFamily(std::string_view record) {
  return record.empty() ? Family::kMeta : static_cast<Family>(static_cast<unsigned char>(record[0]));
}
inline std::string_view FsckKey(std::string_view record) { return record.substr(std::min<size_t>(1, record.size())); }
// What is wrong with one record now; counters are not looked at. The key must be one that a check told.
// Without `add_up`, the names and chunks of an inode are not read.
std::vector<proto::FsckProblem> CheckRecord(const MetaReader& reader, std::string_view record, bool add_up = true);

}  // namespace cairn::master
