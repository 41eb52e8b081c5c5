// Checks of the metadata that are under way, page by page, and the repairs planned by them. A check runs over one snapshot for all its
// pages: the cursor names it. Helper threads share the ranges of a page with the caller.
//
// Thread-safety: any thread. Answers come on the caller's thread, those of repairs on the core's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "common/worker_pool.h"
#include "master/state/fsck.h"
#include "master/state/fsck_plan.h"
#include "master/store/meta_store.h"
#include "master/store/meta_txn.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class EventQueue;
class MetadataRepairer;
class RoundClock;
class Timers;

class MetadataChecks {
 public:
  using Answer = std::function<void(proto::FsckResponse)>;

  struct Deps {
    const RoundClock& time;
    EventQueue& inbox;
    Timers& timers;
    MetadataRepairer& metadata_repairer;
    MetaStore& store;
  };

  // Must not outlive the leader, and must outlive its last round.
  explicit MetadataChecks(const Deps& deps);
  void Page(const proto::FsckRequest& request, Answer answer);

 private:
  struct Check {
    std::unique_ptr<MetaReader> reader;
    int64_t used_ns = 0;
    proto::FsckMode mode = proto::FSCK_CHECK;
    std::optional<FsckResumption> resumption;
    MetadataRepairs plan;
    bool planned = false;  // everything was checked: `repairs` follow
    std::vector<PlannedRepair> repairs;
    size_t next = 0;
    std::unique_ptr<MetaTxn> trial;  // preview: the snapshot with what was repaired so far
  };

  Status Find(const proto::FsckRequest& request, uint64_t* id, std::string* inner);
  // Lets go what nobody asked for any more, now and then while there is a check. The core's thread.
  void Expire();
  Status CheckNext(Check& check, const proto::FsckRequest& request, const std::string& inner, proto::FsckResponse* response);
  std::vector<PlannedRepair> NextRepairs(Check& check);
  static void Preview(Check& check, std::vector<PlannedRepair> repairs, proto::FsckResponse* response);
  void Repair(const std::string& next_cursor, std::vector<PlannedRepair> repairs, const std::string& by, Answer answer);
  // Sets the cursor, or forgets a check that is done.
  void GoOn(uint64_t id, bool done, const std::string& inner, proto::FsckResponse* response);

  const Deps deps_;
  const uint32_t threads_;
  WorkerPool checkers_;
  std::mutex mu_;
  std::map<uint64_t, Check> checks_;  // guarded by mu_
  uint64_t next_ = Uuid::Random().low;  // guarded by mu_; a cursor of an earlier term must match no check
  bool expiring_ = false;             // guarded by mu_
};

}  // namespace cairn::master
