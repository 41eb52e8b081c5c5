// The stored change feeds. In Family::kMeta:
//
//   "feed/any"                       -> nothing; present while there is a live or a retired feed
//   "feed/live/" volume:8            -> FeedRecord
//   "feed/retired/" history:8        -> FeedRecord, until its entries are deleted
//   "feed/entry/" history:8 number:8 -> FeedEntry
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "master/store/meta_txn.h"
#include "proto/cairn/feed.pb.h"

namespace cairn::master {

bool AnyFeedIsStored(const MetaReader& reader);
std::optional<proto::FeedRecord> FeedOf(const MetaReader& reader, uint64_t volume);
std::vector<proto::FeedRecord> LiveFeeds(const MetaReader& reader);

std::string FeedEntryKey(const proto::FeedRecord& feed, uint64_t number);
uint32_t FeedChecksum(std::string_view stored_entry);
// By bisection, so it may be off by as much as the masters' clocks went back.
uint64_t LastEntryBefore(const MetaReader& reader, const proto::FeedRecord& feed, int64_t unix_seconds);
// 0 if the feed is empty.
uint64_t OldestEntryAgeSeconds(const MetaReader& reader, const proto::FeedRecord& feed, int64_t now_seconds);

void SaveFeed(MetaTxn* txn, const proto::FeedRecord& feed);
// Also deletes as many bytes of old entries as it adds beyond the feed's limit.
void AppendToFeed(MetaTxn* txn, proto::FeedRecord feed, const std::vector<proto::FeedEntry>& entries);
// Ends the volume's feed, if it has one. TrimFeeds deletes the entries.
void RetireFeed(MetaTxn* txn, uint64_t volume);
// Gives every feed an empty new history, which expires all cursors.
void RestartFeeds(MetaTxn* txn, uint64_t random);
// Deletes up to `limit` entries that are retired or beyond their feed's limits. True: there may be more.
bool TrimFeeds(MetaTxn* txn, int64_t now_seconds, size_t limit);

}  // namespace cairn::master
