// Lets the pages of a writable shared mapping stay in the kernel across lock calls (deferred_pages.h), and
// takes the write lease for that if no other client has used the file lately.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstdint>

#include "client/files/handle_table.h"
#include "client/files/kernel_invalidator.h"
#include "client/files/lease_gate.h"
#include "client/files/open_file_table.h"
#include "client/files/shutdown_state.h"
#include "client/io/scheduler.h"

namespace cairn::client {

class MappedFiles {
 public:
  struct Deps {
    LeaseCache* cache;
    ShutdownState* shutdown;
    OpenFileTable* files;
    HandleTable* handles;
    LeaseGate* gate;
    KernelInvalidator* kernel;
    Scheduler* workers;
    const Clock* clock;
    ServiceRules rules;
  };
  explicit MappedFiles(const Deps& deps) : deps_(deps) {}

  // As Client::DeferMappedPages.
  bool Defer(Handle number, Mapping mapping);
  // As Handover::WriteBackMappedPages.
  void WriteBackAll();

 private:
  const Deps deps_;
  std::atomic<int64_t> paused_until_ns_{0};
};

}  // namespace cairn::client
