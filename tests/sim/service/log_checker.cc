#include "tests/sim/service/log_checker.h"

#include <fmt/format.h>

#include "master/replication/log_position.h"

namespace cairn::sim::service {

bool LogChecker::IsCommitted(const proto::LogPosition& position) const {
  return position.sequence() < checksums_.size() && checksums_[position.sequence()] == position.checksum();
}

void LogChecker::OnHead(const proto::LogHead& head) {
  const uint64_t end = head.end().sequence();
  if (end == checksums_.size()) checksums_.push_back(head.end().checksum());
  if (head.epoch() == elected_at_.size()) elected_at_.push_back(end);
  if (end + 1 == checksums_.size() && head.epoch() + 1 == elected_at_.size() && IsCommitted(head.end()))
    return;
  world_.Fail(fmt::format("the log was overwritten: batch {} of epoch {} follows batch {} of epoch {}", end,
                          head.epoch(), checksums_.size() - 1, elected_at_.size() - 1));
}

void LogChecker::OnTermBegun(const MasterTerm& term, const proto::LogPosition& store) {
  const std::string begun =
      fmt::format("{} begins epoch {} at batch {}", NodeName(term.node), term.epoch, store.sequence());
  world_.Trace(begun);
  if (term.epoch >= elected_at_.size() || term.epoch == newest_.epoch)
    return world_.Fail(begun + ", on an outdated log");
  if (!IsCommitted(store) || store.sequence() != elected_at_[term.epoch])
    return world_.Fail(
        fmt::format("acknowledged changes are lost: {}, but the log had {}", begun, elected_at_[term.epoch]));
  if (term.epoch < newest_.epoch) return world_.Mark("a master learned of its election after the next one");
  if (master::LogOffset(store) < answered_)
    return world_.Fail("acknowledged changes are lost from the tails: " + begun);
  if (newest_.epoch != 0)
    world_.Mark(term.node == newest_.node ? "a master succeeded itself" : "another master took over");
  newest_ = term;
}

void LogChecker::OnOutput(const MasterTerm& term, const proto::LogPosition& store) {
  world_.cases.Judge(Checked::kLeaders);
  answered_ = std::max(answered_, master::LogOffset(store));
  if (term.epoch < newest_.epoch) {
    world_.Fail(fmt::format("two leaders: {} sends output in epoch {} after {} began epoch {}",
                            NodeName(term.node), term.epoch, NodeName(newest_.node), newest_.epoch));
  }
  if (!IsCommitted(store))
    world_.Fail(fmt::format("{} sends output after batch {}, which etcd never committed", NodeName(term.node),
                            store.sequence()));
}

}  // namespace cairn::sim::service
