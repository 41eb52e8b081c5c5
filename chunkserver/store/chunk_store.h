// The chunks of one disk (data directory): a log of segments plus an index (docs/reference/formats.md).
//
// Every change is a record appended to the active segment: data, or a change of the replica's protocol state.
// The segment log is the write-ahead log of the index: after any stop the index is brought up to date from
// the last checkpoint by reading the records behind it, so a write costs one append and one insert in memory,
// and the index on disk is never ahead of the segments. Acceptance is decided only by
// common/replication/replica.h.
//
//   auto store = ChunkStore::Open(options);            // recovers; says if the disk is amnesic
//   store->Mutate(request, data);                      // applied: in the memory of the OS
//   store->Flush();                                    // everything applied so far is on disk (group commit)
//   store->Read(...);                                  // bytes with their stored checksums
//
// Errors: kNoSpace (reserve reached: writes and syncs are refused, deletes and truncations go on), kIoError (the disk
// failed; failed() becomes true and all later changes are refused), kUnknownChunk, kCorrupt, and what the
// acceptance rules answer. Thread-safety: all methods may be called from any thread; changes of one store are
// serialised inside, reads run beside them, Flush waits without blocking either.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "chunkserver/store/store_rules.h"
#include "common/ids.h"
#include "common/net/shared_bytes.h"
#include "common/net/socket.h"
#include "common/replication/replica.h"
#include "common/status.h"
#include "common/wire/local_reads.h"
#include "common/wire/messages.h"

namespace cairn::chunkserver {

class StoreEnv;

struct StoreOptions {
  std::string directory;
  Uuid cluster;     // zero: take the one on disk; a new directory stays without until SetCluster
  ServerId server;  // zero: as above
  bool create_if_missing = true;  // false: refuse an empty directory (its mount is missing)
  uint64_t segment_bytes = 256ull << 20;
  uint64_t direct_bytes = 64ull << 10;  // writes of at least so much go past the page cache; 0: none
  uint64_t reserve_bytes = 0;  // 0: 1 % of the file system, between 64 MiB and 8 GiB (less on small ones)
  uint64_t index_cache_bytes = 32ull << 20;
  uint64_t checkpoint_bytes =
      512ull << 20;  // of segment data, or as much index memory as 32 MiB, whichever is first
  uint64_t quarantine_seconds = 86'400;  // how long Erase with quarantine keeps the bytes; 0 also ends earlier quarantines
  StoreEnv* env = nullptr;             // null: the real machine; tests provoke failures and boots through it
  StoreRules rules;
  std::function<void()> opening_advanced = [] {};  // called again and again while Open makes progress
};

// Written once into the directory (identity file), checked at every start.
struct DiskIdentity {
  Uuid disk;
  Uuid cluster;
  Uuid server_uuid;
  ServerId server;
  uint32_t format_version = 0;
};

struct StoreUsage {
  uint64_t total_bytes = 0;  // of the file system
  uint64_t free_bytes = 0;
  uint64_t used_bytes = 0;  // by live chunk data
  uint64_t reserve_bytes = 0;
  uint64_t chunks = 0;
  uint64_t quarantined_chunks = 0;  // not counted in `chunks`
  uint64_t reclaimable_bytes = 0;   // dead space that a write would wait for; known only when space is short
  bool reclaim_again = false;       // space is short, and the last Reclaim made progress
  uint64_t defragmented_bytes = 0;  // since the store was opened
  uint64_t defragment_backlog = 0;  // written chunks that were not examined yet
};

// A sync onto an existing replica may use up to this part of the reserve.
inline constexpr uint64_t kRepairPartOfReserve = 2;

struct QuarantinedReplica {
  replication::ReplicaInfo info;
  uint64_t until_unix_s = 0;
};

// Each value changes whenever the disk completes work of its kind.
struct DiskProgress {
  uint64_t appended = 0;
  uint64_t synced = 0;  // also direct writes and writeback: whatever has reached the device
};

// How far the disk has been read to find damaged blocks (scrubber.h).
struct ScrubRecord {
  int64_t started_unix_ms = 0;        // of the newest pass; 0: there was none
  int64_t last_complete_unix_ms = 0;  // when a pass last came to its end; 0: none did
  bool running = false;               // the newest one has not: it goes on behind `last`
  ChunkId last;
  uint64_t chunks = 0;       // read by the newest pass
  uint64_t bytes = 0;        // likewise
  uint64_t total_bytes = 0;  // of all replicas when it began
  uint64_t bad_blocks = 0;   // found by it
  bool operator==(const ScrubRecord&) const = default;
};

// Bytes and checksums of a read; data.size() is block aligned unless it ends at the chunk's length.
struct ReadData {
  Stamp stamp;
  uint64_t chunk_length = 0;
  uint64_t offset = 0;
  std::vector<uint32_t> checksums;
  net::SharedBytes data;
  size_t extents = 0;  // from which it was put together
};

// A stored block cannot be read, or does not match its checksum.
using DamageSink = std::function<void(ChunkId chunk, uint64_t offset, uint64_t length, const std::string& detail)>;

using StartedRead = std::variant<Result<ReadData>, std::function<Result<ReadData>()>>;

// Where a part of a chunk lies, for somebody who reads it from there.
struct LocalMap {
  wire::LocalMapReply reply;
  std::vector<uint32_t> segments;  // of which reply.files are
  std::vector<net::Socket> files;  // two for each: past the page cache, and through it; for reading only
  std::shared_ptr<const void> pin;  // while this lives, none of the bytes is given back
};

struct SyncPlan {
  replication::Lineage lineage;
  // A relative on this disk. The shadow then begins as a view of its blocks, and shares those that stay equal. The sync fails with
  // kStaleReplica if the lender changes meanwhile.
  ChunkId lender;
  Stamp lender_stamp;
  bool zeros_are_holes = false;
};

// Consecutive blocks of a chunk that lie together. Equal addresses on one disk mean the same stored block.
struct PlacedBlocks {
  uint64_t first = 0;
  uint64_t end = 0;
  uint64_t address = 0;  // of the first, in bytes
};

class ChunkStore {
 public:
  static Result<std::unique_ptr<ChunkStore>> Open(const StoreOptions& options);
  virtual ~ChunkStore() = default;  // a clean close: flushes and leaves a mark that the next boot may trust

