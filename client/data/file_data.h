// The data of one regular file as this client sees it: write-behind under a write lease, reads with
// read-ahead under any lease. Sits between the lease cache (client/session, which decides *whether* data may
// be used) and the data plane.
//
// The owner keeps the lease state right: Attach* when a lease was granted, FlushAndSeal + Detach before one
// is given back. While detached every call answers kLeaseLost; the owner gets a lease and calls again.
//
// Thread-safety: all methods may be called from any thread. Methods that do I/O block; none blocks the data
// plane's loop.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "client/copy/copy_part.h"
#include "client/io/byte_budget.h"
#include "client/io/data_options.h"
#include "client/io/executor.h"
#include "client/io/server_directory.h"
#include "client/io/transport.h"
#include "client/io/waiter.h"
#include "client/layout/master_port.h"
#include "client/layout/read_source.h"
#include "client/read/quorum_read.h"
#include "client/types.h"
#include "client/write/pending_commit.h"
#include "client/write/write_status.h"
#include "common/clock.h"
#include "common/ids.h"
#include "common/replication/types.h"
#include "common/status.h"
#include "common/wire/messages.h"

namespace cairn::client {

class AppendCall;    // client/write_origin.h
class FilesAhead;    // client/read/files_ahead.h
class LocalReader;   // client/read/local_reader.h
class RelaySender;   // client/relay/relay_sender.h
class SealGatherer;  // client/write/seal_gatherer.h
class SharedWindow;  // client/write/shared_window.h
class UnsyncedWrites;  // client/write/unsynced_writes.h
class PageStore;     // client/read/page_store.h
class WrittenTails;  // client/write/written_tails.h

// What all files of one client share. Everything pointed to outlives every FileData made with it.
struct FileDataContext {
  Transport* transport = nullptr;
  const ServerDirectory* servers = nullptr;
  MasterPort* master = nullptr;
  const Clock* clock = nullptr;
  ByteBudget* dirty_budget = nullptr;  // limit: ClientOptions::dirty_limit_bytes
  ByteBudget* clean_budget = nullptr;  // limit: ClientOptions::cache_bytes
  Executor* executor = nullptr;  // for what may block, and timers: calls to the master, idle flushes
  Waiter* waiter = Waiter::ForThreads();
  SealGatherer* seals = nullptr;
  SharedWindow* window = nullptr;  // may be null: each file has the fixed window of its options
  LocalReader* local = nullptr;  // may be null: everything is read over the network
  WrittenTails* written = nullptr;  // may be null: what was written here is read again like everything else
  FilesAhead* ahead = nullptr;      // may be null: each file is asked for when it is read
  PageStore* pages = nullptr;       // may be null: ReadAndKeep keeps nothing
  RelaySender* relay = nullptr;     // may be null: every write is sent to each member
  UnsyncedWrites* unsynced = nullptr;  // may be null: a sync misses what was rolled back
  DataCounters* counters = nullptr;
  FileDataOptions options;
};

class FileData {
 public:
  virtual ~FileData() = default;

  virtual void AttachRead(uint64_t size, std::vector<ChunkPlace> known) = 0;
  virtual void AttachWrite(Epoch lease, uint64_t size, std::vector<ChunkPlace> known) = 0;
  // Forgets clean data and layouts, but for read-ahead that the next read lease may find unchanged. Precondition: nothing dirty, or the lease was lost (dirty data is then
  // dropped and every open handle gets an error).
  virtual void Detach() = 0;
  // Only while it is detached.
  virtual void SetChunkBytes(uint64_t bytes) {}
  // While a recall waits for the reads of this file, they do not queue behind those of other files, and a
  // sync that only the return of the lease can help fails with kLeaseLost.
  virtual void ExpediteReads(bool expedite) {}

  virtual uint64_t Size() const = 0;   // with buffered growth
  virtual TimeSpec Mtime() const = 0;  // of the last buffered write; zero: none
  virtual uint64_t DirtyBytes() const = 0;
  // Whether a quorum confirmed every change so far, also those without bytes.
  virtual bool Clean() const = 0;
  virtual WriteError LastWriteError() const = 0;
  // The application got an error for lost changes. No later sync repeats it.
  virtual void OnLossTold() {}
  // Bytes by which what was written here and is not sealed yet changes the space that the master counts; an upper bound between
  // two flushes.
  virtual int64_t AllocatedChange() const = 0;
  // lseek(2) with SEEK_DATA or SEEK_HOLE from `offset`; nullopt: there is no data, or the offset is at the end or beyond.
  virtual Result<std::optional<uint64_t>> Seek(uint64_t offset, bool data) = 0;

