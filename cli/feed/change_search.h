// Reads the past changes at or below a path, in their order.
//
// It can also trace the removals that the feed does not record under that path: of a file that a rename
// replaced, and of what was moved away with a directory and removed there.
//
// Thread-safety: one thread.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "client/feed/change_feed.h"
#include "common/status.h"

namespace cairn::cli {

struct FoundChange {
  client::Change change;
  bool moved_away = false;                 // it happened where the files went, not at the searched path
  std::optional<client::Change> replaced;  // the removal that this rename implies
  bool may_have_replaced = false;          // a rename to a name of which the feed tells nothing
};

class ChangeSearch {
 public:
  struct Options {
    std::string path;
    std::string since;
    bool traces_removals = false;
    std::function<Result<std::unique_ptr<client::Watcher>>(const std::string& path, const std::string& since)>
        open;
  };

  explicit ChangeSearch(Options options);

  // nullopt at the end.
  Result<std::optional<FoundChange>> Next();
  size_t moves_not_followed() const { return moves_not_followed_; }

 private:
  // The searched path, or one that its files were moved to.
  struct Place {
    std::string path;
    std::string since;
    std::unique_ptr<client::Watcher> watcher = nullptr;
    std::optional<client::Change> next = std::nullopt;
  };

  Status ReadAhead(Place& place);
  bool Covers(const std::string& path) const;
  void FollowMove(const client::Change& change);
  void Remember(const client::Change& change);
  void RememberFile(const std::string& path, const client::Change& change);
  std::map<std::string, client::Change> ForgetTree(const std::string& path);

  const Options options_;
  std::list<Place> places_;                      // the searched path is the first
  std::map<std::string, client::Change> files_;  // the attributes of each name that is known to exist
  size_t files_bytes_ = 0;
  size_t moves_followed_ = 0;
  size_t moves_not_followed_ = 0;
  int restarts_ = 0;
};

}  // namespace cairn::cli
