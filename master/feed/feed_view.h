// A feed as one caller sees it below one path. The caller sees the names that a recursive listing of that
// path would have shown at the time of the change.
//
// Thread-safety: as the reader given.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/status.h"
#include "master/state/feed/feed_places.h"
#include "proto/cairn/feed.pb.h"

namespace cairn::master {

class FeedView {
 public:
  // `path` as in FeedRequest. Groups that `caller` does not list grant nothing.
  FeedView(std::string_view path, proto::Credentials caller);

  bool Sees(std::string_view path, const FeedGuards& guards) const;
  // Without a cursor; nullopt if the entry is none of the caller's concern.
  std::optional<proto::FeedChange> Show(const proto::FeedEntry& entry) const;
  // Examines a bounded number of entries after `since`.
  Result<proto::FeedReply> ReadPage(const MetaReader& reader, const proto::FeedRecord& feed,
                                    std::string_view since) const;

  void ShowRenamesAsRecorded() { as_recorded_ = true; }

 private:
  // Whether it is a directory above the watched path that the caller could reach.
  bool LeadsHere(std::string_view path, const FeedGuards& guards) const;
  bool PassesAll(const FeedGuards& guards) const;
  bool Passes(const proto::FeedGuard& guard, size_t path_bytes) const;
  bool NeedsRescan(const proto::FeedEntry& entry) const;
  std::optional<proto::FeedChange> ShowAncestor(const proto::FeedEntry& entry) const;

  const std::string path_;  // empty for "/"
  const proto::Credentials caller_;
  bool as_recorded_ = false;
};

}  // namespace cairn::master
