// A position in a feed, as text: "HISTORY-NUMBER-CHECKSUM" in 16, 16 and 8 lower-case hex digits. Cursors of
// one history therefore sort like their positions.
//
// Thread-safety: as the reader given.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/status.h"
#include "master/store/meta_store.h"
#include "proto/cairn/feed.pb.h"

namespace cairn::master {

struct FeedCursor {
  uint64_t history = 0;
  uint64_t number = 0;  // of the entry before it
  // The entry's checksum. It detects a rolled-back store, which reuses entry numbers.
  uint32_t checksum = 0;

  // kInvalidArgument unless Text could have made it.
  static Result<FeedCursor> Parse(std::string_view text);
  std::string Text() const;
  bool operator==(const FeedCursor&) const = default;
};

// Precondition: feed.trimmed() <= number <= feed.last().
FeedCursor CursorAfter(const MetaReader& reader, const proto::FeedRecord& feed, uint64_t number);
// As FeedRequest.since. kCursorExpired unless the feed has everything after it.
Result<FeedCursor> FindFeedCursor(const MetaReader& reader, const proto::FeedRecord& feed,
                                  std::string_view since);
Status CursorExpired(const std::string& why);

}  // namespace cairn::master
