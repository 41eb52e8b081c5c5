// Ends the master's holds on files that are no longer open here. Once the master knows that a file is open,
// it keeps the chunks even after the last name is gone. The last close of such an orphan is reported at once;
// other holds are ended in batches by write-back.
//
// Thread-safety: any thread; no other lock is taken under mu_.
#pragma once

#include <vector>

#include "client/files/master_calls.h"
#include "client/files/open_file.h"
#include "client/files/open_file_table.h"
#include "common/mutex.h"

namespace cairn::client {

class OpenHolds {
 public:
  OpenHolds(MasterCalls* master, OpenFileTable* files);

  // Undoes OpenFileTable::Open. An error means that the master could not be told about an orphan; that is
  // retried.
  Status ReleaseFile(const FilePtr& file);
  // The master may hold the file for this session; the hold ends once it is closed. Does not block.
  void NoteHeld(InodeId inode);
  // Queues the hold for the next CloseHolds, which spares open files. Call it after every message that says
  // a file is open: the last close may have overtaken it.
  void CloseLater(InodeId inode);
  // Ends the queued holds in one request.
  void CloseHolds();

 private:
  MasterCalls* const master_;
  OpenFileTable* const files_;

  Mutex mu_;
  std::vector<InodeId> holds_to_close_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::client