  virtual const DiskIdentity& identity() const = 0;
  // First join: records cluster and server durably. kWrongCluster if others are recorded.
  virtual Status SetIdentity(Uuid cluster, Uuid server_uuid, ServerId server) = 0;
  // The disk may have forgotten acknowledged mutations: its file system did not stay mounted after an unclean
  // stop, or writeback failed, or the owner says so. Cleared by SetEpochFloor (the master now knows).
  virtual bool amnesic() const = 0;
  // Amnesic, and not only because the owner says so.
  virtual bool lost_writes() const { return amnesic(); }
  // What is absent here may not have been: another disk of the server, which might hold it, cannot be read.
  virtual Status SetAmnesic() = 0;
  virtual Status SetEpochFloor(
      Epoch floor) = 0;  // replicas present refuse lower epochs from now on; durable on return
  // The highest floor that was set: a replica whose accepted epoch is below it may lack what it confirmed before.
  virtual Epoch epoch_floor() const = 0;
  virtual bool failed() const = 0;
  // It has failed, but only for changes: queries and reads go on.
  virtual bool read_only() const { return false; }
  virtual Status failure() const = 0;
  virtual StoreUsage Usage() const = 0;

  // For disk_monitor.h. Probe makes a small durable write; the other three never wait for the disk.
  virtual void Probe() {}
  virtual DiskProgress progress() const { return {}; }
  // While this is not 0, changes do not wait behind one that is stuck: they fail with kUnavailable.
  uint64_t hung_ms() const { return hung_ms_.load(std::memory_order_relaxed); }
  void set_hung_ms(uint64_t hung_ms) { hung_ms_.store(hung_ms, std::memory_order_relaxed); }
  // What probes have taken lately; 0: none has ended.
  uint64_t probe_us() const { return probe_us_.load(std::memory_order_relaxed); }
  void set_probe_us(uint64_t probe_us) { probe_us_.store(probe_us, std::memory_order_relaxed); }
  // Looks for missing and truncated segment files. Returns the replicas marked as corrupt for that reason since the last call.
  virtual Result<std::set<ChunkId>> FindLostReplicas() { return std::set<ChunkId>(); }

