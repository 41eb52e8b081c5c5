// The state that append_hold.h and append_hints.h keep in an open file and its handles.
//
// Thread-safety: guarded by the file's mu.
#pragma once

#include <cstdint>
#include <memory>

namespace cairn::client {

class AppendCall;

struct FileAppendState {
  std::shared_ptr<AppendCall> call;  // of the latest append; may be null
  uint64_t call_end = 0;             // where its next write belongs
  uint64_t call_lease = 0;           // the lease that it holds; 0 once a recall has stopped waiting for it
  int call_writes = 0;               // in progress
  int waiting_recalls = 0;
  int record_writers = 0;  // that have the file open; they get longer turns with the lease
  // During this lease tenure, the kernel's idea of the size is at least least_kernel_size.
  uint64_t tenure = 0;
  uint64_t least_kernel_size = 0;
};

struct HandleAppendState {
  uint64_t writes = 0;
  bool created_file = false;
  bool asked = false;
  bool overridden = false;  // some call had RWF_APPEND or RWF_NOAPPEND
  bool asynchronous = false;
  bool hidden = false;  // the flags of the latest call that was asked about
};

}  // namespace cairn::client
