// Consumers that follow the change feed of a site from saved cursors, on any client. All must see one order,
// each change must fit those before it, and what they have learnt must be true at the end. They must also see
// each acknowledged note, a file that this workload makes, once and in order.
//
// Thread-safety: as Workload.
#pragma once

#include <array>
#include <map>
#include <string>

#include "client/feed/change_feed.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

class FeedUser final : public Workload {
 public:
  struct Options {
    bool trimmed = false;   // the feed has the smallest size limit
    bool restored = false;  // the metadata is restored between Prepare and the first step
  };

  FeedUser(const Site* site, Options options) : site_(*site), options_(options) {}

  Status Prepare(const App& app) override;
  void Step(const App& app) override;
  Status Verify(const App& app) override;

 private:
  struct Note {
    Tick began = 0;
    Tick acknowledged = kNever;
  };
  struct Consumer {
    const Process* user = nullptr;
    std::string cursor;  // empty: it starts anew
    bool must_expire = false;
    Tick started = kNever;
    std::string previous;                         // the cursor of its last change
    std::map<std::string, client::Change> paths;  // the last change of each; no inode: it is absent
    Tick newest_note = 0;
  };

  // Reads up to the present.
  Status Consume(const App& app, Consumer& consumer);
  Status Follow(const App& app, Consumer& consumer);
  void Apply(Consumer& consumer, const client::Change& change);

  const Site& site_;
  const Options options_;
  InodeId directory_;
  std::map<std::string, Note> notes_;  // by path
  std::array<Consumer, 3> consumers_;
  std::map<std::string, std::string> successors_;  // the change that followed each cursor
};

}  // namespace cairn::sim::service
