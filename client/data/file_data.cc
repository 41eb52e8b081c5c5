// Assembles FileData from client/layout, write, read and copy. client/io/monitor.h describes the locks.
//
// Copies per byte written: 1 in this library (caller to buffer; the buffer is what the sockets gather from,
// for all N members). Copies per byte read: 1 (receive buffer to caller), or none with a LentRead.
// Checksums: computed once per byte written, verified once per byte read. Requests per operation, N = 3, file
// below one chunk: create + write + close: 3 (one mutation to each member, with begin). Reading a file of up
// to 1 MiB: 1. Random 4 KiB read: 1. fsync: N per fsync whatever the number of chunks. Seal: N per file.
#include "client/data/file_data.h"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "client/copy/copy_part.h"
#include "client/copy/copy_planner.h"
#include "client/copy/copy_stager.h"
#include "client/copy/parts_copy.h"
#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_caller.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/read/chunk_sources.h"
#include "client/read/extent_finder.h"
#include "client/read/fetcher.h"
#include "client/read/file_reader.h"
#include "client/read/paged_reader.h"
#include "client/read/prefetcher.h"
#include "client/read/quorum_reader.h"
#include "client/read/range_digester.h"
#include "client/read/replica_ranker.h"
#include "client/read/small_reader.h"
#include "client/write/pending_commit.h"
#include "client/write/write_pipeline.h"
#include "client/write/write_status.h"

namespace cairn::client {
namespace {

// The parts of one file, each after those that it uses. They live as long as replies to their requests may
// arrive.
struct FileDataParts {
  FileDataParts(const FileDataContext& context, InodeId inode, uint64_t chunk_bytes)
      : options(context.options),
        monitor(*context.clock, *context.executor, *context.waiter),
        read_monitor(*context.clock, *context.executor, *context.waiter),
        shape(chunk_bytes),
        caller(*context.counters, *context.clock, *context.servers, *context.transport, *context.executor),
        lease(monitor),
        layout(inode, *context.master, monitor, shape, lease, context.options.rules),
        ranker(inode, options, *context.clock, *context.servers, *context.transport),
        fetcher(inode, options, *context.counters, *context.servers, *context.master, context.local,
                read_monitor, caller, ranker),
        prefetcher(options, *context.counters, *context.clean_budget, read_monitor, shape, layout, fetcher),
        pages(context.pages, shape, lease, prefetcher),
        pipeline({.inode = inode,
                  .options = options,
                  .counters = *context.counters,
                  .servers = *context.servers,
                  .transport = *context.transport,
                  .master = *context.master,
                  .pool = &context.transport->pool(),
                  .dirty_budget = *context.dirty_budget,
                  .gatherer = *context.seals,
.window = context.window,
                  .written = context.written,
                  .relay = context.relay,
                  .unsynced = context.unsynced,
                  .monitor = monitor,
                  .shape = shape,
                  .changes = pages,
                  .caller = caller,
                  .lease = lease,
                  .layout = layout}),
        small_reader(options, *context.counters, *context.servers, *context.transport, context.ahead, monitor,
                     shape, lease, layout, pipeline.view(), ranker, fetcher, prefetcher),
        reader(options, *context.counters, monitor, read_monitor, shape, lease, layout, pipeline.view(),
               fetcher, prefetcher, small_reader),
        quorum_reader({inode, options, *context.counters, *context.master, monitor, shape, caller, lease, layout,
                       pipeline.flusher(), pipeline.view(), ranker, reader}),
        asker(options, monitor, caller, ranker),
        extents(options, monitor, shape, lease, layout, pipeline.flusher(), pipeline.view(), asker, reader),
        digester(shape, lease, layout, pipeline.flusher(), pipeline.view(), asker, context.options.rules),
        planner(shape, lease, layout, pipeline.flusher(), pipeline.view(), extents),
        stager(options, *context.servers, monitor, caller, pipeline.chunks(), pipeline.sender(), ranker) {}

