// The background thread that tells the master about written files, many in one request: sizes, times and
// seals. It also lowers idle write leases, ends holds and sends access times.
//
// Thread-safety: Start and Stop from the owner; CommitEverything from any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <thread>
#include <vector>

#include "client/files/access_times.h"
#include "client/files/commit_sender.h"
#include "client/files/lease_lowering.h"
#include "client/files/open_file.h"
#include "client/files/open_holds.h"
#include "client/files/shutdown_state.h"
#include "client/files/written_file_set.h"
#include "client/io/scheduler.h"
#include "common/clock.h"
#include "common/mutex.h"

namespace cairn::client {

class WriteBack {
 public:
  struct Options {
    int64_t interval_ms = 0;       // between rounds
    size_t batch_files = 1;        // in one request
    int64_t idle_lease_ms = 0;     // until a closed file's write lease is lowered
    int64_t idle_chunk_ms = 0;     // until an open file's chunk is sealed
    int64_t write_timeout_ms = 0;  // until a closed file's failed writes are dropped
    int64_t access_times_ms = 0;   // between reports of access times
  };
  // Runs `work`, whose seals leave together at its end.
  using GatherSeals = std::function<void(const std::function<void()>& work)>;

  // `gather_seals` may be empty. `after_round` runs on the thread, with no lock held.
  WriteBack(ShutdownState* shutdown, WrittenFileSet* written, OpenHolds* holds,
            AccessTimeTracker* access_times, CommitSender* commits, LeaseLowering* lowering,
            Scheduler* workers, const Clock* clock, Options options, GatherSeals gather_seals,
            std::function<void()> after_round);

  void Start();
  // Ends the thread and gives back the write leases, as far as ShutdownState leaves time. Must follow Start
  // before destruction.
  void Stop();
  // Commits all written files now, on the calling thread.
  void CommitEverything();

 private:
  // Which files a round commits: closed ones, open ones too, or all, waiting for those that are busy.
  enum class Round : uint8_t { kClosed, kOpenToo, kEverything };
  struct Due {
    std::vector<FilePtr> lower;
    std::vector<FilePtr> commit;
    std::vector<FilePtr> give_up;  // closed, and not written for as long as a write may take
    std::vector<FilePtr> sealing;  // answers are expected any moment
  };

  void Main(int64_t started_ns);
  // False if Stop was called.
  bool SleepUntil(Deadline until) CAIRN_EXCLUDES(mu_);
  // Returns the files whose seals are under way.
  std::vector<FilePtr> RunRound(const std::vector<FilePtr>& files, Round round);
  // Seals what is idle; sorts the files into those whose lease can be lowered, those to be committed, and
  // those not yet.
  Due FindDue(const std::vector<FilePtr>& files, Round round);

  ShutdownState* const shutdown_;
  WrittenFileSet* const written_;
  OpenHolds* const holds_;
  AccessTimeTracker* const access_times_;
  CommitSender* const commits_;
  LeaseLowering* const lowering_;
  Scheduler* const workers_;
  const Clock* const clock_;
  const Options options_;
  const GatherSeals gather_seals_;
  const std::function<void()> after_round_;

  Mutex mu_;
  CondVar wake_;
  bool stop_ CAIRN_GUARDED_BY(mu_) = false;

  std::thread thread_;
};

}  // namespace cairn::client
