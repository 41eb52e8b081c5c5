// Which keys each batch has changed, recorded in that batch. So every master, also after a crash, can bring a
// copy of the metadata up to date without reading the whole store.
//
//   "changed/" log index:8 number:8  ->  the keys, encoded as deletes (master/store/change_codec.h)
//   "copies/state"                   ->  CopyHistory
//
// Both are in family kMeta. The number tells apart batches with the same log index.
//
// Thread-safety: as the reader or transaction.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <string_view>

#include "master/store/meta_txn.h"
#include "proto/cairn/recovery.pb.h"

namespace cairn::master {

// Keys of family kMeta that change with every batch: the applied index, and the position in etcd. Every piece
// has them, and the journal does not. Sending a piece advances them, which must not call for another.
inline constexpr std::array<std::string_view, 2> kKeysOfEveryPiece = {"state/applied", "log/position"};

// False for the journal itself, and for what describes one machine.
bool BelongsInCopies(Family family, std::string_view key);

proto::CopyHistory LoadCopyHistory(const MetaReader& reader);
void SaveCopyHistory(MetaTxn* txn, const proto::CopyHistory& history);
// For a restore: the copies so far are no longer continued.
void EndCopyHistory(MetaTxn* txn);

// Call last before `batch` is committed. False: it changes nothing that copies have, and gets no entry.
bool NoteChanges(MetaTxn* batch, uint64_t log_index, uint64_t number);
std::unique_ptr<MetaIterator> ScanJournal(const MetaReader& reader, uint64_t from_log_index);
uint64_t LogIndexOfEntry(std::string_view key);
// Removes a few entries below `below`, and returns the log index from which the journal is whole afterwards.
uint64_t TrimJournal(MetaTxn* txn, uint64_t from_log_index, uint64_t below);

}  // namespace cairn::master
