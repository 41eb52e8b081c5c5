#include "master/recovery/restore_report.h"

#include <algorithm>

#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/records.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

// In family kMeta.
constexpr std::string_view kRestoreReportKey =
    "restore/report";  // floor:8 certain:8 uncertain:8 new_chunks:8
constexpr std::string_view kChangedFilePrefix =
    "restore/file/";  // inode:8 -> FileChange, and after kGone the one that it hides
constexpr size_t kChangedFilesPage = 1000;

bool HasPlaceForUnseenChunk(const MetaReader& reader, InodeId inode, const proto::InodeRecord& file) {
  if (file.size() % file.chunk_bytes() == 0) return true;
  if (file.allocated_bytes() >= file.size()) return false;
  const uint64_t chunks = file.size() / file.chunk_bytes() + 1;
  return ChunksOfInode(reader, inode, 0, chunks).size() < chunks;
}

// A write to a frozen chunk goes into a new one. Where there are snapshots, later ones may have frozen any.
bool MayHaveForked(const MetaReader& reader, InodeId inode, const proto::InodeRecord& file, bool any_shared) {
  if (NewestSnapshot(reader, file.volume()) != 0) return true;
  if (!any_shared) return false;
  return std::ranges::any_of(ChunksOfInode(reader, inode, 0, SIZE_MAX),
                             [&](const ChunkAt& at) { return HasChunkRef(reader, at.chunk, inode, 0); });
}

// Includes every snapshot: one that was removed after the backup no longer protected the chunk.
std::vector<InodeId> FilesShowingChunk(const MetaReader& reader, const proto::ChunkRecord& record) {
  const ChunkId chunk =
      record.shared() ? ChunkId(record.shared_id())
                      : ChunkAtIndex(reader, InodeId(record.inode()), record.index()).value_or(ChunkId{});
  std::vector<InodeId> files;
  AnyFileOfChunk(reader, chunk, record, [&files](InodeId file) {
    files.push_back(file);
    return false;
  });
  return files;
}

}  // namespace

const char* ChangeName(FileChange change) {
  switch (change) {
    case FileChange::kUncertain:
      return "uncertain";
    case FileChange::kOpen:
      return "open";
    case FileChange::kModified:
      return "modified";
    case FileChange::kTruncated:
      return "truncated";
    case FileChange::kGone:
      return "gone";
  }
  return "unknown";
}

const char* ChangeDetail(FileChange change) {
  switch (change) {
    case FileChange::kUncertain:
      return "reads as at the backup; data written since at its end, in a hole, or over what a snapshot or "
             "clone shared would be missing";
    case FileChange::kOpen:
      return "was open for writing during the backup; its end may be missing";
    case FileChange::kModified:
      return "was written after the backup; parts that went into new chunks are missing";
    case FileChange::kTruncated:
      return "was shortened after the backup; it has its old size, with zeros or old data after its new end";
    case FileChange::kGone:
      return "a chunk was not on its servers, as after a delete or a truncation; `cairn loss list` shows "
             "whether it is still missing";
  }
  return "";
}

Status RestoreReport::Begin(MetaStore* store, Epoch floor) {
  MetaTxn txn(store->Latest());
  OfflineWriter writer(&txn);
  RestoreReport report(&writer, [](InodeId, FileChange) {});
  report.floor_ = floor;
  report.Store();
  const auto backup = store->Snapshot();
  const bool any_shared = backup->Scan(Family::kMeta, kChunkRefPrefix, keys::After(kChunkRefPrefix))->Valid();
  for (auto it = backup->Scan(Family::kInodes, "", ""); it->Valid(); it->Next()) {
    proto::InodeRecord file;
    if (!file.ParseFromString(std::string(it->value())) || !IsRegular(file) || file.chunk_bytes() == 0)
      continue;
    const InodeId inode(keys::NumberAt(it->key(), 0));
    if (WriteLeaseOf(*backup, inode)) {
      report.Note(inode, FileChange::kOpen);
    } else if (HasPlaceForUnseenChunk(*backup, inode, file) ||
               MayHaveForked(*backup, inode, file, any_shared)) {
      report.Note(inode, FileChange::kUncertain);
    }
    if (txn.change_count() >= kChangedFilesPage) CAIRN_RETURN_IF_ERROR(store->Commit(&txn));
  }
  CAIRN_RETURN_IF_ERROR(backup->status());
  return store->Commit(&txn);
}

RestoreReport::RestoreReport(BatchWriter* writer, Listed listed)
    : writer_(*writer), listed_(std::move(listed)) {
  const auto stored = writer_.reader().Get(Family::kMeta, kRestoreReportKey);
  if (!stored) return;
  floor_ = Epoch(keys::NumberAt(*stored, 0));
  certain_ = keys::NumberAt(*stored, 8);
  uncertain_ = keys::NumberAt(*stored, 16);
  new_chunks_ = keys::NumberAt(*stored, 24) != 0;
}