  // Protocol changes. On refusal the present ReplicaInfo is in `info` when the chunk is known.
  // Mutate: checks the data against the checksums that came with it (kCorrupt) before anything is changed; it may skip verified blocks.
  virtual Status Mutate(const wire::MutateRequest& request, std::span<const std::byte> data,
                        replication::ReplicaInfo* info) = 0;
  virtual Status Begin(ChunkId chunk, Epoch epoch, Stamp base, replication::ReplicaInfo* info) = 0;
  virtual Status Fence(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info) = 0;
  virtual Status Seal(ChunkId chunk, Stamp stamp, replication::ReplicaInfo* info) = 0;
  // Many at once, for little more than the price of one; results[i] gets status and info of items[i].
  virtual void SealAll(std::span<const wire::SealItem> items, std::span<wire::ReplicaItem> results) {
    for (size_t i = 0; i < items.size(); ++i) results[i].status = Seal(items[i].chunk, items[i].stamp, &results[i].info);
  }
  virtual Status PrepareDelete(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info) = 0;
  virtual Status AbortDelete(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info) = 0;
  // Removes the chunk. With quarantine it keeps the bytes aside, invisible, for quarantine_seconds before
  // they go.
  virtual Status Erase(ChunkId chunk, Epoch epoch, bool quarantine) = 0;
  // Only expiry, a begin from nothing or a finished sync destroys a replica in quarantine.
  virtual bool InQuarantine(ChunkId chunk) const { return false; }
  // Those behind `after` in order of chunk id, at most `limit`.
  virtual Result<std::vector<QuarantinedReplica>> ListQuarantine(ChunkId after, size_t limit) const {
    return std::vector<QuarantinedReplica>();
  }
  // Makes it visible again; durable after Flush. Ok for a visible replica, kUnknownChunk when there is none.
  virtual Status Unquarantine(ChunkId chunk) {
    replication::ReplicaInfo info;
    return Query(chunk, &info);
  }

  // kUnknownChunk when there is nothing.
  virtual Status Query(ChunkId chunk, replication::ReplicaInfo* info) const = 0;
  // Every replica, in order of chunk id; stops when `visit` returns false.
  virtual Status ForEach(const std::function<bool(const replication::ReplicaInfo&)>& visit) const = 0;
  // The same for those behind `after`.
  virtual Status ForEachAfter(ChunkId after, const std::function<bool(const replication::ReplicaInfo&)>& visit) const {
    return ForEach([&](const replication::ReplicaInfo& info) { return info.chunk <= after || visit(info); });
  }

  // Kept with the disk; for whoever scrubs it.
  virtual ScrubRecord scrub_record() const { return {}; }
  virtual Status SetScrubRecord(const ScrubRecord&) { return Status::Ok(); }

  // verify: check the stored checksums here (scrubbing, sync); readers check at their own end.
  virtual Result<ReadData> Read(const wire::ReadRequest& request, bool verify) const = 0;
  // As Read without verify, in two parts: the answer, if it is in memory, or what is left to do by a thread
  // that may wait for the disk. Itself it never waits for one.
  virtual StartedRead StartRead(const wire::ReadRequest& request) const {
    return [this, request] { return Read(request, /*verify=*/false); };
  }
  virtual Result<std::vector<wire::Digest>> Digests(const wire::DigestsRequest& request,
                                                    uint64_t* chunk_length) const = 0;

  // Ranges that hold data, from request.offset on; see wire::ExtentsReply (the status is the result's).
  virtual Result<wire::ExtentsReply> Extents(const wire::ExtentsRequest& request) const = 0;
  // What the holes of the chunk leave of its length, in whole blocks.
  virtual Result<uint64_t> AllocatedBytes(ChunkId chunk) const = 0;

