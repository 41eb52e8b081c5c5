#include "master/gc/released_chunks.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "master/chunks/delete_procedure.h"
#include "master/chunks/next_members.h"
#include "master/chunks/reconfigurations.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/runtime/options.h"
#include "master/runtime/scheduler.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"

namespace cairn::master {
namespace {

class SweepReleasedOp final : public Operation {
 public:
  explicit SweepReleasedOp(const ReleasedChunkSweeper::Deps& deps) : deps_(deps) {}

  Progress Step() override {
    std::erase_if(running_, [this](const auto& procedure) { return Conclude(*procedure); });
    if (deps_.time.now() < next_page_ns_ || running_.size() > kPageChunks) return Progress::kWaiting;
    const std::vector<ChunkId> page = ReleasedChunks(deps_.meta, after_, kPageChunks);
    if (page.empty() && !after_ && running_.empty()) return Progress::kFinished;
    for (const ChunkId chunk : page) {
      if (CanStart(chunk))
        running_.push_back(deps_.deletes.Start({chunk}, deps_.options.write_timeout_ms * kNanosPerMilli, id));
    }
    after_ = page.size() == kPageChunks ? page.back() : ChunkId{};
    next_page_ns_ = deps_.time.now() + (after_ ? kPagePauseNanos : kPassPauseNanos);
    deps_.scheduler.WakeAt(next_page_ns_, id);
    return Progress::kWaiting;
  }

 private:
  static constexpr size_t kPageChunks = 128;
  static constexpr int64_t kPagePauseNanos = 5 * kNanosPerMilli;
  static constexpr int64_t kPassPauseNanos = 500 * kNanosPerMilli;

  bool CanStart(ChunkId chunk) {
    const auto record = ChunkRecordOf(deps_.meta, chunk);
    if (!record || !record->shared()) return false;
    const auto can_confirm = std::ranges::count_if(record->members(), [this](uint32_t member) {
      return deps_.servers.IsUp(ServerId(member)) || IsRemoved(deps_.servers, ServerId(member));
    });
    return std::cmp_greater_equal(can_confirm, record->write_quorum()) && deps_.deletes.MayStart(chunk) &&
           deps_.reconfigurations.YieldsToDelete(chunk);
  }

  // False while it waits for confirmations.
  bool Conclude(DeleteProcedure& procedure) {
    if (procedure.state() != DeleteProcedure::State::kReady)
      return procedure.state() == DeleteProcedure::State::kRefused;
    proto::LogCommand command;
    command.set_new_epoch(deps_.ids.NextEpoch().value());
    command.mutable_delete_released()->set_chunk(procedure.chunks().front().value());
    if (deps_.pipeline.Apply(command).ok()) {
      procedure.Committed();
    } else {
      procedure.Refuse();
    }
    return true;
  }

  const ReleasedChunkSweeper::Deps& deps_;
  std::vector<std::shared_ptr<DeleteProcedure>> running_;  // at most two pages
  ChunkId after_;
  int64_t next_page_ns_ = 0;
};

}  // namespace

void ReleasedChunkSweeper::Ensure() {
  if (deps_.scheduler.FindOperation<Operation>(sweep_) != nullptr) return;
  if (!ReleasedChunks(deps_.meta, ChunkId{}, 1).empty())
    sweep_ = deps_.scheduler.StartOperation(std::make_unique<SweepReleasedOp>(deps_));
}

}  // namespace cairn::master
