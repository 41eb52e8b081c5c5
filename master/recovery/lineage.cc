#include "master/recovery/lineage.h"

#include <algorithm>

#include "master/recovery/run_keys.h"
#include "master/state/lost_disks.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

// All in family kMeta, where older releases ignore keys that they do not know.
constexpr std::string_view kForeignLimitsKey = "history/foreign";
std::string AbilitiesKey(ServerId server) { return keys::Key(std::string_view("history/server/"), server); }

void EndRunBy(MetaTxn* txn, uint64_t run, uint64_t log_index) {
  const auto end = txn->Get(Family::kMeta, RunEndKey(run));
  if (!end || log_index < keys::NumberAt(*end, 0))
    txn->Put(Family::kMeta, RunEndKey(run), keys::Key(log_index));
}

}  // namespace

void BeginRun(MetaTxn* txn, uint64_t run, uint64_t log_index) {
  if (const auto previous = txn->Get(Family::kMeta, kCurrentRunKey))
    EndRunBy(txn, keys::NumberAt(*previous, 0), log_index);
  txn->Put(Family::kMeta, kCurrentRunKey, keys::Key(run));
}

bool ContainsPastMark(const MetaReader& reader, const proto::HistoryMark& mark) {
  // A restore moves the epochs above all that were reserved before it.
  if (LostDiskSince(reader, ServerId{}, Epoch(mark.epochs_below() - 1))) return true;
  const auto end = reader.Get(Family::kMeta, RunEndKey(mark.run()));
  return end && mark.log_index() <= keys::NumberAt(*end, 0);
}

void NoteForeignMark(MetaTxn* txn, const proto::HistoryMark& mark) {
  // A machine that was rolled back with its memory is still in the same run, and its log may outgrow the
  // mark.
  if (txn->Get(Family::kMeta, kCurrentRunKey) == keys::Key(mark.run()))
    EndRunBy(txn, mark.run(), mark.log_index() - 1);
  constexpr uint64_t kHighestPlausible = 1ull << 62;  // a broken server must not use the ids up
  proto::HistoryMark limits = ForeignLimits(*txn);
  limits.set_epochs_below(std::max(limits.epochs_below(), std::min(mark.epochs_below(), kHighestPlausible)));
  limits.set_chunks_below(std::max(limits.chunks_below(), std::min(mark.chunks_below(), kHighestPlausible)));
  Save(txn, Family::kMeta, kForeignLimitsKey, limits);
}

proto::HistoryMark ForeignLimits(const MetaReader& reader) {
  return Load<proto::HistoryMark>(reader, Family::kMeta, kForeignLimitsKey).value_or(proto::HistoryMark());
}

ServerAbilities AbilitiesOf(const MetaReader& reader, ServerId server) {
  const auto stored = reader.Get(Family::kMeta, AbilitiesKey(server));
  if (!stored) return {};
  return {Features::SharedWith(keys::NumberAt(*stored, 0)),
          static_cast<uint32_t>(keys::NumberAt(*stored, 8))};
}

void RecordAbilities(MetaTxn* txn, ServerId server, const ServerAbilities& abilities) {
  const std::string value = keys::Key(abilities.features.bits(), uint64_t{abilities.max_feature_level});
  if (txn->Get(Family::kMeta, AbilitiesKey(server)) != value)
    txn->Put(Family::kMeta, AbilitiesKey(server), value);
}

}  // namespace cairn::master
