// The open handles by number, and the errors that each of them has yet to report. Numbers are never reused.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <unordered_map>

#include "client/files/client_rules.h"
#include "client/files/open_file.h"
#include "common/mutex.h"

namespace cairn::client {

inline Status BadHandle() { return Status(StatusCode::kBadHandle, "the handle is not open for this"); }
// kIoError once a file lock held through the handle was lost.
Status CheckLockKept(const OpenHandle& handle);
// The flags of one read or write: `now` if given, otherwise those of the open.
StatusFlags FlagsNow(const OpenHandle& handle, const std::optional<StatusFlags>& now);

// As in Client.
DataLoss LastLoss(OpenHandle& handle);
void NoteFailureSeen(OpenHandle& handle);
// The latest failure, unless a program has seen it through this handle.
Status UnseenError(OpenHandle& handle);
// Call before a write.
void NoteWriter(const OpenHandle& handle);

class HandleTable {
 public:
  // `caller_reports_losses` as in ClientOptions.
  HandleTable(ClientRules rules, bool caller_reports_losses)
      : rules_(rules), caller_reports_losses_(caller_reports_losses) {}

  // A number for a handle that is added later.
  Handle Reserve();
  Handle Add(HandlePtr handle, Handle reserved = Handle::kNone);
  // Both return null if the handle is not open.
  HandlePtr Find(Handle handle);
  HandlePtr Remove(Handle handle);
  void Clear();

  bool MayKeepCache(Handle handle);
  bool OpenedShared(Handle handle);
  // The file's latest write-behind failure, once per handle. Call it only for an error that the
  // program will get.
  Status TakeError(OpenHandle& handle);
  // As in Client.
  bool NoteLostWrite(Handle handle, const Status& why);

  // For a handover.
  struct Contents {
    std::unordered_map<uint64_t, HandlePtr> by_number;
    uint64_t next_handle = 1;
  };
  Contents Export();
  void Import(Contents contents);

 private:
  void CountIfSure(const OpenHandle& handle, int change) const;

  const ClientRules rules_;
  const bool caller_reports_losses_;

  Mutex mu_;
  std::unordered_map<uint64_t, HandlePtr> by_number_ CAIRN_GUARDED_BY(mu_);
  uint64_t next_handle_ CAIRN_GUARDED_BY(mu_) = 1;
};

}  // namespace cairn::client