  const FileDataOptions options;
  FileMonitor monitor;
  ReadMonitor read_monitor;
  FileShape shape;
  ServerCaller caller;
  LeaseState lease;
  LayoutCache layout;
  ReplicaRanker ranker;
  Fetcher fetcher;
  Prefetcher prefetcher;
  PagedReader pages;
  WritePipeline pipeline;
  SmallReader small_reader;
  FileReader reader;
  QuorumReader quorum_reader;
  ReplicaAsker asker;
  ExtentFinder extents;
  RangeDigester digester;
  CopyPlanner planner;
  CopyStager stager;
};

// The handle that the session side owns.
class FileDataHandle final : public FileData {
 public:
  FileDataHandle(const FileDataContext& context, InodeId inode, uint64_t chunk_bytes)
      : file_(std::make_shared<FileDataParts>(context, inode, chunk_bytes)) {
    file_->monitor.set_owner(file_);
    file_->read_monitor.set_owner(file_);
  }
  ~FileDataHandle() override {
    {
      const FileLock lock(file_->monitor);
      Reset();
      {
        const ReadLock read_lock(file_->read_monitor);
        file_->read_monitor.BeginShutdown();  // no fetch fails over during the wait below
      }
      file_->monitor.Shutdown();
    }
    const ReadLock lock(file_->read_monitor);
    file_->read_monitor.Shutdown();
  }

