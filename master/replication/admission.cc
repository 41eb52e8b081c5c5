#include "master/replication/admission.h"

#include <fmt/format.h>

#include "common/peer_errors.h"
#include "master/replication/log_position.h"
#include "master/state/state_machine.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

LogAdmission AdmitWithoutLog(const StoreFacts& store, const LogState& state) {
  using enum LogAdmission::Action;
  const bool closed = state.identity->closed();
  const bool replicated = store.position.log_id() != 0 && !store.founding;
  if (closed && (store.blank || replicated))
    return {kWait,
            "the log in etcd was closed; start the master that closed it with --etcd to found a new one"};
  if (closed && store.left_log && store.left_log != state.identity->previous().SerializeAsString()) {
    return {kWait,
            "another store was chosen to found the next log; start that master, or stop all masters and "
            "run --recover-etcd on this one to choose it instead"};
  }
  if (replicated) {
    return {kRefuse, fmt::format("etcd holds no log, but this store has applied one up to batch {}; check "
                                 "--etcd and --etcd-prefix; {}",
                                 store.position.sequence(), kEtcdRecoveryAdvice)};
  }
  if (!closed) {
    bool log_was_lost = state.identity.bytes.has_value();
    for (const auto& member : state.members) log_was_lost |= member->applied().sequence() > 0;
    if (log_was_lost)
      return {kWait, fmt::format("etcd has lost the log of the other masters; {}", kEtcdRecoveryAdvice)};
  }
  if (store.feature_level < kReplicatedFeatureLevel) {
    return {kRefuse, fmt::format("several masters need feature level {}, but this cluster has level {}; "
                                 "start the master without --etcd and raise the level first",
                                 kReplicatedFeatureLevel, store.feature_level)};
  }
  return {kFound, "founding the log in etcd"};
}

}  // namespace

Result<StoreFacts> ReadStoreFacts(const MetaStore& store) {
  const auto reader = store.Latest();
  StoreFacts facts{.cluster = store.cluster(),
                   .blank = !IsInitialized(*reader),
                   .founding = reader->Get(Family::kMeta, kFoundingKey).has_value(),
                   .feature_level = FeatureLevel(*reader),
                   .left_log = reader->Get(Family::kMeta, kLeftLogKey)};
  CAIRN_ASSIGN_OR_RETURN(facts.position, ReadLogPosition(*reader));  // also reports errors of the reads above
  return facts;
}

LogAdmission AdmitToLog(const StoreFacts& store, const LogState& state) {
  using enum LogAdmission::Action;
  if (!store.blank && state.identity.bytes && state.identity->cluster() != store.cluster.ToString()) {
    return {kStayOut,
            fmt::format("etcd holds the log of cluster {}, but this store belongs to cluster {}; "
                        "check --data, --etcd and --etcd-prefix; if an empty master founded that cluster by "
                        "mistake, see \"From one master to several\" in docs/operations/install-by-hand.md",
                        state.identity->cluster(), store.cluster.ToString())};
  }
  if (!state.exists()) return AdmitWithoutLog(store, state);
  if (store.position.log_id() == state.head->end().log_id()) return {kFollow, ""};
  if (store.blank) return {kSeed, "this store is empty"};
  const proto::LogPosition& previous = state.identity->previous();
  if (previous.log_id() != 0 && store.position.log_id() == previous.log_id() &&
      store.position.sequence() <= previous.sequence())
    return {kSeed, "this store belongs to the preceding log"};
  return {
      kRefuse,
      fmt::format("etcd holds another log of this cluster, which may lack changes that this store has; to "
                  "give them up and join, stop this master and move DATA/meta aside, to DATA/meta.old; to "
                  "keep them, or {} on this one (docs/reference/recovery.md)",
                  kOtherLogAdvice)};
}

std::string FoundingObstacle(Uuid cluster, const std::vector<ClusterMark>& marks, std::string_view advice) {
  std::string own = "a cluster";
  std::string files;
  for (const ClusterMark& mark : marks) {
    if (mark.cluster && mark.cluster == cluster) continue;
    if (mark.cluster) own = "cluster " + mark.cluster.ToString();
    files += (files.empty() ? "" : " and ") + mark.file;
  }
  if (files.empty()) return {};
  return fmt::format(
      "this master belongs to {}, lacks its metadata, and founds no other: {}. If that cluster is gone for "
      "good, remove {}",
      own, advice, files);
}

bool IsAheadOfLog(const proto::LogPosition& store, const proto::LogHead& head) {
  if (store.log_id() != head.end().log_id()) return false;
  const bool in_tails = !head.witnesses().empty() && store.ahead_epoch() == head.epoch();
  return store.sequence() > head.end().sequence() ||
         (store.ahead_bytes() != 0 && !in_tails && LogOffset(store) > LogOffset(head.end()));
}

const proto::LogMember* MemberAheadOfLog(const LogState& state) {
  for (const auto& member : state.members) {
    if (IsAheadOfLog(member->applied(), state.head.value)) return &member.value;
  }
  return nullptr;
}

}  // namespace cairn::master
