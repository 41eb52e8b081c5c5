// Walks over all chunks in the background, counts cold data, and converts a few chunks at a time to what
// their policies ask for. It queues a bounded number of chunks. When a pass finds more, it goes on counting,
// and a second cursor follows at the speed of the conversions. After a change of policy it visits what that
// governs, and counts everything anew only if cold data is among it.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "master/cold/conversion_room.h"
#include "master/repair/job_meter.h"
#include "master/runtime/slices.h"
#include "master/state/chunks/cold.h"
#include "master/state/chunks/governed_chunks.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class CommitPipeline;
class Cooler;
class Spread;
struct CoreOptions;
class EventLog;
class FormAdoption;
class RepairManager;
class RoundClock;
class Timers;
class Warmer;

class ColdKeeper {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    const ServerRegistry& servers;
    const FormAdoption& adoption;
    const RepairManager& repair;
    const FormSwitch& forms;
    Cooler& cooler;
    Warmer& warmer;
    const Spread& spread;
  };

  explicit ColdKeeper(const Deps& deps);

  void Tick();
  void OnPolicyChanged(InodeId top);
  void FillStatus(proto::StatusResponse* status) const;
  // For people.
  std::string Explain(ChunkId chunk, const proto::ChunkRecord& record) const;

 private:
  enum class Need : uint8_t { kNothing, kAgeing, kCooling, kWarming };
  struct Setback {
    uint32_t failures = 0;
    int64_t retry_ns = 0;
    Status why;
  };

  Need NeedOf(ChunkId chunk, const proto::ChunkRecord& record, const ColdGoal& goal) const;
  // The losses that its replicas would survive and its fragments do not.
  Levels GivenUp(const proto::ChunkRecord& record, const ColdGoal& goal) const;
  void Recount() { passes_owed_ = cursor_ ? 2 : 1; }
  bool WalkOn();
  void Age(ChunkId chunk, const proto::ChunkRecord& record);
  bool ScanOn();
  void Survey(ChunkId chunk, const proto::ChunkRecord& record);
  bool FeedOn();
  size_t QueueCapacity() const;
  void StartConversions();
  void Convert(ChunkId chunk);
  void NoteOutcome(ChunkId chunk, const Status& outcome);

  const Deps deps_;
  Slices scanning_;
  Slices feeding_;
  Slices walking_;
  PolicyWalks walks_;
  bool walk_met_cold_ = false;
  std::optional<ChunkCursor> cursor_;  // during a pass
  int64_t next_pass_ns_ = 0;
  int passes_owed_ = 1;  // until the counts reflect the policies
  proto::ColdStatus counting_;
  proto::ColdStatus counted_;
  std::set<ChunkId> due_;
  std::optional<ChunkCursor> feed_cursor_;  // from where due_ overflowed; meanwhile passes queue nothing
  bool feed_again_ = false;                 // a pass found a chunk behind that cursor
  uint64_t left_ = 0;                       // chunks to convert
  uint64_t left_in_pass_ = 0;               // the same, up to cursor_
  JobMeter meter_;
  std::map<ChunkId, Setback> setbacks_;
  size_t running_ = 0;
  ConversionRoom room_{deps_.servers, deps_.forms};
  std::vector<int64_t> rests_until_ns_;  // each takes the place of a conversion
  int64_t next_event_ns_ = 0;
};

}  // namespace cairn::master
