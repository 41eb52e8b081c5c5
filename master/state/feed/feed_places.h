// Finds the paths of names, and the permissions along them, with a bound on the work. In the feed, the path
// of "/" is empty, so that every directory's path is a prefix that ends before a slash.
//
// Thread-safety: as the reader. Use an object for one state of the metadata: it caches directories.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/ids.h"
#include "master/store/meta_txn.h"
#include "proto/cairn/feed.pb.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

inline constexpr size_t kMaxFeedPathBytes = 4096;
inline constexpr uint32_t kMaxFeedLinks = 256;

using FeedGuards = google::protobuf::RepeatedPtrField<proto::FeedGuard>;

struct FeedPlace {
  std::string path;
  FeedGuards guards;
};

proto::FeedGuard FeedGuardOf(const proto::InodeRecord& directory);
// "/" or "/NAME".
std::string FeedVolumeName(const MetaReader& reader, uint64_t volume);
inline std::string ShownFeedPath(const std::string& path) { return path.empty() ? "/" : path; }

class FeedPlaces {
 public:
  // `earlier_inodes`, if given, takes precedence over the reader's inode records.
  explicit FeedPlaces(const MetaReader& reader, const MetaTxn::Changes* earlier_inodes = nullptr)
      : reader_(reader), earlier_inodes_(earlier_inodes) {}

  // nullopt also for a damaged record.
  std::optional<proto::InodeRecord> Record(InodeId inode) const;
  // nullopt if a bound is exceeded, or the directory is detached, as during a restore.
  std::optional<FeedPlace> OfName(InodeId directory, std::string_view name);
  // One for each of its names.
  std::vector<FeedPlace> OfInode(InodeId inode, const proto::InodeRecord& record);
  // Whether a place was left out because of a bound.
  bool overflowed() const { return overflowed_; }

 private:
  static constexpr size_t kBudgetBytes = 4u << 20;

  // Its guards include its own.
  std::optional<FeedPlace> WalkUp(InodeId directory);
  bool Spend(size_t bytes);
  bool Fits(size_t amount, size_t limit);

  const MetaReader& reader_;
  const MetaTxn::Changes* const earlier_inodes_;
  std::map<InodeId, std::optional<FeedPlace>> directories_;
  size_t spent_bytes_ = 0;
  bool overflowed_ = false;
};

}  // namespace cairn::master
