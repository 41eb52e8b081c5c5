// The list of files whose content changed between a backup and its restore.
//
// A restore brings back old metadata over new chunks, so such a file may be neither its old nor its new self.
// The list is stored with the metadata, grows as chunkservers report, and stays until it is dismissed.
//
// Thread-safety: as the transaction.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/replication/types.h"
#include "master/log/batch_writer.h"
#include "master/store/meta_store.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

// Stored: do not change the values. A file is listed with the highest one that applies.
enum class FileChange : char {
  kUncertain =
      1,  // it could have gained a chunk without a trace in the others; chunks do not name their file
  kOpen = 2,
  kModified = 3,
  kTruncated = 4,
  kGone = 5,
};
const char* ChangeName(FileChange change);
const char* ChangeDetail(FileChange change);

class RestoreReport {
 public:
  using Listed = std::function<void(InodeId, FileChange)>;
  struct Page {
    std::vector<std::pair<InodeId, FileChange>> files;
    InodeId next;  // zero: there is no more
  };

  // Part of a restore: lists what the backup itself shows to be at risk. All epochs from before the restore
  // are below `floor`.
  static Status Begin(MetaStore* store, Epoch floor);
  // Whether `reader` has a report that was not dismissed.
  static bool ActiveIn(const MetaReader& reader);
  // Whether it has one, and the record's configuration is still that of the backup.
  static bool IsFromBackup(const MetaReader& reader, const proto::ChunkRecord& record);

  // `listed` hears of each change that replicas bring to light.
  RestoreReport(BatchWriter* writer, Listed listed);

  bool active() const { return static_cast<bool>(floor_); }
  uint64_t files() const { return certain_ + (new_chunks_ ? uncertain_ : 0); }

  void OnReplica(const replication::ReplicaInfo& info, const proto::ChunkRecord& record);
  void OnUnknownReplica(const replication::ReplicaInfo& info);
  // Most members do not have what the record says.
  void OnChunkGone(const proto::ChunkRecord& record);
  // A fork has taken the place of a chunk, which therefore is no longer missed.
  void OnAdopted(InodeId inode, FileChange change);
  // A chunk has turned up. False if the file was not listed as gone; otherwise it is listed as it would have
  // been without that.
  bool WithdrawGone(InodeId inode);

  Page List(InodeId after) const;
  // Forgets one page. Returns where to go on; zero: the report has ended.
  InodeId Dismiss(InodeId after);

 private:
  Page Stored(InodeId after) const;
  void Note(InodeId inode, FileChange change);
  uint64_t& CountOf(FileChange change) { return change == FileChange::kUncertain ? uncertain_ : certain_; }
  void Store();

  BatchWriter& writer_;
  const Listed listed_;
  Epoch floor_;
  uint64_t certain_ = 0;
  uint64_t uncertain_ = 0;
  bool new_chunks_ = false;  // chunks were made after the backup; until one is seen, no file is uncertain
};

}  // namespace cairn::master
