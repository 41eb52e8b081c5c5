// The values that one cell of a file, or one name, may show. It knows only what applications were told.
//
// A read may show a change unless a later change had returned before the read began, or an earlier read had
// shown something else after it. A buffered write may be missing, but then no flush may acknowledge it. A
// change that the timeline says may be lost binds only if it was synced, and after any loss reads may go
// back.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "tests/sim/service/timeline.h"

namespace cairn::sim::service {

// One call that changes registers.
struct Change {
  std::string name;
  const Process* process = nullptr;
  uint64_t value = 0;
  bool logged = false;  // the master carries it out, perhaps after its caller failed or died
  Tick began = 0;
  Tick ended = kNever;  // it takes no effect afterwards
  Tick succeeded = kNever;
  Tick acknowledged = kNever;
  Tick synced = kNever;
  bool refused = false;
  std::string shown_to;   // a read that only this change explains
  std::string missed_by;  // a read that is right only if this change was lost
};

struct Observation {
  std::string reader;
  const Process* process = nullptr;
  Tick began = 0;
  Tick ended = 0;
  bool binds = true;  // later reads have to agree with it
  bool real = true;   // otherwise it only asks what a read could have seen
};

class Register {
 public:
  // Of a change whose value is not known yet. It stands for any but 0.
  static constexpr uint64_t kSomething = UINT64_MAX;

  // Whether a change explains what was read.
  using Matcher = std::function<bool(const Change&)>;

  explicit Register(KeptBy kept = KeptBy::kChunkservers) : kept_(kept) {}

  // The change must outlive the register, which begins with the value 0.
  void Add(Change* change) { entries_.push_back({change}); }
  // Empty, or why the read cannot have seen `value`.
  std::string Observe(uint64_t value, const Observation& read, const Timeline& timeline,
                      Matcher matches = nullptr);
  // Why the read need not show the newest change before it.
  Excuse ExcuseOf(const Observation& read, const Timeline& timeline) const;

 private:
  struct Entry {
    Change* change = nullptr;
    Tick shown = kNever;
    Tick replaced = kNever;  // a read that ended then showed something else
  };

  static Change* Initial();
  Tick LatestEffect(const Entry& entry, const Timeline& timeline) const;

  KeptBy kept_;
  std::vector<Entry> entries_{{Initial()}};
};

}  // namespace cairn::sim::service
