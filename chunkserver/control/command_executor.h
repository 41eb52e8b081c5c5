// Carries out the master's commands on chunks. Quick ones of a batch run together and share one data sync;
// syncs run in a pool of their own, because they take long. Those that somebody waits for have another one: the background copies of a
// server that is being repaired rest most of the time, and may keep all threads for minutes.
//
// What arrives is checked: ids, sizes and counts. Beyond the bound on what is queued commands are refused,
// not taken.
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "chunkserver/transfer/copier.h"
#include "chunkserver/disks/disk_set.h"
#include "common/worker_pool.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::chunkserver {

struct CommandExecutorOptions {
  size_t quick_threads = 2;
  size_t flush_threads = 8;           // wait for disks, of which one may be slow
  size_t syncs = 4;                   // at the same time; as many again while somebody waits for those
  size_t max_queued_chunks = 65'536;  // chunk commands taken and not answered
  std::function<void()> on_delete;    // told of each tombstone, by any thread; may be empty
  size_t syncs_per_added_disk = 0;
  std::function<proto::ChunkResult(const proto::ChunkCommand&)> run_cold = nullptr;  // empty: ColdCommands are refused
  std::function<proto::ProcessReport()> flags = [] { return proto::ProcessReport(); };
  std::function<proto::ChunkResult(const proto::MetadataCopyCommand&)> run_copy = nullptr;  // empty: they are refused
};

class CommandExecutor {
 public:
  using Done = std::function<void(proto::CommandResult)>;

  CommandExecutor(DiskSet* disks, Copier* copier, CommandExecutorOptions options);
  ~CommandExecutor();  // as Stop

  // Carries out a batch that consists of short changes only, those that somebody waits for (tombstones and
  // their end), in the caller's thread: handing them to another one costs more than they do. False: nothing
  // was done, use Execute.
  bool ExecuteNow(const proto::Command& command, proto::CommandResult* result) const;
  // `done` runs once, on some thread, with one result per chunk command, in order.
  void Execute(proto::Command command, Done done);
  // A disk hangs: commands for other disks must not wait for the threads that are stuck on it.
  void ReplaceBusyThreads();
  void AddThreadsForDisk();
  std::vector<ChunkId> TakeAdvancingSyncs() { return copier_->TakeAdvancing(); }
  void Stop();  // finishes the quick ones, cuts the syncs short

 private:
  struct Batch;
  proto::ChunkResult List(const proto::ChunkCommand& command) const;
  proto::ChunkResult ListQuarantine(const proto::ChunkCommand& command) const;
  proto::ChunkResult ExecuteQuick(const proto::ChunkCommand& command, bool* wants_flush) const;
  // For commands of no chunk that wait for disks.
  void RunApart(const std::shared_ptr<Batch>& batch, int index);
  void RunQuick(const std::shared_ptr<Batch>& batch);
  void RunSyncs(const std::shared_ptr<Batch>& batch, const std::vector<int>& group);
  void Finish(const std::shared_ptr<Batch>& batch);

  DiskSet* const disks_;
  Copier* const copier_;
  const CommandExecutorOptions options_;
  std::atomic<size_t> queued_chunks_{0};
  WorkerPool flushes_;  // after quick_, which fills it, has ended
  WorkerPool quick_;
  WorkerPool syncs_;
  WorkerPool awaited_syncs_;
  WorkerPool small_forks_;
  WorkerPool large_forks_;
};

}  // namespace cairn::chunkserver
