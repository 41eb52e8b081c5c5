// Measures what only a volume's snapshots hold: when somebody asks, and now and then for status and metrics.
// A count walks the volume's history, and asks one chunkserver about each family of chunks. Where that does
// not answer, the chunks count in full.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <memory>

#include "master/runtime/slices.h"
#include "master/snapshots/snapshot_deps.h"
#include "master/state/snapshots/history_count.h"

namespace cairn::master {

class SpaceMeter {
 public:
  SpaceMeter(const SnapshotDeps& deps, const SharingDeps& sharing);
  ~SpaceMeter();

  void Tick();

  // A count that began at `asked_ns` or later. One that takes over a second may be ten times its duration
  // older. Null: it is being made; ask again with the same time.
  const SnapshotSpace* Measure(uint64_t volume, int64_t asked_ns);
  // Null if this term has made none.
  const SnapshotSpace* Latest(uint64_t volume) const;

  // For a new snapshot. False: ask again. kQuotaExceeded: the volume's snapshots are at their limit.
  enum class Asker : uint8_t { kTenant, kAdministrator };
  Result<bool> HasRoom(uint64_t volume, const std::string& guid, Asker asker);

 private:
  struct Count;
  struct Finished {
    SnapshotSpace space;
    int64_t began_ns = 0;
    int64_t took_ns = 0;
    uint64_t log_index = 0;  // when it began
    bool exact = true;
  };

  void Start(uint64_t volume);
  bool Step();
  void MeasureFamily(const std::shared_ptr<Count>& count, uint64_t family);
  void Finish(uint64_t volume, Count& count);

  const SnapshotDeps& deps_;
  const SharingDeps& sharing_;
  std::map<uint64_t, std::shared_ptr<Count>> running_;  // by volume
  std::map<uint64_t, Finished> finished_;
  std::map<std::string, int64_t> asked_ns_;  // by the guids that wait in HasRoom; bounded
  uint64_t last_volume_ = 0;                 // volumes take turns
  int64_t next_survey_ns_ = 0;
  Slices slices_;
};

}  // namespace cairn::master
