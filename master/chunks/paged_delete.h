// Collects the tombstones of files with too many chunks for one DeleteProcedure, a page at a time. Each page
// has its own time limit, so the delete lasts as long as it makes progress. Of confirmed pages it remembers
// only where they end.
//
//   done(ok) -> Committed() or Abort()        done(refusal) -> Abort()
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "master/chunks/delete_procedure.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class PagedDelete final : public Operation {
 public:
  static constexpr size_t kPagesInFlight = 4;

  // The caller keeps the files locked. `timeout_ns` holds until the first page is confirmed.
  PagedDelete(Deletes& owner, const Deletes::Deps& deps, const std::vector<InodeId>& files, SessionId asking,
              int64_t timeout_ns, std::function<void(const Status&)> done);

  Progress Step() override;
  bool Deferrable() const override { return true; }

  // Whether the slot's tombstones have been asked for.
  bool Covers(InodeId inode, uint64_t index) const;
  // False if a snapshot has come to show chunks that have tombstones.
  bool Current() const;
  // False if it left out chunks that others refer to.
  bool all_tombstoned() const { return all_tombstoned_; }

  void Committed() { End(Phase::kCommitted); }
  // Takes the tombstones back. What does not reach a server is found by the audit of its replicas.
  void Abort();

 private:
  enum class Phase : uint8_t { kPreparing, kDecided, kCommitted, kAborting };
  struct File {
    InodeId inode;
    uint64_t volume = 0;
    uint64_t snapshot = 0;  // the newest at the start
    uint64_t asked_below = 0;
    uint64_t aborted_below = 0;
  };

  void Prepare();
  void AskNextPage();
  void OnProgress();
  void Decide(const Status& outcome);
  void End(Phase phase);
  Progress AbortNextPage();

  Deletes& owner_;
  const Deletes::Deps& deps_;
  const SessionId asking_;
  const std::function<void(const Status&)> done_;
  int64_t timeout_ns_;
  Phase phase_ = Phase::kPreparing;
  std::vector<File> files_;
  size_t files_asked_ = 0;
  std::deque<std::shared_ptr<DeleteProcedure>> pages_;
  bool all_tombstoned_ = true;
  bool any_tombstoned_ = false;
  int64_t busy_since_ns_ = 0;  // a chunk of the next page is being reconfigured
  Epoch abort_epoch_;
  int64_t next_abort_ns_ = 0;
};

}  // namespace cairn::master
