#include "master/copies/piece_reader.h"

#include <set>

#include "master/copies/change_journal.h"
#include "master/recovery/run_keys.h"
#include "master/state/chunk_queries.h"
#include "master/state/keys.h"
#include "master/state/state_machine.h"
#include "master/store/change_codec.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

// A journal that names the same few keys adds nothing to a piece, but takes time.
constexpr size_t kJournalBytesPerPieceByte = 4;

// Returns the log index of the first batch that did not fit, if any. One batch with all its values is smaller
// than the limit of a piece, because a round is bounded.
Result<std::optional<uint64_t>> AddChangedKeys(const MetaReader& snapshot, const CopyPosition& position,
                                               size_t max_bytes, std::string* changes) {
  std::set<CopyPosition::Key> added;
  size_t journal_bytes = 0;
  uint64_t last = position.journal_from;
  for (const auto entry = ScanJournal(snapshot, position.journal_from); entry->Valid(); entry->Next()) {
    const uint64_t log_index = LogIndexOfEntry(entry->key());
    const bool full = changes->size() >= max_bytes || journal_bytes >= kJournalBytesPerPieceByte * max_bytes;
    if (full && log_index != last) return std::optional(log_index);
    last = log_index;
    journal_bytes += entry->value().size();
    for (std::string_view rest = entry->value(); !rest.empty();) {
      CAIRN_ASSIGN_OR_RETURN(const EncodedChange change, TakeChange(&rest));
      CopyPosition::Key key(change.family, change.key);
      if ((position.scan_from && key >= *position.scan_from) || !added.insert(std::move(key)).second)
        continue;
      const std::optional<std::string> value = snapshot.Get(change.family, change.key);
      AppendChange({change.family, change.key, value}, changes);
    }
  }
  return std::optional<uint64_t>();
}

// Returns the first key that did not fit, if any.
std::optional<CopyPosition::Key> AddScannedKeys(const MetaReader& snapshot, CopyPosition::Key from,
                                                size_t max_bytes, std::string* changes) {
  size_t scanned_bytes = 0;
  for (auto number = static_cast<size_t>(from.first); number < kFamilyCount; ++number) {
    const auto family = static_cast<Family>(number);
    for (const auto record = snapshot.Scan(family, std::exchange(from.second, ""), ""); record->Valid();
         record->Next()) {
      if (scanned_bytes >= max_bytes) return CopyPosition::Key(family, record->key());
      scanned_bytes += record->key().size() + record->value().size();
      if (BelongsInCopies(family, record->key()))
        AppendChange({family, record->key(), record->value()}, changes);
    }
  }
  return std::nullopt;
}

}  // namespace

Result<PieceContent> ReadPiece(const MetaReader& snapshot, uint64_t history, const CopyPosition& position,
                               size_t max_bytes) {
  const proto::CopyHistory stored = LoadCopyHistory(snapshot);
  CAIRN_RETURN_IF_ERROR(snapshot.status());
  if (stored.history() != history) return Status(StatusCode::kTrimmed, "the store has another history");
  PieceContent piece{.next = position};
  const uint64_t applied = AppliedIndex(snapshot);
  CAIRN_ASSIGN_OR_RETURN(const std::optional<uint64_t> left,
                         AddChangedKeys(snapshot, position, max_bytes, &piece.changes));
  piece.next.journal_from = left.value_or(applied);
  if (position.scan_from && !left)
    piece.next.scan_from = AddScannedKeys(snapshot, *position.scan_from, max_bytes, &piece.changes);
  for (const std::string_view key : kKeysOfEveryPiece)
    AppendChange({Family::kMeta, key, snapshot.Get(Family::kMeta, key)}, &piece.changes);

  proto::CopyPieceHeader& header = piece.header;
  header.set_history(history);
  header.set_feature_level(FeatureLevel(snapshot));
  if (const auto run = snapshot.Get(Family::kMeta, kCurrentRunKey)) header.set_run(keys::NumberAt(*run, 0));
  header.set_log_index(applied);
  header.set_epochs_below(ReservedIds(snapshot).epochs_below());
  header.set_whole(!left && !piece.next.scan_from);
  header.set_journal_from(piece.next.journal_from);
  CAIRN_RETURN_IF_ERROR(snapshot.status());  // a failed read would pass for a delete
  return piece;
}

}  // namespace cairn::master
