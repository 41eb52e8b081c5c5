#include "master/repair/range_reader.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "master/runtime/conversions.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/state/chunks/cold.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

RangeReader::Range ReadRecordedRange(const MetaReader& meta, ServerId server, ChunkId after, size_t count) {
  RangeReader::Range range;
  const auto listed = [server](const auto& servers) {
    return std::find(servers.begin(), servers.end(), server.value()) != servers.end();
  };
  for (const ChunkId chunk : ChunksOfServer(meta, server, after, count)) {
    const auto record = ChunkRecordOf(meta, WholeChunkOf(chunk));
    const bool carries = record && record->state() == proto::CHUNK_SEALED && listed(record->members()) &&
                         listed(record->carriers());
    range.push_back({chunk, carries ? std::optional(FromProto(record->sealed())) : std::nullopt});
  }
  return range;
}

}  // namespace

RangeReader::RangeReader(const Deps& deps, size_t threads)
    : deps_(deps),
      threads_(threads == 0 ? nullptr : std::make_unique<WorkerPool>("compare", threads, SIZE_MAX)) {}

void RangeReader::Read(ServerId server, ChunkId after, size_t count, std::function<void(Range)> done) {
  // After a read error too, so that the core thread meets it and stops the master.
  auto finish = [=, this, done = std::move(done)](std::optional<Range> range) {
    done(range ? *std::move(range) : ReadRecordedRange(deps_.meta, server, after, count));
  };
  if (threads_ == nullptr) return finish(std::nullopt);
  const auto read = std::make_shared<std::packaged_task<std::optional<Range>()>>([=, &store = deps_.store] {
    setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()), 5);  // clients come first where cores are few
    const auto snapshot = store.Snapshot();
    Range range = ReadRecordedRange(*snapshot, server, after, count);
    return snapshot->status().ok() ? std::optional(std::move(range)) : std::nullopt;
  });
  auto future = read->get_future();
  if (!threads_->TrySubmit([read] { (*read)(); })) return finish(std::nullopt);
  pending_.push_back({std::move(future), std::move(finish)});
  PollSoon();
}

void RangeReader::PollSoon() {
  if (pending_.empty() || std::exchange(polling_, true)) return;
  deps_.timers.At(deps_.time.now() + kNanosPerMilli, [this] {
    for (; !pending_.empty() &&
           pending_.front().read.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
         pending_.pop_front())
      pending_.front().done(pending_.front().read.get());
    polling_ = false;
    PollSoon();
  });
}

}  // namespace cairn::master
