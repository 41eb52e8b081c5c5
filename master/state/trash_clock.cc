#include "master/state/trash_clock.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "master/state/records.h"
#include "master/state/trash.h"

namespace cairn::master {
namespace {

constexpr std::string_view kTrashClockKey = "state/trash-clock";

// Seconds in two's complement.
struct TrashClock {
  uint64_t seen = 0;
  uint64_t jumps = 0;
  uint64_t swept_jumps = 0;
  uint64_t next_inode = 0;  // of the sweep; 0: none is under way
};

std::optional<TrashClock> LoadTrashClock(const MetaReader& reader) {
  const auto value = reader.Get(Family::kMeta, kTrashClockKey);
  if (!value || value->size() < 4 * sizeof(uint64_t)) return std::nullopt;
  return TrashClock{keys::NumberAt(*value, 0), keys::NumberAt(*value, 8), keys::NumberAt(*value, 16),
                    keys::NumberAt(*value, 24)};
}

void SaveTrashClock(MetaTxn* txn, const TrashClock& clock) {
  txn->Put(Family::kMeta, kTrashClockKey,
           keys::Key(clock.seen, clock.jumps, clock.swept_jumps, clock.next_inode));
}

std::string ExpiryKey(const proto::TrashRecord& trash, InodeId inode) {
  const auto seconds = static_cast<uint64_t>(std::max<int64_t>(0, trash.expires().seconds()));
  return keys::TrashListed(keys::TrashList::kExpiry, seconds, inode);
}

void MoveExpiry(MetaTxn* txn, const TrashClock& clock, InodeId inode) {
  auto trash = TrashRecordOf(*txn, inode);
  if (!trash) return;
  const std::string key = ExpiryKey(*trash, inode);
  const std::string value = txn->Get(Family::kTrash, key).value_or("");
  const uint64_t included = value.size() == sizeof(uint64_t) ? keys::NumberAt(value, 0) : clock.swept_jumps;
  if (included == clock.jumps) return;
  txn->Delete(Family::kTrash, key);
  trash->mutable_expires()->set_seconds(trash->expires().seconds() +
                                        static_cast<int64_t>(clock.jumps - included));
  Save(txn, Family::kTrash, keys::Trash(inode), *trash);
  txn->Put(Family::kTrash, ExpiryKey(*trash, inode), keys::Key(clock.jumps));
}

}  // namespace

std::optional<int64_t> TrashClockSeen(const MetaReader& reader) {
  const auto clock = LoadTrashClock(reader);
  if (!clock) return std::nullopt;
  return static_cast<int64_t>(clock->seen);
}

void RecordTrashClock(MetaTxn* txn, int64_t now_seconds, int64_t jump_seconds) {
  TrashClock clock = LoadTrashClock(*txn).value_or(TrashClock());
  clock.seen = static_cast<uint64_t>(now_seconds);
  clock.jumps += static_cast<uint64_t>(jump_seconds);
  if (jump_seconds != 0) clock.next_inode = 1;
  SaveTrashClock(txn, clock);
}

bool SweepTrashClock(MetaTxn* txn, size_t limit) {
  TrashClock clock = LoadTrashClock(*txn).value_or(TrashClock());
  if (clock.next_inode == 0) return true;
  std::vector<InodeId> page;
  for (auto it = txn->Scan(Family::kTrash, keys::Trash(InodeId(clock.next_inode)),
                           keys::Trash(InodeId(UINT64_MAX)));
       it->Valid() && page.size() < limit; it->Next()) {
    page.emplace_back(keys::NumberAt(it->key(), 1));
  }
  for (const InodeId inode : page) MoveExpiry(txn, clock, inode);
  const bool done = page.size() < limit;
  clock.next_inode = done ? 0 : page.back().value() + 1;
  if (done) clock.swept_jumps = clock.jumps;
  SaveTrashClock(txn, clock);
  return done;
}

std::string NewExpiryValue(MetaTxn* txn, int64_t now_seconds) {
  const auto clock = LoadTrashClock(*txn);
  if (!clock) RecordTrashClock(txn, now_seconds, 0);
  return clock && clock->next_inode != 0 ? keys::Key(clock->jumps) : std::string();
}

void DropTrashClock(MetaTxn* txn) { txn->Delete(Family::kMeta, kTrashClockKey); }

}  // namespace cairn::master
