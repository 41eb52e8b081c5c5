// Brings a snapshot's data to W disks. A seal promises only memory.
//
// Every chunkserver is told to sync all its disks. If all do, that is enough, since each seal has W carriers.
// The chunks of a server that is down, slow or failing are checked one by one for W synced carriers.
// If the volume has an earlier snapshot, only the chunks that changed since then need that check.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "master/snapshots/snapshot_deps.h"
#include "master/state/chunks/chunk_cursor.h"
#include "proto/cairn/snapshots.pb.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class DataSync {
 public:
  enum class Outcome : uint8_t { kWaiting, kDurable, kPowerLost, kStuck };

  // `since` was given out before the snapshot's writers were recalled. Answers wake `waiter`.
  DataSync(const DataSyncDeps& deps, proto::SnapshotRecord snapshot, Epoch since, OperationId waiter);

  // One slice of work; call it every few milliseconds.
  Outcome Advance();
  // What it waits for, for people.
  const std::string& obstacle() const { return obstacle_; }

 private:
  struct Server {
    bool asking = false;
    bool synced = false;
    Status failure;  // of the last sync
    int64_t next_try_ns = 0;
    ChunkCursor unchecked = ChunkCursor();
  };
  using Servers = std::map<ServerId, Server>;

  void Ask(ServerId id, Server& server);
  Outcome CheckChunks(ServerId id, Server& server);
  Outcome CheckChanges(uint64_t previous);
  // kDurable also if the snapshot does not contain it.
  Outcome CheckChunk(ChunkId chunk);
  // 0 unless the snapshot right before this one is ready.
  uint64_t PreviousSnapshot() const;
  uint32_t SyncedCarriers(const proto::ChunkRecord& record) const;
  // None if the snapshot does not contain the chunk.
  InodeId FileInSnapshot(ChunkId chunk, const proto::ChunkRecord& record) const;
  Outcome WaitFor(InodeId file, const proto::ChunkRecord& record);

  const DataSyncDeps& deps_;
  const proto::SnapshotRecord snapshot_;
  const Epoch since_;
  const OperationId waiter_;
  const int64_t began_ns_;
  int64_t advanced_ns_;
  std::string next_change_;                                               // a row of the history's index
  const std::shared_ptr<Servers> servers_ = std::make_shared<Servers>();  // answers may outlive this
  std::string obstacle_ = "the chunkservers are syncing their disks";
};

}  // namespace cairn::master
