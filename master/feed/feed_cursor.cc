#include "master/feed/feed_cursor.h"

#include <fmt/format.h>

#include <charconv>

#include "master/state/feed/feed_log.h"

namespace cairn::master {

Result<FeedCursor> FeedCursor::Parse(std::string_view text) {
  FeedCursor cursor;
  const char* at = text.data();
  const char* const end = at + text.size();
  const auto read = [&](auto* field) {
    at = std::from_chars(at, end, *field, 16).ptr;
    if (at != end) ++at;
  };
  read(&cursor.history);
  read(&cursor.number);
  read(&cursor.checksum);
  if (cursor.Text() == text) return cursor;
  return Status(
      StatusCode::kInvalidArgument,
      "that is not a cursor; give one from `cairn watch --json` or `cairn feed cursor`, or 'oldest'");
}

std::string FeedCursor::Text() const {
  return fmt::format("{:016x}-{:016x}-{:08x}", history, number, checksum);
}

FeedCursor CursorAfter(const MetaReader& reader, const proto::FeedRecord& feed, uint64_t number) {
  if (number == feed.trimmed()) return {feed.history(), number, feed.trimmed_checksum()};
  return {feed.history(), number,
          FeedChecksum(reader.Get(Family::kMeta, FeedEntryKey(feed, number)).value_or(""))};
}

Result<FeedCursor> FindFeedCursor(const MetaReader& reader, const proto::FeedRecord& feed,
                                  std::string_view since) {
  if (since.empty()) return CursorAfter(reader, feed, feed.last());
  if (since == "oldest") return CursorAfter(reader, feed, feed.trimmed());
  if (int64_t seconds = 0; since.size() > 1 && since.front() == '@' &&
                           std::from_chars(since.data() + 1, since.data() + since.size(), seconds).ptr ==
                               since.data() + since.size())
    return CursorAfter(reader, feed, LastEntryBefore(reader, feed, seconds));
  CAIRN_ASSIGN_OR_RETURN(const FeedCursor cursor, FeedCursor::Parse(since));
  if (cursor.history != feed.history())
    return CursorExpired("it is of another volume, or the feed was disabled or the metadata restored since");
  if (cursor.number < feed.trimmed()) {
    return CursorExpired(fmt::format("the feed's limits have dropped {} of the changes after it",
                                     feed.trimmed() - cursor.number));
  }
  if (cursor.number > feed.last() || cursor != CursorAfter(reader, feed, cursor.number))
    return CursorExpired("it was altered, or the metadata went back to an earlier state");
  return cursor;
}

Status CursorExpired(const std::string& why) {
  return {StatusCode::kCursorExpired,
          "the cursor has expired: " + why +
              "; take a new one with `cairn feed cursor`, then list the tree again"};
}

}  // namespace cairn::master
