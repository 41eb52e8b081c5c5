// Bounds the bytes that one file has in flight. Opens a chunk when its first mutation is due, and submits
// logged mutations to its ChunkWriter as room allows, oldest first. Small direct writes may overtake.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <vector>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/lease_state.h"
#include "client/write/announcer.h"
#include "client/write/append_order.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/laggard_pacer.h"
#include "client/write/mutation_sender.h"
#include "client/write/write_budget.h"
#include "client/write/write_buffer.h"
#include "common/net/compressor.h"

namespace cairn::client {

class SendWindow {
 public:
  SendWindow(const FileDataOptions& options, DataCounters& counters, FileMonitor& monitor,
             const FileShape& shape, const LeaseState& lease, ChunkTable& chunks, WriteBudget& budget,
             WriteBuffer& buffer, Announcer& announcer, LaggardPacer& pacer, MutationSender& sender,
             AppendOrder& order);

  // Submits what the window allows and sends what the writer wants sent.
  void Pump(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  // Pumps the chunks that were waiting for room.
  void PumpBlocked() CAIRN_REQUIRES(FileRole::kLock);
  // Starts sending all dirty data.
  void LogAndPumpAll() CAIRN_REQUIRES(FileRole::kLock);
  // As Pump and LogAndPumpAll, for the thread that wrote the data. It checksums and compresses new mutations
  // with the lock released, so `chunk` may be gone afterwards. Otherwise that work would fall to the thread
  // that finds room in the window, which is the one event loop of all files.
  void PrepareAndPump(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  // True: the lock was released.
  bool PrepareAndPumpAll() CAIRN_REQUIRES(FileRole::kLock);

 private:
  struct Claim {
    uint64_t index = 0;  // of the chunk
    LoggedMutation copy;
  };

  static void ClaimNew(ChunkState& chunk, std::vector<Claim>* claims) CAIRN_REQUIRES(FileRole::kLock);
  void PrepareClaimed(std::vector<Claim>& claims) CAIRN_REQUIRES(FileRole::kLock);
  void Prepare(ChunkId chunk, LoggedMutation& mutation);
  void OpenWriter(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  void Submit(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  void AnnounceAhead(ChunkState& chunk, const LoggedMutation& mutation) CAIRN_REQUIRES(FileRole::kLock);

  const FileDataOptions& options_;
  DataCounters& counters_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  const LeaseState& lease_;
  ChunkTable& chunks_;
  WriteBudget& budget_;
  WriteBuffer& buffer_;
  Announcer& announcer_;
  LaggardPacer& pacer_;
  MutationSender& sender_;
  AppendOrder& order_;

  net::Compressor compressor_;
  uint64_t overtaken_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;  // since a mutation last left in its turn
};

}  // namespace cairn::client