  void AttachRead(uint64_t size, std::vector<ChunkPlace> known) override {
    const FileLock lock(file_->monitor);
    Reset(ReadAheadFate::kKeptIfRead);
    file_->lease.AttachRead();
    Install(size, std::move(known));
  }
  void AttachWrite(Epoch lease, uint64_t size, std::vector<ChunkPlace> known) override {
    const FileLock lock(file_->monitor);
    Reset();
    file_->lease.AttachWrite(lease);
    Install(size, std::move(known));
  }
  void ExpediteReads(bool expedite) override { file_->reader.Expedite(expedite); }
  void Detach() override {
    const FileLock lock(file_->monitor);
    if (!file_->pipeline.Clean()) file_->pipeline.failures().NoteDataLost();
    Reset(ReadAheadFate::kKeptIfRead);
  }
  void SetChunkBytes(uint64_t bytes) override {
    const FileLock lock(file_->monitor);
    file_->shape.SetChunkBytes(bytes);
    file_->pages.OnAllChanged();
  }
  uint64_t Size() const override {
    const FileLock lock(file_->monitor);
    return file_->shape.size();
  }
  TimeSpec Mtime() const override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.commits().mtime();
  }
  uint64_t DirtyBytes() const override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.DirtyBytes();
  }
  bool Clean() const override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.Clean();
  }
  WriteError LastWriteError() const override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.failures().last();
  }
  void OnLossTold() override {
    const FileLock lock(file_->monitor);
    file_->pipeline.losses().OnLossTold();
  }
  int64_t AllocatedChange() const override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.chunks().AllocatedChange();
  }
  Result<std::optional<uint64_t>> Seek(uint64_t offset, bool data) override {
    const FileLock lock(file_->monitor);
    return file_->extents.Seek(offset, data);
  }
  Result<size_t> Read(uint64_t offset, std::span<std::byte> buffer) override {
    const FileLock lock(file_->monitor);
    return file_->reader.Read(offset, buffer);
  }
  Result<size_t> ReadAndKeep(uint64_t offset, std::span<std::byte> buffer) override {
    const FileLock lock(file_->monitor);
    return file_->pages.Read(file_->reader, offset, buffer);
  }
  Result<size_t> ReadByQuorum(uint64_t offset, std::span<std::byte> buffer, QuorumRead& read) override {
    const FileLock lock(file_->monitor);
    return file_->quorum_reader.Read(offset, buffer, read);
  }
  Result<std::map<uint64_t, ReadSource>> Sources() override {
    const FileLock lock(file_->monitor);
    return ListChunkSources(file_->shape, file_->lease, file_->layout, file_->pipeline.flusher(), file_->pipeline.view());
  }
  Status Digests(uint64_t offset, std::span<wire::Digest> digests) override {
    const FileLock lock(file_->monitor);
    return file_->digester.Digests(offset, digests);
  }
  Status Write(uint64_t offset, std::span<const std::byte> data, TimeSpec now) override {
    return file_->pipeline.writer().Write(offset, data, now);
  }
  Status WriteWhole(uint64_t offset, std::span<const std::byte> data, TimeSpec now, const std::shared_ptr<AppendCall>& call) override {
    return file_->pipeline.writer().WriteWhole(offset, data, now, call);
  }
  Status Zero(uint64_t offset, uint64_t length, TimeSpec now) override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.writer().Zero(offset, length, now);
  }
  Result<std::vector<CopyPart>> PlanCopy(uint64_t offset, uint64_t length, uint64_t max_bytes) override {
    const FileLock lock(file_->monitor);
    return file_->planner.Plan(offset, length, max_bytes);
  }
  Result<uint64_t> CopyParts(uint64_t offset, std::span<const CopyPart> parts, TimeSpec now,
                             CopyMode mode) override {
    const FileLock lock(file_->monitor);
    PartsCopy copy({offset, parts, now, mode}, file_->options, file_->monitor, file_->shape, file_->lease,
                   file_->pipeline.chunks(), file_->pipeline.failures(), file_->pipeline.announcer(),
                   file_->pipeline.flusher(), file_->pipeline.writer(), file_->stager);
    return copy.Run();
  }
  Result<uint64_t> TruncationSeq(uint64_t size) override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.writer().TruncationSeq(size);
  }
  void CancelTruncation() override {
    const FileLock lock(file_->monitor);
    file_->pipeline.writer().CancelTruncation();
  }
  Status Truncate(uint64_t size, TimeSpec now) override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.writer().Truncate(size, now);
  }
  Status Flush() override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.flusher().Flush();
  }
  void FlushThen(std::function<void(bool)> done) override {
    file_->pipeline.flusher().FlushThen({}, std::move(done));
  }
  Status FlushRange(uint64_t offset, uint64_t length) override {
    const FileLock lock(file_->monitor);
    if (length == 0) return file_->pipeline.flusher().FlushBetweenCalls();
    return file_->pipeline.flusher().Flush({offset, length});
  }
  void FlushRangeThen(uint64_t offset, uint64_t length, std::function<void(bool)> done) override {
    file_->pipeline.flusher().FlushThen({offset, length}, std::move(done));
  }
  void Expedite() override {
    const FileLock lock(file_->monitor);
    file_->pipeline.Expedite();
  }
  Status FlushDurable() override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.syncer().FlushDurable([this] { return file_->reader.recall_waits(); });
  }
  void StartSync() override {
    const FileLock lock(file_->monitor);
    file_->pipeline.syncer().StartSync();
  }
  PendingCommit TakeCommit() override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.commits().Take();
  }
  void RestoreCommit(PendingCommit commit) override {
    const FileLock lock(file_->monitor);
    file_->pipeline.commits().Restore(std::move(commit));
  }
  bool CommitIsRecoverable(bool times_too) const override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.commits().IsRecoverable(times_too);
  }
  Result<PendingCommit> FlushAndSeal(const std::function<void(uint64_t dirty)>& progress) override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.closer().FlushAndSeal(progress);
  }
  IdleSeals SealIdle(int64_t idle_ms) override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.sealer().SealIdle(idle_ms);
  }
  void Discard() override {
    const FileLock lock(file_->monitor);
    file_->pipeline.Discard();
  }
  void OnReconfigured(ChunkPlace place) override {
    const FileLock lock(file_->monitor);
    file_->pipeline.membership().OnReconfigured(std::move(place));
  }
  std::vector<ChunkPlace> SealedLayout() const override {
    const FileLock lock(file_->monitor);
    return file_->pipeline.chunks().SealedLayout();
  }

 private:
  enum class ReadAheadFate : bool { kDropped, kKeptIfRead };

  void Reset(ReadAheadFate fate = ReadAheadFate::kDropped) CAIRN_REQUIRES(FileRole::kLock) {
    const bool keeps = fate == ReadAheadFate::kKeptIfRead && !file_->lease.epoch();
    file_->pipeline.Reset();
    file_->pages.Clear();
    keeps ? file_->prefetcher.OnLeaseEnded() : file_->prefetcher.OnAllChanged();
    file_->lease.Detach();
    file_->monitor.NotifyAll();
  }
  void Install(uint64_t size, std::vector<ChunkPlace> known) CAIRN_REQUIRES(FileRole::kLock) {
    file_->pipeline.OnAttached(size);
    for (ChunkPlace& place : known) file_->layout.Install(std::move(place));
  }

  const std::shared_ptr<FileDataParts> file_;
};

}  // namespace

std::unique_ptr<FileData> MakeFileData(const FileDataContext& context, InodeId inode, uint64_t chunk_bytes) {
  return std::make_unique<FileDataHandle>(context, inode, chunk_bytes);
}

}  // namespace cairn::client
