// Reads what the records say of a server's next chunks, for RangeComparison. With threads it reads a snapshot
// of the store beside the core thread.
//
// Thread-safety: core thread only, which also runs every `done`.
#pragma once

#include <functional>
#include <future>
#include <list>
#include <memory>
#include <optional>
#include <vector>

#include "common/ids.h"
#include "common/worker_pool.h"

namespace cairn::master {

class MetaReader;
class MetaStore;
class RoundClock;
class Timers;

struct RecordedReplica {
  ChunkId chunk;
  std::optional<Stamp> sealed;  // if the server is a member that carries the seal
};

class RangeReader {
 public:
  using Range = std::vector<RecordedReplica>;
  struct Deps {
    const RoundClock& time;
    Timers& timers;
    const MetaReader& meta;
    const MetaStore& store;
  };

  RangeReader(const Deps& deps, size_t threads);

  // Without threads, `done` runs at once.
  void Read(ServerId server, ChunkId after, size_t count, std::function<void(Range)> done);

 private:
  struct Pending {
    std::future<std::optional<Range>> read;
    std::function<void(std::optional<Range>)> done;
  };
  void PollSoon();

  const Deps deps_;
  std::list<Pending> pending_;
  bool polling_ = false;
  const std::unique_ptr<WorkerPool> threads_;
};

}  // namespace cairn::master
