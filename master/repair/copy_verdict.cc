#include "master/repair/copy_verdict.h"

#include <algorithm>

#include "master/state/chunks/cold.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

uint32_t MembersThatMustStay(const SurplusFacts& copy) {
  if (copy.data_fragments != 0) return copy.in_the_way ? copy.data_fragments : copy.replicas;
  // No copy can be made to a newer one, nor from it, so it must not take the place of a missing member.
  return copy.age == CopyAge::kNewer ? std::min(copy.replicas, copy.write_quorum) : copy.replicas;
}

}  // namespace

CopyAge AgeOfCopy(const replication::ReplicaInfo& copy, const proto::ChunkRecord& record,
                  ServiceRules rules) {
  const Stamp sealed = FromProto(record.sealed());
  if (copy.accepted.seq > sealed.seq) return copy.accepted > sealed ? CopyAge::kNewer : CopyAge::kDiverged;
  const bool converted = IsFragment(copy.chunk) || IsCoded(record);
  if (copy.accepted > sealed) return converted ? CopyAge::kOlder : CopyAge::kNewer;
  if (copy.corrupt || copy.tombstone || IsFragment(copy.chunk) != IsCoded(record)) return CopyAge::kOlder;
  if (copy.accepted == sealed) return CopyAge::kSame;
  if (converted || copy.accepted == Stamp{} || copy.length != record.length()) return CopyAge::kOlder;
  if (!rules.Hold(ServiceRule::kStaleIsNotReadmitted)) return CopyAge::kSame;
  if (copy.accepted.seq != sealed.seq) return CopyAge::kOlder;
  // An equal number is not enough: a write that failed has the number of the next one that succeeded.
  const bool only_members_changed =
      record.unchanged_in_epoch() == sealed.epoch.value() && record.epoch() == sealed.epoch.value();
  return only_members_changed && copy.accepted == FromProto(record.base()) ? CopyAge::kSame
                                                                           : CopyAge::kLikelySame;
}

CopyVerdict JudgeStray(const StrayFacts& copy) {
  return copy.record_may_return || copy.file_may_adopt ? CopyVerdict::kKeep : CopyVerdict::kErase;
}

CopyVerdict JudgeSurplus(const SurplusFacts& copy) {
  if (!copy.sealed || copy.in_work) return CopyVerdict::kKeep;
  if (copy.age == CopyAge::kNewer && copy.record_may_lag) return CopyVerdict::kKeep;
  if (copy.current_members < MembersThatMustStay(copy)) return CopyVerdict::kKeep;
  switch (copy.age) {
    case CopyAge::kNewer:
    case CopyAge::kDiverged:
      return CopyVerdict::kQuarantine;
    case CopyAge::kSame:
    case CopyAge::kLikelySame:
      return copy.returned ? CopyVerdict::kReadmit : CopyVerdict::kErase;
    case CopyAge::kOlder:
      break;
  }
  return CopyVerdict::kErase;
}

}  // namespace cairn::master
