#include "master/copies/change_journal.h"

#include <algorithm>
#include <string>
#include <vector>

#include "master/state/keys.h"
#include "master/state/records.h"
#include "master/state/state_machine.h"
#include "master/store/change_codec.h"

namespace cairn::master {
namespace {

constexpr std::string_view kJournalPrefix = "changed/";
constexpr std::string_view kCopyHistoryKey = "copies/state";
constexpr size_t kTrimmedPerStep = 128;

}  // namespace

bool BelongsInCopies(Family family, std::string_view key) {
  return family != Family::kMeta ||
         !(IsMachineLocal(family, key) || key.starts_with(kJournalPrefix) || key == kCopyHistoryKey);
}

proto::CopyHistory LoadCopyHistory(const MetaReader& reader) {
  return Load<proto::CopyHistory>(reader, Family::kMeta, kCopyHistoryKey).value_or(proto::CopyHistory());
}

void SaveCopyHistory(MetaTxn* txn, const proto::CopyHistory& history) {
  Save(txn, Family::kMeta, kCopyHistoryKey, history);
}

void EndCopyHistory(MetaTxn* txn) {
  proto::CopyHistory history = LoadCopyHistory(*txn);
  if (history.history() == 0) return;
  history.set_restored_history(history.history());
  history.set_restored_log_index(AppliedIndex(*txn));
  history.clear_history();
  history.clear_holders();
  SaveCopyHistory(txn, history);
}

bool NoteChanges(MetaTxn* batch, uint64_t log_index, uint64_t number) {
  std::string changed;
  changed.reserve(batch->change_count() * 24);
  for (size_t i = 0; i < kFamilyCount; ++i) {
    const auto family = static_cast<Family>(i);
    for (const auto& [key, value] : batch->changes(family)) {
      if (BelongsInCopies(family, key) &&
          (family != Family::kMeta || std::ranges::count(kKeysOfEveryPiece, key) == 0))
        AppendChange({family, key, std::nullopt}, &changed);
    }
  }
  if (changed.empty()) return false;
  // A batch that a full disk refuses comes here again and again, and keeps its one entry.
  const MetaTxn::Changes& meta = batch->changes(Family::kMeta);
  const auto last = std::make_reverse_iterator(meta.lower_bound(KeyAfter(kJournalPrefix)));
  const bool again = last != meta.rend() && last->first.starts_with(kJournalPrefix) && last->second;
  const std::string key = again ? last->first : keys::Key(kJournalPrefix, log_index, number);
  batch->Put(Family::kMeta, key, std::move(changed));
  return true;
}

std::unique_ptr<MetaIterator> ScanJournal(const MetaReader& reader, uint64_t from_log_index) {
  return reader.Scan(Family::kMeta, keys::Key(kJournalPrefix, from_log_index), KeyAfter(kJournalPrefix));
}

uint64_t LogIndexOfEntry(std::string_view key) { return keys::NumberAt(key, kJournalPrefix.size()); }

uint64_t TrimJournal(MetaTxn* txn, uint64_t from_log_index, uint64_t below) {
  std::vector<std::string> trimmed;
  uint64_t last = from_log_index;
  for (const auto entry = ScanJournal(*txn, from_log_index); entry->Valid(); entry->Next()) {
    const uint64_t log_index = LogIndexOfEntry(entry->key());
    if (log_index != last && trimmed.size() >= kTrimmedPerStep) below = std::min(below, log_index);
    if (log_index >= below) break;
    last = log_index;
    trimmed.emplace_back(entry->key());
  }
  for (const std::string& key : trimmed) txn->Delete(Family::kMeta, key);
  return below;
}

}  // namespace cairn::master
