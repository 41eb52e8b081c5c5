// The change feeds in `cairn status`, the metrics and the console.
//
// Thread-safety: as the reader.
#pragma once

#include <cstdint>

#include "common/escape.h"
#include "master/state/feed/feed_log.h"
#include "master/state/feed/feed_places.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

inline void AddFeedStatus(const MetaReader& meta, int64_t now_seconds, proto::StatusResponse* status) {
  for (const proto::FeedRecord& feed : LiveFeeds(meta)) {
    proto::FeedSummary& shown = *status->add_feeds();
    shown.set_volume(EscapeLine(FeedVolumeName(meta, feed.volume())));
    shown.set_changes(feed.last() - feed.trimmed());
    shown.set_bytes(feed.bytes());
    shown.set_max_bytes(feed.max_bytes());
    shown.set_max_age_seconds(feed.max_age_seconds());
    shown.set_recorded(feed.last());
    shown.set_oldest_age_seconds(OldestEntryAgeSeconds(meta, feed, now_seconds));
  }
}

}  // namespace cairn::master
