// Reads one file. For each chunk it takes a snapshot of the write pipeline and starts fetches for what is not
// buffered; then it waits and copies without the file lock. A failed read is retried with a fresh layout
// until the read timeout.
//
// Thread-safety: Expedite may be called from any thread; Read is called with the file lock, which it releases
// during I/O.
#pragma once

#include <atomic>
#include <cstdint>
#include <span>
#include <vector>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/read/fetcher.h"
#include "client/read/prefetcher.h"
#include "client/read/small_reader.h"
#include "client/write/write_view.h"

namespace cairn::client {

class FileReader {
 public:
  FileReader(const FileDataOptions& options, DataCounters& counters, FileMonitor& monitor,
             ReadMonitor& read_monitor, const FileShape& shape, const LeaseState& lease, LayoutCache& layout,
             WriteView& view, Fetcher& fetcher, Prefetcher& prefetcher, SmallReader& small_reader);

  // Returns the bytes read, fewer only at the end of the file.
  Result<size_t> Read(uint64_t offset, std::span<std::byte> buffer) CAIRN_REQUIRES(FileRole::kLock);
  // See FileData::ExpediteReads. Calls nest.
  void Expedite(bool expedite) { expedited_ += expedite ? 1 : -1; }
  bool recall_waits() const { return expedited_ != 0; }
  // Whether an operation that has got nowhere since then should end, and start again after the recall.
  bool YieldsToRecall(int64_t since_ns) const;

 private:
  // Waits for room in the read window. Null if the read needs none.
  Result<Fetcher::Turn> AwaitTurn(uint64_t offset, uint64_t length, ReadDeadline& deadline)
      CAIRN_REQUIRES(FileRole::kLock);
  Status LoadLayout(uint64_t offset, uint64_t end) CAIRN_REQUIRES(FileRole::kLock);
  Status ReadOnce(uint64_t offset, std::span<std::byte> buffer, Fetcher::Turn turn, ReadDeadline& deadline)
      CAIRN_REQUIRES(FileRole::kLock);
  Status PlanChunk(uint64_t offset, std::span<std::byte> out, std::vector<ReadPart>* parts)
      CAIRN_REQUIRES(FileRole::kLock);
  Status Collect(const ReadPart& part, ReadDeadline& deadline) CAIRN_EXCLUDES(FileRole::kLock);
  // Replaces a part that was corrupt at every replica by its halves. False if that cannot help.
  bool SplitPart(const ReadPart& part, std::vector<ReadPart>* parts) CAIRN_REQUIRES(FileRole::kLock);

  const FileDataOptions& options_;
  DataCounters& counters_;
  FileMonitor& monitor_;
  ReadMonitor& read_monitor_;
  const FileShape& shape_;
  const LeaseState& lease_;
  LayoutCache& layout_;
  WriteView& view_;
  Fetcher& fetcher_;
  Prefetcher& prefetcher_;
  SmallReader& small_reader_;
  std::atomic<int> expedited_{0};
};

}  // namespace cairn::client