  // `stamp`: exactly that, or zero for any.
  virtual Result<std::vector<PlacedBlocks>> Placement(ChunkId chunk, Stamp stamp) const {
    return Status(StatusCode::kNotSupported, "this store shares no blocks");
  }
  // A verified read at any stamp, also of a replica in quarantine.
  virtual Result<ReadData> ReadAside(const wire::ReadRequest& request) const { return Status(StatusCode::kNotSupported, "this store has no quarantine"); }
  // kNotSupported: not of this store, or not of this chunk.
  virtual Result<LocalMap> MapLocally(const wire::LocalMapRequest& request) const {
    return Status(StatusCode::kNotSupported, "this store has no files to read");
  }
  // From now on `warn` is told of segments of which bytes are about to be given back: nobody may trust a map of them when it returns.
  // To be set before anything is mapped; empty: no longer.
  virtual void WarnBeforeGivingBack(std::function<void(std::span<const uint32_t> segments)> warn) {}

  // From now on `report` is told of damage that giving space back meets, which no reader asked for. It must not call the store.
  virtual void ReportDamageTo(DamageSink report) {}

  // Returns when everything applied before the call is on disk; concurrent callers share one data sync.
  virtual Status Flush() = 0;
  // Work that makes the next Flush cheaper, for a moment in which nobody waits for one. May do nothing.
  virtual void PrepareFlushes() {}

  // Sync of a stale, missing or damaged replica to exactly `base`: Start pins it, Write fills the shadow
  // (which begins as a view of the present bytes), Finish makes it durable and swaps it in together with its
  // stamp. One sync per chunk.
  virtual Status SyncStart(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length) = 0;
  // A running sync leads to a later state, and keeps its shadow. The caller writes again every block that differs.
  virtual Status SyncAdvance(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length) {
    return {StatusCode::kNotSupported, "this store's syncs cannot follow a writer"};
  }
  // Optional, before the first SyncWrite.
  virtual Status SyncPrepare(ChunkId chunk, const SyncPlan& plan) { return Status::Ok(); }
  // The undamaged replicas that a chunk of the family may borrow from.
  virtual std::vector<replication::ReplicaInfo> Lenders(ChunkId family) const { return {}; }
  virtual Status SyncWrite(ChunkId chunk, uint64_t offset, std::span<const std::byte> data,
                           std::span<const uint32_t> checksums) = 0;
  virtual Status SyncFinish(ChunkId chunk, Stamp base, replication::ReplicaInfo* info) = 0;
  // As SyncFinish, but durable only after Flush, which many syncs can share.
  virtual Status SyncInstall(ChunkId chunk, Stamp base) {
    replication::ReplicaInfo info;
    return SyncFinish(chunk, base, &info);
  }
  virtual void SyncAbandon(ChunkId chunk) = 0;

  // A reader or the scrubber found a bad block: remembered (ReplicaInfo.corrupt) until a sync replaced it.
  virtual Status MarkCorrupt(ChunkId chunk, uint64_t offset) = 0;
  // Other replicas prove it wrong although its checksums match: not read (ReplicaInfo.missed) until a sync replaced it.
  virtual Status MarkOutvoted(ChunkId chunk) { return MarkCorrupt(chunk, 0); }
  // An operator accepted a loss: a corrupt replica is served again, with holes for its bad blocks. Others stay as they are.
  virtual Status TakeAsItIs(ChunkId chunk) { return Status::Ok(); }

  // Background work, called by one thread of the owner: reclaims space (punches holes, deletes empty
  // segments, compacts), ends quarantines. Returns bytes given back to the file system.
  // `rest` (may be empty) is told how long the last bit of work took, and may sleep; no lock that requests take is held then.
  using Rest = std::function<void(int64_t worked_ns)>;
  virtual Result<uint64_t> Reclaim(const Rest& rest) = 0;
  Result<uint64_t> Reclaim() { return Reclaim(nullptr); }
  // One bounded step of rewriting what small writes have scattered. Returns the bytes rewritten; nullopt: nothing is to be done now.
  virtual Result<std::optional<uint64_t>> Defragment() { return std::optional<uint64_t>(); }

 private:
  std::atomic<uint64_t> hung_ms_{0};
  std::atomic<uint64_t> probe_us_{0};
};

}  // namespace cairn::chunkserver
