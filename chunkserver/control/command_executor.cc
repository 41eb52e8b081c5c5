#include "chunkserver/control/command_executor.h"

#include <algorithm>
#include <future>
#include <map>
#include <mutex>
#include <set>
#include <utility>
#include <vector>

#include "chunkserver/control/proto_values.h"
#include "chunkserver/control/sharing.h"
#include "chunkserver/service/request_handler.h"
#include "common/features.h"
#include "common/log.h"
#include "common/replication/lineage_proto.h"
#include "common/net/address.h"
#include "common/replication/range_digest.h"

namespace cairn::chunkserver {
namespace {

constexpr int kMaxSources = 64;
constexpr uint32_t kMaxListed = 2000;  // in one answer
constexpr uint32_t kMaxDigestedBytes = 1u << 20;  // other commands wait meanwhile

Status AddSources(const google::protobuf::RepeatedPtrField<proto::ServerAddress>& sources, SyncTask* task) {
  if (sources.size() > kMaxSources) return {StatusCode::kInvalidArgument, "a sync names " + std::to_string(sources.size()) + " sources"};
  task->block_digests = true;
  for (const proto::ServerAddress& source : sources) {
    CAIRN_RETURN_IF_ERROR(net::ParseHostPort(source.address()).status());
    task->sources.push_back({ServerId{source.server()}, source.address()});
    task->block_digests &= Features::SharedWith(source.features()).Has(Feature::kLeanCopies);
  }
  return Status::Ok();
}

Result<SyncTask> CheckSync(ChunkId chunk, const proto::SyncCommand& command) {
  SyncTask task;
  task.chunk = chunk;
  task.epoch = Epoch{command.epoch()};
  task.base = FromProto(command.base());
  task.length = command.length();
  task.same_bytes = FromProto(command.same_bytes());
  task.rate_bytes_per_second = command.rate_bytes_per_s();
  if (command.urgency() == proto::COPY_BACKGROUND) task.urgency = CopyUrgency::kBackground;
  if (command.urgency() == proto::COPY_ENDANGERED) task.urgency = CopyUrgency::kLastCopy;
  if (task.length > kMaxChunkBytes) {
    return Status(StatusCode::kInvalidArgument,
                  "a sync to a length of " + std::to_string(task.length) + " bytes");
  }
  task.lineage = LineageOf(command.lineage());
  CAIRN_RETURN_IF_ERROR(AddSources(command.sources(), &task));
  return task;
}

Result<SyncTask> CheckFork(ChunkId chunk, const proto::ForkCommand& command) {
  if (command.source() == chunk.value() || command.length() > kMaxChunkBytes)
    return Status(StatusCode::kInvalidArgument, "a fork names its own source, or an impossible length");
  SyncTask task;
  task.chunk = chunk;
  task.epoch = Epoch{command.epoch()};
  task.base = {task.epoch, command.stamp().seq()};
  task.length = command.length();
  task.fork_of = LocalSource{ChunkId{command.source()}, FromProto(command.stamp())};
  task.lineage = LineageOf(command.lineage());
  CAIRN_RETURN_IF_ERROR(AddSources(command.holders(), &task));
  return task;
}

Status ReadAside(const DiskSet& disks, uint64_t offset, replication::ReplicaInfo* info, proto::ChunkResult* result) {
  constexpr uint32_t kAsidePieceBytes = 256u << 10;
  if (offset % kAsidePieceBytes != 0) return {StatusCode::kInvalidArgument, "a piece begins at a multiple of 256 KiB"};
  CAIRN_ASSIGN_OR_RETURN(const ReadData read, disks.ReadAside({info->chunk, Stamp{}, /*exact=*/false, offset, kAsidePieceBytes}));
  info->accepted = read.stamp;
  info->length = read.chunk_length;
  if (!read.data.empty()) result->set_data(read.data.bytes.data(), read.data.size());
  return Status::Ok();
}

void AddAllocation(const DiskSet& disks, ChunkId chunk, proto::ChunkResult* result) {
  if (const auto allocated = disks.AllocatedBytes(chunk); allocated.ok()) result->set_allocated_bytes(*allocated);
}

Status AddDigests(DiskSet& disks, ChunkId chunk, const proto::DigestCommand& command, proto::ChunkResult* result) {
  if (command.length() > kMaxDigestedBytes)
    return {StatusCode::kInvalidArgument, "digests of " + std::to_string(command.length()) + " bytes in one command"};
  const wire::DigestsRequest request{chunk, FromProto(command.stamp()), command.offset(), command.length()};
  uint64_t chunk_length = 0;
  CAIRN_ASSIGN_OR_RETURN(const std::vector<wire::Digest> digests, disks.Digests(request, &chunk_length));
  for (const wire::Digest& digest : digests) result->add_digests(digest.data(), digest == wire::Digest{} ? 0 : digest.size());
  // Otherwise the answer to a later query would call the replica intact, and cancel its repair.
  if (const auto bad = std::ranges::find(digests, wire::Digest{}); bad != digests.end())
    (void)disks.MarkCorrupt(chunk, command.offset() + static_cast<uint64_t>(bad - digests.begin()) * wire::kDigestRangeBytes);
  return Status::Ok();
}

bool CopiesData(const proto::ChunkCommand& command) { return command.has_sync() || command.has_fork() || command.has_cold(); }

proto::ChunkResult Inspection(proto::ProcessReport report, const proto::InspectCommand& command) {
  if (command.with_log()) report.set_log(RecentLog());
  proto::ChunkResult result;
  result.set_data(report.SerializeAsString());
  return result;
}

Status SyncAllDisks(DiskSet& disks, Epoch since) {
  const auto synced = std::make_shared<std::promise<Status>>();
  std::future<Status> outcome = synced->get_future();
  disks.FlushAll([synced](std::span<const Status> results) {
    const auto failed = std::ranges::find_if_not(results, &Status::ok);
    synced->set_value(failed == results.end() ? Status::Ok() : *failed);
  });
  CAIRN_RETURN_IF_ERROR(outcome.get());
  Status status;
  for (const StorePtr& store : disks.stores()) {
    // A failed disk stays amnesic, which would end every snapshot. So the master counts on the other servers, as if this one were down.
    if (store->failed()) {
      status = {StatusCode::kIoError, "a disk has failed"};
    } else if (store->amnesic() || (since && store->epoch_floor() > since)) {
      return {StatusCode::kFailedPrecondition, "a disk may have lost unsynced writes"};
    }
  }
  return status;
}

// The places of a command's syncs, in the groups that run together: small ones of one urgency, every other one alone.
std::vector<std::vector<int>> GroupSyncs(const proto::Command& command) {
  struct Open {
    size_t group = 0;
    size_t syncs = 0;
    uint64_t bytes = 0;
  };
  std::vector<std::vector<int>> groups;
  std::map<std::pair<bool, int>, Open> by_urgency;
  for (int i = 0; i < command.chunks_size(); ++i) {
    const proto::ChunkCommand& one = command.chunks(i);
    if (!CopiesData(one)) continue;
    const uint64_t length = one.has_fork() ? one.fork().length() : one.sync().length();
    if (length > Copier::kSmallBytes || one.has_cold()) {
      groups.push_back({i});
      continue;
    }
    Open& open = by_urgency[{one.has_fork(), one.sync().urgency()}];
    if (open.syncs == 0 || open.syncs == Copier::kMaxGroupSyncs || open.bytes + length > Copier::kMaxGroupBytes) {
      open = {.group = groups.size()};
      groups.emplace_back();
    }
    groups[open.group].push_back(i);
    ++open.syncs;
    open.bytes += length;
  }
  return groups;
}

}  // namespace

struct CommandExecutor::Batch {
  proto::Command command;
  Done done;
  std::mutex mu;
  proto::CommandResult result;  // guarded by mu
  size_t left = 0;              // guarded by mu; parts of the work that are not finished
};

CommandExecutor::CommandExecutor(DiskSet* disks, Copier* copier, CommandExecutorOptions options)
    : disks_(disks),
      copier_(copier),
      options_(options),
      flushes_("flushes", options.flush_threads, options.max_queued_chunks),
      quick_("commands", options.quick_threads, options.max_queued_chunks),
      syncs_("sync", options.syncs, options.max_queued_chunks),
      awaited_syncs_("awaited-sync", options.syncs, options.max_queued_chunks),
      small_forks_("fork", WorkerPool::OnDemand{options.syncs}),
      large_forks_("fork", WorkerPool::OnDemand{options.syncs}) {}

CommandExecutor::~CommandExecutor() { Stop(); }

void CommandExecutor::Stop() {
  copier_->Stop();
  quick_.Stop();
  flushes_.Stop();
  syncs_.Stop();
  awaited_syncs_.Stop();
  small_forks_.Stop();
  large_forks_.Stop();
}

void CommandExecutor::AddThreadsForDisk() {
  quick_.AddThreads(1);
  for (WorkerPool* pool : {&syncs_, &awaited_syncs_}) pool->AddThreads(options_.syncs_per_added_disk);
}

void CommandExecutor::ReplaceBusyThreads() {
  for (WorkerPool* pool : {&quick_, &flushes_, &syncs_, &awaited_syncs_, &small_forks_, &large_forks_}) pool->ReplaceBusyThreads();
}

bool CommandExecutor::ExecuteNow(const proto::Command& command, proto::CommandResult* result) const {
  if (disks_->count() > 1) return false;  // one that hangs must not block the caller
  for (const proto::ChunkCommand& chunk : command.chunks()) {
    if (!chunk.has_prepare_delete() && !chunk.has_abort_delete()) return false;
  }
  result->set_number(command.number());
  for (const proto::ChunkCommand& chunk : command.chunks()) {
    bool wants_flush = false;
    *result->add_results() = ExecuteQuick(chunk, &wants_flush);
  }
  return true;
}

void CommandExecutor::Execute(proto::Command command, Done done) {
  auto batch = std::make_shared<Batch>();
  const auto chunks = static_cast<size_t>(command.chunks_size());
  batch->command = std::move(command);
  batch->done = std::move(done);
  batch->result.set_number(batch->command.number());
  const auto refuse = [](proto::ChunkResult* result) {
    ToProto(Status(StatusCode::kResourceExhausted, "too many commands are queued at this chunkserver"),
            result->mutable_status());
  };
  for (size_t i = 0; i < chunks; ++i) batch->result.add_results();
  if (queued_chunks_.fetch_add(chunks) + chunks > options_.max_queued_chunks) {
    for (auto& result : *batch->result.mutable_results()) refuse(&result);
    batch->left = 1;
    return Finish(batch);
  }
  const std::vector<std::vector<int>> syncs = GroupSyncs(batch->command);
  const bool any_quick = std::any_of(batch->command.chunks().begin(), batch->command.chunks().end(),
                                     [](const proto::ChunkCommand& one) { return !CopiesData(one); });
  batch->left = syncs.size() + (any_quick ? 1 : 0);
  if (batch->left == 0) {
    batch->left = 1;
    return Finish(batch);
  }
  for (const std::vector<int>& group : syncs) {
    const auto sync = [this, batch, group] { RunSyncs(batch, group); };
    const proto::ChunkCommand& first = batch->command.chunks(group.front());
    const bool awaited = first.sync().urgency() == proto::COPY_NOW && first.cold().urgency() == proto::COPY_NOW;
    // The rebalancer says that of its long copies, too: these leave the second pool free as long as the first one has room.
    WorkerPool& forks = first.fork().length() > Copier::kSmallBytes ? large_forks_ : small_forks_;
    const bool taken = first.has_fork() ? forks.TrySubmit(sync)
                       : awaited        ? syncs_.TryStart(sync) || awaited_syncs_.TrySubmit(sync)
                                        : syncs_.TrySubmit(sync);
    if (!taken) {
      {
        std::lock_guard lock(batch->mu);
        for (int index : group) refuse(batch->result.mutable_results(index));
      }
      Finish(batch);
    }
  }
  if (any_quick && !quick_.TrySubmit([this, batch] { RunQuick(batch); })) {
    {
      std::lock_guard lock(batch->mu);
      for (int i = 0; i < batch->command.chunks_size(); ++i) {
        if (!CopiesData(batch->command.chunks(i))) refuse(batch->result.mutable_results(i));
      }
    }
    Finish(batch);
  }
}

proto::ChunkResult CommandExecutor::List(const proto::ChunkCommand& command) const {
  proto::ChunkResult result;
  const proto::ListCommand& range = command.list();
  auto list = disks_->List(ChunkId{command.chunk()}, std::min(range.max_replicas(), kMaxListed),
                           ChunkId{range.through() == 0 ? UINT64_MAX : range.through()});
  ToProto(list.status(), result.mutable_status());
  if (!list.ok()) return result;
  const std::vector<uint64_t> excluded(range.excluded().begin(), range.excluded().end());
  result.set_digest_matches(replication::OmitIfDigestMatches(range.digest(), excluded, &*list));
  for (const replication::ReplicaInfo& info : *list) ToProto(info, result.add_listed());
  return result;
}

proto::ChunkResult CommandExecutor::ListQuarantine(const proto::ChunkCommand& command) const {
  proto::ChunkResult result;
  const auto list = disks_->ListQuarantine(ChunkId{command.chunk()}, std::min(command.list_quarantine().max_replicas(), kMaxListed));
  ToProto(list.status(), result.mutable_status());
  if (!list.ok()) return result;
  for (const QuarantinedReplica& replica : *list) {
    ToProto(replica.info, result.add_listed());
    result.add_quarantine_until(replica.until_unix_s);
  }
  return result;
}

proto::ChunkResult CommandExecutor::ExecuteQuick(const proto::ChunkCommand& command,
                                                 bool* wants_flush) const {
  if (command.has_list()) return List(command);
  if (command.has_inspect()) return Inspection(options_.flags(), command.inspect());
  if (command.has_list_quarantine()) return ListQuarantine(command);
  const ChunkId chunk{command.chunk()};
  replication::ReplicaInfo info;
  info.chunk = chunk;
  Status status;
  bool gone = false;
  proto::ChunkResult result;
  if (!chunk) {
    status = Status(StatusCode::kInvalidArgument, "a command names no chunk");
  } else if (status = disks_->CheckResponsive(chunk); status.ok()) {
    switch (command.kind_case()) {
      case proto::ChunkCommand::kQuery:
        status = disks_->Query(chunk, &info);
        break;
      case proto::ChunkCommand::kFence:
        if (command.fence().unquarantine()) status = disks_->Unquarantine(chunk);
        if (status.ok() || status.code() == StatusCode::kUnknownChunk) status = disks_->Fence(chunk, Epoch{command.fence().epoch()}, &info);
        break;
      case proto::ChunkCommand::kBegin:
        status =
            disks_->Begin(chunk, Epoch{command.begin().epoch()}, FromProto(command.begin().base()), &info);
        if (status.ok() && command.begin().as_it_is()) status = disks_->TakeAsItIs(chunk);
        if (status.ok()) AddAllocation(*disks_, chunk, &result);
        *wants_flush = status.ok() && command.begin().durable();
        break;
      case proto::ChunkCommand::kSeal:
        status = disks_->Seal(chunk, FromProto(command.seal().stamp()), &info);
        break;
      case proto::ChunkCommand::kPrepareDelete:
        if (options_.on_delete) options_.on_delete();
        status = disks_->PrepareDelete(chunk, Epoch{command.prepare_delete().epoch()}, &info);
        break;
      case proto::ChunkCommand::kAbortDelete:
        status = disks_->AbortDelete(chunk, Epoch{command.abort_delete().epoch()}, &info);
        break;
      case proto::ChunkCommand::kErase:
        status = disks_->Erase(chunk, Epoch{command.erase().epoch()}, command.erase().quarantine());
        // Already gone: the command was carried out before.
        if (status.code() == StatusCode::kUnknownChunk) status = Status::Ok();
        gone = status.ok();
        break;
      case proto::ChunkCommand::kUnquarantine:
        status = disks_->Unquarantine(chunk);
        *wants_flush = status.ok();
        break;
      case proto::ChunkCommand::kDigest:
        status = AddDigests(*disks_, chunk, command.digest(), &result);
        break;
      case proto::ChunkCommand::kSharing:
        status = MeasureSharing(*disks_, command.sharing(), result.mutable_sharing());
        break;
      case proto::ChunkCommand::kReadAside:
        status = ReadAside(*disks_, command.read_aside().offset(), &info, &result);
        break;
      case proto::ChunkCommand::kOutvote:
        status = disks_->MarkOutvoted(chunk);
        *wants_flush = status.ok();
        break;
      case proto::ChunkCommand::kListQuarantine:
      case proto::ChunkCommand::kList:
      case proto::ChunkCommand::kSync:
      case proto::ChunkCommand::kFork:
      case proto::ChunkCommand::kCold:
      case proto::ChunkCommand::kInspect:
      case proto::ChunkCommand::kSyncAll:
      case proto::ChunkCommand::kMetadataCopy:
      case proto::ChunkCommand::KIND_NOT_SET:
        status = Status(StatusCode::kNotSupported,
                        "this chunkserver does not know the command; it may be too old");
        break;
    }
  }
  ToProto(status, result.mutable_status());
  if (!status.ok() && !disks_->CheckResponsive(chunk).ok()) {
    result.set_refused_here(true);
    return result;  // without a state: looking it up might block
  }
  if (!gone && !status.ok() && chunk) (void)disks_->Query(chunk, &info);
  if (const auto kept = command.has_query() || command.has_fence() ? disks_->ReadOnlyReplica(chunk) : std::nullopt) {
    ToProto(Status(StatusCode::kIoError, "its disk is read-only"), result.mutable_status());
    info = *kept;
  }
  info.chunk = chunk;
  ToProto(info, result.mutable_info());
  return result;
}

void CommandExecutor::RunApart(const std::shared_ptr<Batch>& batch, int index) {
  {
    std::lock_guard lock(batch->mu);
    ++batch->left;
  }
  const auto flush = [this, batch, index] {
    const proto::ChunkCommand& command = batch->command.chunks(index);
    proto::ChunkResult result;
    if (command.has_sync_all()) {
      ToProto(SyncAllDisks(*disks_, Epoch{command.sync_all().since_epoch()}), result.mutable_status());
    } else {
      result = options_.run_copy(command.metadata_copy());
    }
    {
      std::lock_guard lock(batch->mu);
      *batch->result.mutable_results(index) = std::move(result);
    }
    Finish(batch);
  };
  if (!flushes_.TrySubmit(flush)) flush();
}

void CommandExecutor::RunQuick(const std::shared_ptr<Batch>& batch) {
  std::vector<ChunkId> to_flush;
  std::vector<int> flushed;
  for (int i = 0; i < batch->command.chunks_size(); ++i) {
    const proto::ChunkCommand& command = batch->command.chunks(i);
    const bool apart = command.has_sync_all() || (command.has_metadata_copy() && options_.run_copy);
    if (apart) RunApart(batch, i);
    if (apart || CopiesData(command)) continue;
    bool wants_flush = false;
    proto::ChunkResult result = ExecuteQuick(command, &wants_flush);
    if (wants_flush) {
      to_flush.push_back(ChunkId{command.chunk()});
      flushed.push_back(i);
    }
    std::lock_guard lock(batch->mu);
    *batch->result.mutable_results(i) = std::move(result);
  }
  if (to_flush.empty()) return Finish(batch);
  const auto flush = [this, batch, to_flush, flushed] {
    const std::vector<Status> on_disk = disks_->FlushAndWait(to_flush);
    for (size_t i = 0; i < flushed.size(); ++i) {
      replication::ReplicaInfo info;
      const Status known = disks_->Query(to_flush[i], &info);
      std::lock_guard lock(batch->mu);
      proto::ChunkResult* result = batch->result.mutable_results(flushed[i]);
      if (!on_disk[i].ok()) ToProto(on_disk[i], result->mutable_status());
      if (known.ok()) ToProto(info, result->mutable_info());
    }
    Finish(batch);
  };
  if (!flushes_.TrySubmit(flush)) flush();
}

void CommandExecutor::RunSyncs(const std::shared_ptr<Batch>& batch, const std::vector<int>& group) {
  const auto answer = [&batch](int index, SyncOutcome outcome) {
    outcome.info.chunk = ChunkId{batch->command.chunks(index).chunk()};
    std::lock_guard lock(batch->mu);
    proto::ChunkResult* result = batch->result.mutable_results(index);
    ToProto(outcome.status, result->mutable_status());
    ToProto(outcome.info, result->mutable_info());
    result->set_bytes_transferred(outcome.bytes_transferred);
    result->set_bytes_differing(outcome.bytes_differing);
    result->set_refused_here(outcome.refused_here);
  };
  std::vector<SyncTask> tasks;
  std::vector<int> places;
  for (int index : group) {
    const proto::ChunkCommand& command = batch->command.chunks(index);
    if (command.has_cold() && options_.run_cold) {
      proto::ChunkResult result = options_.run_cold(command);
      std::lock_guard lock(batch->mu);
      *batch->result.mutable_results(index) = std::move(result);
      continue;
    }
    const ChunkId chunk{command.chunk()};
    Result<SyncTask> task = command.has_fork() ? CheckFork(chunk, command.fork()) : CheckSync(chunk, command.sync());
    if (!task.ok()) {
      answer(index, {.status = task.status()});
    } else if (const Status hang = disks_->CheckResponsive(task->chunk); !hang.ok()) {
      answer(index, {.status = hang, .refused_here = true});
    } else {
      tasks.push_back(*std::move(task));
      places.push_back(index);
    }
  }
  std::vector<SyncOutcome> outcomes = copier_->SyncGroup(tasks);
  for (size_t i = 0; i < places.size(); ++i) answer(places[i], std::move(outcomes[i]));
  Finish(batch);
}

void CommandExecutor::Finish(const std::shared_ptr<Batch>& batch) {
  {
    std::lock_guard lock(batch->mu);
    if (--batch->left > 0) return;
  }
  queued_chunks_.fetch_sub(static_cast<size_t>(batch->command.chunks_size()));
  batch->done(std::move(batch->result));
}

}  // namespace cairn::chunkserver
