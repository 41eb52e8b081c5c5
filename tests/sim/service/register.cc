#include "tests/sim/service/register.h"

#include <algorithm>

namespace cairn::sim::service {

Change* Register::Initial() {
  static Change initial{
      .name = "the initial state", .logged = true, .ended = 0, .succeeded = 0, .acknowledged = 0};
  return &initial;
}

Tick Register::LatestEffect(const Entry& entry, const Timeline& timeline) const {
  const Change& change = *entry.change;
  return std::min({change.ended, change.logged ? kNever : change.process->died,
                   timeline.AnyLoss(kept_) != Excuse::kNone ? kNever : entry.shown});
}

Excuse Register::ExcuseOf(const Observation& read, const Timeline& timeline) const {
  const Change* newest = Initial();
  for (const Entry& entry : entries_) {
    if (entry.change->succeeded < read.began && entry.change->began > newest->began) newest = entry.change;
  }
  return ExcuseIf(newest != Initial() && newest->synced > read.began, timeline.LossOf(newest->began, kept_));
}

std::string Register::Observe(uint64_t value, const Observation& read, const Timeline& timeline,
                              Matcher matches) {
  const bool may_lose = timeline.AnyLoss(kept_) != Excuse::kNone;
  if (!matches) {
    matches = [value](const Change& change) {
      return change.value == value || (change.value == kSomething && value != 0);
    };
  }
  Entry* source = nullptr;
  const Change* stale = nullptr;
  int sources = 0;
  bool binds = read.binds && !may_lose;
  for (Entry& entry : entries_) {
    const Change& change = *entry.change;
    if (change.refused || change.began > read.ended || !matches(change)) continue;
    if (entry.replaced < read.began && !may_lose) {
      stale = &change;
      continue;
    }
    ++sources;
    if (source == nullptr || LatestEffect(entry, timeline) > LatestEffect(*source, timeline)) source = &entry;
    const bool tentative = change.process == read.process || (change.logged && timeline.master_may_forget);
    if (tentative && change.acknowledged > read.began) binds = false;
  }
  if (source == nullptr)
    return stale == nullptr ? "a value that nobody stored"
                            : stale->name + ", although an earlier read showed something newer";

  for (Entry& entry : entries_) {
    Change& change = *entry.change;
    if (change.began > read.ended || matches(change)) continue;
    if (change.began > LatestEffect(*source, timeline) && change.succeeded < read.began) {
      if (change.synced < read.began) return source->change->name + " instead of the synced " + change.name;
      if (timeline.LossOf(change.began, kept_) != Excuse::kNone) continue;
      if (change.acknowledged != kNever)
        return source->change->name + " instead of the acknowledged " + change.name;
      if (read.real) change.missed_by = read.reader;
    }
    if (binds && LatestEffect(entry, timeline) < read.began)
      entry.replaced = std::min(entry.replaced, read.ended);
  }
  if (binds && sources == 1 && source->shown == kNever) {
    source->shown = read.ended;
    if (source->change->value == kSomething) source->change->value = value;
    source->change->shown_to = read.reader;
  }
  return {};
}

}  // namespace cairn::sim::service