  virtual Result<size_t> Read(uint64_t offset, std::span<std::byte> buffer) = 0;
  // As Read, and repeats are served from memory while the lease lasts.
  virtual Result<size_t> ReadAndKeep(uint64_t offset, std::span<std::byte> buffer) { return Read(offset, buffer); }
  // As Read, from several replicas that must agree. Adds to `read.findings`, also when it fails.
  virtual Result<size_t> ReadByQuorum(uint64_t offset, std::span<std::byte> buffer, QuorumRead& read) {
    return Status(StatusCode::kNotSupported, "this file has no replicas");
  }
  // The chunks that hold data, by their offset, each with the length of its range in the file. Flushes first.
  virtual Result<std::map<uint64_t, ReadSource>> Sources() {
    return Status(StatusCode::kNotSupported, "this file has no replicas");
  }
  // See Replicas::Digests.
  virtual Status Digests(uint64_t offset, std::span<wire::Digest> digests) {
    return {StatusCode::kNotSupported, "this file has no replicas"};
  }
  virtual Status Write(uint64_t offset, std::span<const std::byte> data, TimeSpec now) = 0;
  // Appends at `offset`, the end of the file. If this client dies, the file keeps a prefix of such writes, and each of up to
  // kWholeAppendBytes entirely or not at all; a failed one buffers nothing. Consecutive writes with the same non-null `call` count
  // as one, unless a flush comes between them. The owner makes one such write at a time.
  virtual Status WriteWhole(uint64_t offset, std::span<const std::byte> data, TimeSpec now,
                            const std::shared_ptr<AppendCall>& call) {
    return Write(offset, data, now);
  }
  virtual Status Zero(uint64_t offset, uint64_t length, TimeSpec now) = 0;  // within the size
  // Names the bytes of [offset, offset + length), as far as the file reaches, so that chunkservers can copy them: as they are now,
  // flushed. Ends early after `max_bytes` of data or many parts; empty only at the end of the file.
  virtual Result<std::vector<CopyPart>> PlanCopy(uint64_t offset, uint64_t length, uint64_t max_bytes) = 0;
  // Writes the parts, one after the other, from `offset` on; returns when they are on W replicas. Fewer bytes than the parts have:
  // the next one could not be copied this way, the caller was interrupted, or the lease was lost (the last two do not wait).
  // `at_once`: the parts are of this very file, whose stamps change with the first write, so everything is staged before
  // anything is written (they are then at most kStageWindowBytes).
  using CopyMode = client::CopyMode;
  virtual Result<uint64_t> CopyParts(uint64_t offset, std::span<const CopyPart> parts, TimeSpec now, CopyMode mode) = 0;
  // The number that the truncation of the boundary chunk to `size` will have (SetAttrOp.shrink_seq); 0: none
  // is needed. Call it before the master logs the new size, with no write in between it and Truncate.
  // Until then nothing is sent to chunks that will go.
  virtual Result<uint64_t> TruncationSeq(uint64_t size) = 0;
  // The master did not log it after all.
  virtual void CancelTruncation() = 0;
  // The master has logged the new size (shrinking) or growth is local: truncates the boundary chunk, drops
  // what is beyond. A shrink that fails still sets the size, and ends writing under this lease (kLeaseLost).
  virtual Status Truncate(uint64_t size, TimeSpec now) = 0;

  virtual Status Flush() = 0;         // on W replicas, in memory
  // Begins a Flush and does not wait; the requests are held (Transport::Gather). `done` is called once, without a lock, from any
  // thread. False, after about a tenth of a second: not yet, or something is wrong; Flush waits on and tells what.
  virtual void FlushThen(std::function<void(bool confirmed)> done) = 0;
  // As Flush and FlushThen, but they need to wait only for what was written to [offset, offset + length).
  virtual Status FlushRange(uint64_t offset, uint64_t length) { return Flush(); }
  virtual void FlushRangeThen(uint64_t offset, uint64_t length, std::function<void(bool confirmed)> done) {
    FlushThen(std::move(done));
  }
  // On W replicas, on disk, every chunk up to what was written. The stamps reached are part of the next commit.
  virtual Status FlushDurable() = 0;
  // Asks the replicas to sync what was flushed. Nobody hears of the outcome.
  virtual void StartSync() {}
  // The commit that the master must apply (size, times, durable stamps, seals so far); taken once, put back
  // with Restore.
  virtual PendingCommit TakeCommit() = 0;
  virtual void RestoreCommit(PendingCommit commit) = 0;
  // After FlushDurable: whether the chunks alone tell a recovery what the commit would tell the master (but for the time of the
  // last write, if `times_too` is false), so that an fsync need not wait for it.
  virtual bool CommitIsRecoverable(bool times_too) const = 0;
  // Another client waits for the lease: until it is given back, this file gets more than its share of a slow link.
  virtual void Expedite() {}
  // Flushes, seals every chunk opened under the lease, returns all that is left to commit. `progress` is told
  // the dirty bytes left. On an error the lease can still be given back: TakeCommit has the seals that were
  // possible, Detach drops the rest (and counts a WriteError); the master then runs the configuration
  // procedure for the chunks that stay unsealed.
  virtual Result<PendingCommit> FlushAndSeal(const std::function<void(uint64_t dirty)>& progress) = 0;
  // Seals, in the background and under the lease that stays, every chunk that was not written to for idle_ms or that the writer
  // has left behind; their next write opens them again. Never blocks. Call it again: what could not be sealed yet is tried again
  // then (a quorum that is missing is replaced meanwhile).
  using IdleSeals = client::IdleSeals;
  virtual IdleSeals SealIdle(int64_t idle_ms) = 0;
  // Drops buffered data without writing it (the file is being deleted and is not open).
  virtual void Discard() = 0;
  // The master changed a chunk's configuration under us.
  virtual void OnReconfigured(ChunkPlace place) = 0;
  // After FlushAndSeal: where a small file lies that is only read from now on. May be incomplete.
  virtual std::vector<ChunkPlace> SealedLayout() const = 0;
};

// Detached at first. The destructor waits for requests under way to end (they are cancelled) and drops what
// is dirty.
std::unique_ptr<FileData> MakeFileData(const FileDataContext& context, InodeId inode, uint64_t chunk_bytes);

}  // namespace cairn::client
