#include "master/state/feed/feed_log.h"

#include <algorithm>
#include <span>
#include <utility>

#include "common/check.h"
#include "common/checksum.h"
#include "master/state/keys.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

constexpr std::string_view kAnyFeedKey = "feed/any";
constexpr std::string_view kLiveFeedPrefix = "feed/live/";
constexpr std::string_view kRetiredFeedPrefix = "feed/retired/";
constexpr std::string_view kFeedEntryPrefix = "feed/entry/";

std::vector<proto::FeedRecord> FeedsUnder(const MetaReader& reader, std::string_view prefix) {
  std::vector<proto::FeedRecord> feeds;
  if (!AnyFeedIsStored(reader)) return feeds;
  for (auto it = reader.Scan(Family::kMeta, prefix, keys::After(prefix)); it->Valid(); it->Next())
    CAIRN_CHECK(feeds.emplace_back().ParseFromString(std::string(it->value())),
                "a stored feed cannot be parsed");
  return feeds;
}

bool FeedHasEntries(const proto::FeedRecord& feed) { return feed.trimmed() < feed.last(); }

void DropOldestFeedEntry(MetaTxn* txn, proto::FeedRecord* feed) {
  feed->set_trimmed(feed->trimmed() + 1);
  const std::string key = FeedEntryKey(*feed, feed->trimmed());
  const std::string value = txn->Get(Family::kMeta, key).value_or("");
  feed->set_trimmed_checksum(FeedChecksum(value));
  feed->set_bytes(feed->bytes() - std::min<uint64_t>(feed->bytes(), key.size() + value.size()));
  txn->Delete(Family::kMeta, key);
}

bool FeedExceedsLimits(const MetaReader& reader, const proto::FeedRecord& feed, int64_t now_seconds) {
  return FeedHasEntries(feed) && (feed.bytes() > feed.max_bytes() ||
                                  OldestEntryAgeSeconds(reader, feed, now_seconds) > feed.max_age_seconds());
}

}  // namespace

bool AnyFeedIsStored(const MetaReader& reader) { return reader.Get(Family::kMeta, kAnyFeedKey).has_value(); }

std::optional<proto::FeedRecord> FeedOf(const MetaReader& reader, uint64_t volume) {
  return Load<proto::FeedRecord>(reader, Family::kMeta, keys::Key(kLiveFeedPrefix, volume));
}

std::vector<proto::FeedRecord> LiveFeeds(const MetaReader& reader) {
  return FeedsUnder(reader, kLiveFeedPrefix);
}

std::string FeedEntryKey(const proto::FeedRecord& feed, uint64_t number) {
  return keys::Key(kFeedEntryPrefix, feed.history(), number);
}

uint32_t FeedChecksum(std::string_view stored_entry) {
  return Crc32c(std::as_bytes(std::span(stored_entry)));
}

uint64_t OldestEntryAgeSeconds(const MetaReader& reader, const proto::FeedRecord& feed, int64_t now_seconds) {
  const auto entry = Load<proto::FeedEntry>(reader, Family::kMeta, FeedEntryKey(feed, feed.trimmed() + 1));
  if (!entry || entry->change().time().seconds() > now_seconds) return 0;
  return static_cast<uint64_t>(now_seconds) - static_cast<uint64_t>(entry->change().time().seconds());
}

uint64_t LastEntryBefore(const MetaReader& reader, const proto::FeedRecord& feed, int64_t unix_seconds) {
  uint64_t low = feed.trimmed();
  for (uint64_t high = feed.last(); low < high;) {
    const uint64_t middle = high - (high - low) / 2;
    const auto entry = Load<proto::FeedEntry>(reader, Family::kMeta, FeedEntryKey(feed, middle));
    if (entry && entry->change().time().seconds() < unix_seconds) {
      low = middle;
    } else {
      high = middle - 1;
    }
  }
  return low;
}

void SaveFeed(MetaTxn* txn, const proto::FeedRecord& feed) {
  if (!AnyFeedIsStored(*txn)) txn->Put(Family::kMeta, kAnyFeedKey, "");
  Save(txn, Family::kMeta, keys::Key(kLiveFeedPrefix, feed.volume()), feed);
}

void AppendToFeed(MetaTxn* txn, proto::FeedRecord feed, const std::vector<proto::FeedEntry>& entries) {
  if (entries.empty()) return;
  // The excess over a limit that was just lowered is too much for one command.
  const uint64_t allowed_bytes = std::max(feed.bytes(), feed.max_bytes());
  for (const proto::FeedEntry& entry : entries) {
    feed.set_last(feed.last() + 1);
    const std::string key = FeedEntryKey(feed, feed.last());
    std::string value = entry.SerializeAsString();
    feed.set_bytes(feed.bytes() + key.size() + value.size());
    txn->Put(Family::kMeta, key, std::move(value));
  }
  while (FeedHasEntries(feed) && feed.bytes() > allowed_bytes) DropOldestFeedEntry(txn, &feed);
  SaveFeed(txn, feed);
}

void RetireFeed(MetaTxn* txn, uint64_t volume) {
  const auto feed = FeedOf(*txn, volume);
  if (!feed) return;
  txn->Delete(Family::kMeta, keys::Key(kLiveFeedPrefix, volume));
  Save(txn, Family::kMeta, keys::Key(kRetiredFeedPrefix, feed->history()), *feed);
}

void RestartFeeds(MetaTxn* txn, uint64_t random) {
  for (const proto::FeedRecord& old : LiveFeeds(*txn)) {
    RetireFeed(txn, old.volume());
    proto::FeedRecord feed;
    feed.set_volume(old.volume());
    feed.set_history(old.history() ^ random);
    feed.set_max_bytes(old.max_bytes());
    feed.set_max_age_seconds(old.max_age_seconds());
    feed.set_audit(old.audit());
    SaveFeed(txn, feed);
  }
}

bool TrimFeeds(MetaTxn* txn, int64_t now_seconds, size_t limit) {
  if (!AnyFeedIsStored(*txn)) return false;
  for (proto::FeedRecord& feed : FeedsUnder(*txn, kRetiredFeedPrefix)) {
    for (; limit > 0 && FeedHasEntries(feed); --limit) DropOldestFeedEntry(txn, &feed);
    const std::string key = keys::Key(kRetiredFeedPrefix, feed.history());
    if (FeedHasEntries(feed)) {
      Save(txn, Family::kMeta, key, feed);
      return true;
    }
    txn->Delete(Family::kMeta, key);
  }
  std::vector<proto::FeedRecord> live = LiveFeeds(*txn);
  if (live.empty()) txn->Delete(Family::kMeta, kAnyFeedKey);
  for (proto::FeedRecord& feed : live) {
    const uint64_t trimmed = feed.trimmed();
    for (; limit > 0 && FeedExceedsLimits(*txn, feed, now_seconds); --limit) DropOldestFeedEntry(txn, &feed);
    if (feed.trimmed() != trimmed) SaveFeed(txn, feed);
  }
  return limit == 0;
}

}  // namespace cairn::master
