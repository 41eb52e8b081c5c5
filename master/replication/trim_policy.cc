#include "master/replication/trim_policy.h"

#include <algorithm>

namespace cairn::master {

uint64_t TrimLimit(const TrimFacts& facts, const ReplicationOptions& options) {
  const bool has_second_copy = std::ranges::any_of(facts.others, &MemberView::follows);
  uint64_t limit = std::min(facts.own_durable, facts.end.sequence());
  for (const MemberView& member : facts.others) {
    const bool seeding = member.record.state() == proto::LogMember::SEEDING;
    const proto::LogPosition& at = seeding ? member.record.seeding_since() : member.record.durable();
    if (at.log_id() != facts.end.log_id() || (facts.etcd_full && !member.follows())) continue;
    const uint64_t behind_bytes = facts.end.bytes() - std::min(at.bytes(), facts.end.bytes());
    bool keep = false;
    if (member.alive && member.record.state() != proto::LogMember::REFUSED) {
      keep = behind_bytes <= options.keep_for_live_bytes;
    } else if (!options.rules.Hold(LogRule::kAbsentAreLeftBehind)) {
      keep = true;
    } else if (at.sequence() >= facts.trimmed) {
      keep = has_second_copy || seeding ? behind_bytes <= options.keep_for_absent_bytes &&
                                              member.silent_ns < options.keep_for_absent_ns
                                        : behind_bytes <= options.keep_for_second_copy_bytes;
    }
    if (!keep || (seeding && !options.rules.Hold(LogRule::kSeedingPinsTheLog))) continue;
    // A seed may come from any standby, so its position is unknown.
    limit = std::min(limit, seeding ? facts.trimmed : at.sequence());
  }
  return limit;
}

}  // namespace cairn::master