bool RestoreReport::ActiveIn(const MetaReader& reader) {
  return reader.Get(Family::kMeta, kRestoreReportKey).has_value();
}

bool RestoreReport::IsFromBackup(const MetaReader& reader, const proto::ChunkRecord& record) {
  const auto stored = reader.Get(Family::kMeta, kRestoreReportKey);
  return stored && record.epoch() < keys::NumberAt(*stored, 0);
}

void RestoreReport::Store() {
  writer_.Put(Family::kMeta, kRestoreReportKey,
              keys::Key(floor_.value(), certain_, uncertain_, uint64_t{new_chunks_}));
}

void RestoreReport::Note(InodeId inode, FileChange change) {
  const std::string key = keys::Key(kChangedFilePrefix, inode);
  std::string hidden;
  if (const auto stored = writer_.reader().Get(Family::kMeta, key)) {
    const auto before = static_cast<FileChange>(stored->front());
    if (before == FileChange::kGone && change != before &&
        (stored->size() == 1 || static_cast<FileChange>(stored->back()) < change))
      writer_.Put(Family::kMeta, key, keys::Key(stored->front(), static_cast<char>(change)));
    if (before >= change) return;
    if (change == FileChange::kGone) hidden = *stored;
    --CountOf(before);
  }
  ++CountOf(change);
  writer_.Put(Family::kMeta, key, keys::Key(static_cast<char>(change)) + hidden);
  Store();
  listed_(inode, change);
}

void RestoreReport::OnReplica(const replication::ReplicaInfo& info, const proto::ChunkRecord& record) {
  // A repair or a move changes the epoch only; the number counts mutations.
  if (info.accepted.epoch >= floor_ || info.accepted.seq <= record.sealed().seq()) return;
  if (record.state() == proto::CHUNK_DELETING) return;
  for (const InodeId file : FilesShowingChunk(writer_.reader(), record))
    Note(file, info.length < record.length() ? FileChange::kTruncated : FileChange::kModified);
}

void RestoreReport::OnUnknownReplica(const replication::ReplicaInfo& info) {
  if (new_chunks_ || info.accepted.epoch >= floor_ || info.length == 0) return;
  new_chunks_ = true;
  Store();
}

void RestoreReport::OnChunkGone(const proto::ChunkRecord& record) {
  if (Epoch(record.epoch()) >= floor_) return;
  for (const InodeId file : FilesShowingChunk(writer_.reader(), record)) Note(file, FileChange::kGone);
}

void RestoreReport::OnAdopted(InodeId inode, FileChange change) {
  if (!active()) return;
  WithdrawGone(inode);
  Note(inode, change);
}

bool RestoreReport::WithdrawGone(InodeId inode) {
  const std::string key = keys::Key(kChangedFilePrefix, inode);
  const auto stored = writer_.reader().Get(Family::kMeta, key);
  if (!stored || static_cast<FileChange>(stored->front()) != FileChange::kGone) return false;
  writer_.Delete(Family::kMeta, key);
  --certain_;
  Store();
  if (stored->size() > 1) Note(inode, static_cast<FileChange>(stored->back()));
  return true;
}

RestoreReport::Page RestoreReport::Stored(InodeId after) const {
  Page page;
  auto it = writer_.reader().Scan(Family::kMeta, keys::Key(kChangedFilePrefix, after, '\0'),
                                  keys::After(kChangedFilePrefix));
  for (; it->Valid() && page.files.size() < kChangedFilesPage; it->Next()) {
    page.files.emplace_back(InodeId(keys::NumberAt(it->key(), kChangedFilePrefix.size())),
                            static_cast<FileChange>(it->value().front()));
  }
  if (it->Valid()) page.next = page.files.back().first;
  return page;
}

RestoreReport::Page RestoreReport::List(InodeId after) const {
  Page page = Stored(after);
  if (!new_chunks_)
    std::erase_if(page.files, [](const auto& file) { return file.second == FileChange::kUncertain; });
  return page;
}

InodeId RestoreReport::Dismiss(InodeId after) {
  const Page page = Stored(after);
  for (const auto& [inode, change] : page.files) {
    writer_.Delete(Family::kMeta, keys::Key(kChangedFilePrefix, inode));
    --CountOf(change);
  }
  if (certain_ + uncertain_ > 0) {
    Store();
  } else {
    writer_.Delete(Family::kMeta, kRestoreReportKey);
    floor_ = Epoch{};
  }
  return page.next;
}

}  // namespace cairn::master
