// The change feed of a volume: durable, ordered changes from all clients (docs/programming/change-feed.md).
//
//   auto watcher = client->feed()->Watch(caller, "/inbox", saved_cursor);
//   for (;;) Handle((*watcher)->Next(/*timeout_ms=*/1000));
//
// Paths are absolute within the cluster. Cursors are opaque ASCII words of at most kMaxCursorBytes.
//
// Thread-safety: ChangeFeed is thread-safe. A Watcher serves one thread at a time, and must not outlive the
// client.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/types.h"

namespace cairn::client {

inline constexpr size_t kMaxCursorBytes = 63;

enum class ChangeKind : uint8_t { kCreated = 1, kRemoved, kRenamed, kModified, kAttributes };
// "created", "removed", "renamed", "modified" or "attributes".
const char* ChangeKindName(ChangeKind kind);

// Who made a change.
struct Actor {
  std::string identity;  // empty: it had none
  std::string address;   // of its machine, as the master saw it
  std::string client;    // as it names itself
  std::optional<uint32_t> uid;
};

struct Change {
  ChangeKind kind = ChangeKind::kCreated;
  std::string path;      // at the time of the change
  std::string old_path;  // only for kRenamed
  InodeId inode;
  FileType type = FileType::kRegular;
  uint64_t size = 0;  // bytes; 0 for a directory
  uint32_t mode = 0;  // 07777
  uint32_t uid = 0;
  uint32_t gid = 0;
  TimeSpec time;  // of the change, by the master's clock
  // The feed does not tell what is below this directory now, for example because it was moved in: list it.
  bool rescan = false;
  std::string cursor;                         // continues after this change
  std::optional<Actor> actor = std::nullopt;  // with FeedLimits::audit, unless the master itself acted
};

class Watcher {
 public:
  virtual ~Watcher() = default;
  // The next change; nullopt if there is none within timeout_ms (negative: no limit). With 0, nullopt means
  // that all changes which the master applied before this call were delivered. kCursorExpired is final; after
  // other errors the call may be repeated, and nothing is skipped.
  virtual Result<std::optional<Change>> Next(int64_t timeout_ms) = 0;
  // Continues after all that Next has returned. It also moves past changes outside the watched tree.
  virtual std::string cursor() const = 0;
  // Whether Next has returned all changes from before the watch began.
  virtual bool caught_up() const = 0;
};

// 0 keeps the present value, or takes the default.
struct FeedLimits {
  uint64_t max_bytes = 0;
  uint64_t max_age_seconds = 0;
  std::optional<bool> audit = std::nullopt;  // changes name their actor
};

struct FeedStatus {
  std::string volume;  // "/" or "/NAME"
  bool enabled = false;
  FeedLimits limits;
  uint64_t changes = 0;  // that are kept
  uint64_t bytes = 0;
  std::string oldest_cursor;
  std::string newest_cursor;
};

class ChangeFeed {
 public:
  virtual ~ChangeFeed() = default;

  // Changes of `path` and below it, within its volume. An empty `since` starts now, and "oldest" with the
  // oldest change kept. kFailedPrecondition if the volume has no feed, kInvalidArgument if `since` is no
  // cursor, kCursorExpired if changes after it are gone.
  virtual Result<std::unique_ptr<Watcher>> Watch(const Caller& caller, std::string_view path,
                                                 std::string_view since) = 0;

  // As Watch, for looking back. A symbolic link at `path` is not followed, and a rename stays one wherever
  // the caller may see both names.
  virtual Result<std::unique_ptr<Watcher>> Search(const Caller& caller, std::string_view path,
                                                  std::string_view since) {
    return Watch(caller, path, since);
  }

  // `volume` is the path of a volume's root. For its owner, root and operators. Enabling again only changes
  // the limits; disabling expires all cursors.
  virtual Result<FeedStatus> Enable(const Caller& caller, std::string_view volume,
                                    const FeedLimits& limits) = 0;
  virtual Status Disable(const Caller& caller, std::string_view volume) = 0;
  // Of the volume that holds `path`.
  virtual Result<FeedStatus> Describe(const Caller& caller, std::string_view path) = 0;
  // The enabled feeds of the volumes that the caller may read.
  virtual Result<std::vector<FeedStatus>> List(const Caller& caller) = 0;
};

}  // namespace cairn::client
