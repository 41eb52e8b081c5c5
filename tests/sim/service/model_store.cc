#include "tests/sim/service/model_store.h"

#include <openssl/sha.h>

#include <algorithm>
#include <cstring>

#include "tests/sim/service/replica_watch.h"

namespace cairn::sim::service {
namespace {

using replication::Action;
using replication::MutationKind;

constexpr StoredBlock kZeroBlock;

Status NotHere() { return {StatusCode::kUnknownChunk, "the chunk is not on this disk"}; }
Status BadBlock() { return {StatusCode::kCorrupt, "a block does not match its checksum"}; }
Status NoSync() { return {StatusCode::kFailedPrecondition, "no sync of the chunk is running here"}; }
bool IsDamaged(const std::shared_ptr<const StoredBlock>& block) { return block && block->damaged; }

// Without `data`, writes zeros and makes holes of whole blocks.
Status Overwrite(ChunkId chunk, StoredBlocks& blocks, uint64_t begin, uint64_t end, const std::byte* data) {
  end = std::min<uint64_t>(end, blocks.size() * kBlockBytes);
  for (uint64_t at = begin, bytes = 0; at < end; at += bytes) {
    bytes = std::min(end - at, kBlockBytes - at % kBlockBytes);
    auto& slot = blocks[at / kBlockBytes];
    if (bytes == kBlockBytes) slot = nullptr;
    if (IsDamaged(slot)) return BadBlock();
    if (data == nullptr && !slot) continue;
    const auto block = std::make_shared<StoredBlock>(slot ? *slot : kZeroBlock);
    std::memcpy(&block->bytes[at % kBlockBytes],
                data == nullptr ? kZeroBlock.bytes.data() : data + (at - begin), bytes);
    block->checksum = BlockChecksum(chunk, at / kBlockBytes, block->bytes);
    block->zeros = std::memcmp(block->bytes.data(), kZeroBlock.bytes.data(), kBlockBytes) == 0;
    slot = block;
  }
  return Status::Ok();
}

}  // namespace

bool StoredReplica::HasDamage() const { return marked_corrupt || std::ranges::any_of(blocks, IsDamaged); }

const StoredReplica* ModelStore::Find(ChunkId chunk) const {
  const auto found = live_.find(chunk);
  return found == live_.end() || found->second->quarantined ? nullptr : found->second.get();
}

StoredReplica ModelStore::Present(ChunkId chunk) const {
  StoredReplica replica = live_.contains(chunk) ? *live_.at(chunk) : StoredReplica();
  const replication::ReplicaState state = replica.state;
  if (replica.quarantined) replica = {{.tombstone = state.tombstone, .sync_base = state.sync_base}};
  replica.state.promised = std::max(state.promised, floor_);
  return replica;
}

ModelStore::Info ModelStore::InfoOf(ChunkId chunk) const {
  const StoredReplica replica = Present(chunk);
  const replication::ReplicaState& state = replica.state;
  const bool below_floor = state.accepted.epoch < floor_;
  return {.chunk = chunk,
          .promised = state.promised,
          .accepted = state.accepted,
          .durable = durable_.contains(chunk) ? std::min(durable_.at(chunk)->state.accepted, state.accepted)
                                              : Stamp(),
          .length = state.length,
          .sealed = state.sealed,
          .tombstone = state.tombstone,
          .amnesic = amnesic_ || below_floor,
          .floor = below_floor && !amnesic_ ? std::optional(floor_) : std::nullopt,
          .corrupt = replica.marked_corrupt,
          .lineage = replica.lineage};
}

std::vector<ModelStore::Info> ModelStore::Report() const {
  std::vector<Info> all;
  for (const auto& [chunk, replica] : live_) {
    if (!replica->quarantined) all.push_back(InfoOf(chunk));
  }
  return all;
}

void ModelStore::Commit(ChunkId chunk, std::optional<StoredReplica> replica) {
  const Version next = replica ? std::make_shared<StoredReplica>(*std::move(replica)) : nullptr;
  watch_.OnChanged(identity_.server, chunk, Find(chunk), next.get());
  live_[chunk] = next;
  if (!next) live_.erase(chunk);
  unflushed_.emplace_back(chunk, next);
}

void ModelStore::Persist(uint64_t changes) {
  for (; flushed_changes_ < changes; ++flushed_changes_, unflushed_.pop_front()) {
    const auto& [chunk, version] = unflushed_.front();
    durable_[chunk] = version;
    if (!version) durable_.erase(chunk);
  }
}

Status ModelStore::Flush() {
  const uint64_t changes = flushed_changes_ + unflushed_.size();
  kernel_.threads().Sleep(world_.Between(1, 8));
  WaitIfSlow();
  CAIRN_RETURN_IF_ERROR(failure());
  Persist(changes);
  return Status::Ok();
}

void ModelStore::Reopen() {
  shadows_.clear();
  for (auto& [chunk, version] : live_) {
    const auto replica = std::make_shared<StoredReplica>(*version);
    replica->state.sync_base.reset();
    version = replica;
  }
}

void ModelStore::LosePower() {
  DropUnsynced();
  amnesic_ = lost_writes_ = true;
}

void ModelStore::DropUnsynced() {
  const uint64_t kept = world_.Chance(500) ? 0 : world_.Random(unflushed_.size() + 1);
  if (kept > 0 && kept < unflushed_.size()) world_.Mark("power loss left a part of what was not synced");
  Persist(flushed_changes_ + kept);
  unflushed_.clear();
  live_ = durable_;
}

bool ModelStore::DamageOneBlock(ChunkId chunk) {
  StoredReplica replica = Present(chunk);
  if (replica.blocks.empty()) return false;
  auto& block = replica.blocks[world_.Random(replica.blocks.size())];
  if (!block) return false;
  world_.CountFault("block damaged");
  world_.Trace("a block of chunk " + ToString(chunk) + " goes bad");
  block = std::make_shared<StoredBlock>(StoredBlock{block->checksum, block->zeros, true, block->bytes});
  Commit(chunk, replica);
  return true;
}

void ModelStore::WaitIfSlow() const {
  if (world_.now() < slow_.until_ms) kernel_.threads().Sleep(slow_.by_ms);
}

Status ModelStore::CheckRoom() const {
  if (world_.now() >= full_until_ms_) return Status::Ok();
  world_.Mark("a full disk refused data");
  return {StatusCode::kNoSpace, "the disk is full"};
}

Status ModelStore::SetIdentity(Uuid cluster, Uuid server_uuid, ServerId server) {
  identity_ = {identity_.disk, cluster, server_uuid, server};
  return Status::Ok();
}

Status ModelStore::SetAmnesic() {
  amnesic_ = true;
  return Status::Ok();
}

Status ModelStore::SetEpochFloor(Epoch floor) {
  floor_ = std::max(floor_, floor);
  amnesic_ = lost_writes_ = false;
  return Status::Ok();
}

// A full disk does not say so: writers and repair meet it unprepared.
chunkserver::StoreUsage ModelStore::Usage() const {
  uint64_t used_bytes = 0;
  for (const auto& [chunk, replica] : live_) used_bytes += replica->state.length;
  return {.total_bytes = 1ULL << 40,
          .free_bytes = (1ULL << 39) - used_bytes,
          .used_bytes = used_bytes,
          .reserve_bytes = 1ULL << 30,
          .chunks = live_.size()};
}

Status ModelStore::Settle(ChunkId chunk, const replication::Verdict& verdict, Info* info,
                          const std::function<Status(StoredReplica&)>& edit) {
  if (info != nullptr && Find(chunk) != nullptr) *info = InfoOf(chunk);
  CAIRN_RETURN_IF_ERROR(failure());
  if (amnesic_) return {StatusCode::kUnavailable, "the disk waits for its epoch floor"};
  if (verdict.action == Action::kRefuse) return verdict.status;
  if (verdict.action == Action::kDuplicate && Find(chunk) != nullptr) return Status::Ok();
  StoredReplica replica = Present(chunk);
  replica.state = verdict.next;
  replica.blocks.resize(BlocksTouched(0, verdict.next.length));
  if (edit) CAIRN_RETURN_IF_ERROR(edit(replica));
  if (InQuarantine(chunk) && verdict.next.accepted == Stamp()) {
    replica = *live_.at(chunk);
    replica.state.promised = verdict.next.promised;
    replica.state.tombstone = verdict.next.tombstone;
    replica.state.sync_base = verdict.next.sync_base;
  }
  Commit(chunk, std::move(replica));
  if (info != nullptr) *info = InfoOf(chunk);
  return Status::Ok();
}

Status ModelStore::Mutate(const wire::MutateRequest& request, Bytes data, Info* info) {
  const replication::Mutation& mutation = request.mutation;
  const ChunkId chunk = mutation.chunk;
  const bool writes = mutation.kind == MutationKind::kWrite;
  if (writes && (data.size() != mutation.length ||
                 FirstBadBlock(chunk, mutation.offset, data, request.checksums) >= 0)) {
    world_.Fail("a write to chunk " + ToString(chunk) + " came with another write's payload");
    return BadBlock();
  }
  WaitIfSlow();
  const auto edit = [&](StoredReplica& replica) {
    if (writes) CAIRN_RETURN_IF_ERROR(CheckRoom());
    const uint64_t end =
        mutation.kind == MutationKind::kTruncate ? UINT64_MAX : mutation.offset + mutation.length;
    CAIRN_RETURN_IF_ERROR(
        Overwrite(chunk, replica.blocks, mutation.offset, end, writes ? data.data() : nullptr));
    watch_.OnMutation(mutation, data);
    return Status::Ok();
  };
  Status status = Settle(chunk, CheckMutation(Present(chunk).state, mutation), info, edit);
  if (status.code() == StatusCode::kCorrupt && MarkCorrupt(chunk, 0).ok() && info != nullptr)
    info->corrupt = true;
  return status;
}

Status ModelStore::Begin(ChunkId chunk, Epoch epoch, Stamp base, Info* info) {
  return Settle(chunk, CheckBegin(Present(chunk).state, epoch, base), info);
}

Status ModelStore::Fence(ChunkId chunk, Epoch epoch, Info* info) {
  return Settle(chunk, CheckFence(Present(chunk).state, epoch), info);
}

Status ModelStore::Seal(ChunkId chunk, Stamp stamp, Info* info) {
  return Find(chunk) == nullptr ? NotHere() : Settle(chunk, CheckSeal(Present(chunk).state, stamp), info);
}

Status ModelStore::PrepareDelete(ChunkId chunk, Epoch epoch, Info* info) {
  return Settle(chunk, CheckPrepareDelete(Present(chunk).state, epoch), info);
}

Status ModelStore::AbortDelete(ChunkId chunk, Epoch epoch, Info* info) {
  return Settle(chunk, CheckAbortDelete(Present(chunk).state, epoch), info);
}

Status ModelStore::Erase(ChunkId chunk, Epoch epoch, bool quarantine) {
  if (Find(chunk) == nullptr) return Status::Ok();
  StoredReplica replica = Present(chunk);
  CAIRN_RETURN_IF_ERROR(CheckErase(replica.state, epoch).status);
  shadows_.erase(chunk);
  replica.quarantined = true;
  replica.state.sync_base.reset();
  Commit(chunk, quarantine ? std::optional(replica) : std::nullopt);
  return Status::Ok();
}

Status ModelStore::Unquarantine(ChunkId chunk) {
  if (!InQuarantine(chunk)) return Find(chunk) == nullptr ? NotHere() : Status::Ok();
  StoredReplica replica = *live_.at(chunk);
  shadows_.erase(chunk);
  replica.quarantined = false;
  replica.state.sync_base.reset();
  Commit(chunk, replica);
  return Status::Ok();
}

Status ModelStore::TakeAsItIs(ChunkId chunk) {
  StoredReplica replica = Present(chunk);
  if (!replica.marked_corrupt) return Status::Ok();
  std::ranges::replace_if(replica.blocks, IsDamaged, nullptr);
  replica.marked_corrupt = false;
  watch_.OnSalvage(chunk, replica.state.accepted);
  Commit(chunk, replica);
  return Status::Ok();
}

Status ModelStore::MarkCorrupt(ChunkId chunk, uint64_t) {
  if (Find(chunk) == nullptr) return NotHere();
  StoredReplica replica = Present(chunk);
  replica.marked_corrupt = true;
  Commit(chunk, replica);
  return Status::Ok();
}

Status ModelStore::Query(ChunkId chunk, Info* info) const {
  if (Find(chunk) == nullptr) return NotHere();
  *info = InfoOf(chunk);
  return Status::Ok();
}

Status ModelStore::ForEach(const std::function<bool(const Info&)>& visit) const {
  for (const Info& info : Report()) {
    if (!visit(info)) break;
  }
  return Status::Ok();
}

Result<const StoredReplica*> ModelStore::Readable(ChunkId chunk, Stamp want, bool exact) const {
  if (Find(chunk) == nullptr) return NotHere();
  CAIRN_RETURN_IF_ERROR(CheckRead(Find(chunk)->state, want, exact));
  return Find(chunk);
}

Result<chunkserver::ReadData> ModelStore::Read(const wire::ReadRequest& request, bool verify) const {
  WaitIfSlow();
  CAIRN_ASSIGN_OR_RETURN(const StoredReplica* replica, Readable(request.chunk, request.want, request.exact));
  const uint64_t length = replica->state.length;
  const uint64_t first = request.offset / kBlockBytes;
  chunkserver::ReadData read{
      .stamp = replica->state.accepted, .chunk_length = length, .offset = first * kBlockBytes, .extents = 1};
  if (request.offset >= length) return read;
  const uint64_t end = BlocksTouched(0, std::min(request.offset + request.length, length));
  std::vector<std::byte> bytes;
  bytes.reserve((end - first) * kBlockBytes);
  for (uint64_t i = first; i < end; ++i) {
    const StoredBlock& block = replica->blocks[i] ? *replica->blocks[i] : kZeroBlock;
    if (block.damaged && verify) return BadBlock();
    const auto copy = bytes.insert(bytes.end(), block.bytes.begin(), block.bytes.end());
    if (block.damaged) *copy = ~*copy;
    read.checksums.push_back(replica->blocks[i] ? block.checksum : BlockChecksum(request.chunk, i, {}));
  }
  bytes.resize(std::min<uint64_t>(bytes.size(), length - read.offset));
  read.data = net::SharedBytes::Own(std::move(bytes));
  return read;
}

chunkserver::StartedRead ModelStore::StartRead(const wire::ReadRequest& request) const {
  const bool cached = world_.now() >= slow_.until_ms && world_.Chance(800);
  return cached ? Read(request, /*verify=*/false) : ChunkStore::StartRead(request);
}

Result<std::vector<wire::Digest>> ModelStore::Digests(const wire::DigestsRequest& request,
                                                      uint64_t* chunk_length) const {
  const StoredReplica* replica = Find(request.chunk);
  if (replica == nullptr) return NotHere();
  if (request.want != Stamp()) CAIRN_RETURN_IF_ERROR(CheckRead(replica->state, request.want, true));
  *chunk_length = replica->state.length;
  std::vector<wire::Digest> digests;
  for (uint64_t at = request.offset; at < std::min(request.offset + request.length, *chunk_length);
       at += wire::kDigestRangeBytes) {
    std::vector<std::byte> range(wire::kDigestRangeBytes);
    bool damaged = false;
    for (uint64_t in = 0; in < range.size() && at + in < *chunk_length; in += kBlockBytes) {
      const auto& block = replica->blocks[(at + in) / kBlockBytes];
      if (block) std::ranges::copy(block->bytes, &range[in]);
      damaged |= IsDamaged(block);
    }
    wire::Digest& digest = digests.emplace_back();
    std::array<uint8_t, SHA256_DIGEST_LENGTH> full{};
    if (!damaged) SHA256(reinterpret_cast<const uint8_t*>(range.data()), range.size(), full.data());
    std::copy_n(full.begin(), digest.size(), digest.begin());
  }
  return digests;
}

Result<wire::ExtentsReply> ModelStore::Extents(const wire::ExtentsRequest& request) const {
  CAIRN_ASSIGN_OR_RETURN(const StoredReplica* replica, Readable(request.chunk, request.want, request.exact));
  wire::ExtentsReply reply;
  reply.chunk_length = reply.complete_to = replica->state.length;
  for (uint64_t at = request.offset / kBlockBytes * kBlockBytes; at < reply.chunk_length; at += kBlockBytes) {
    if (!replica->blocks[at / kBlockBytes]) continue;
    if (reply.ranges.empty() || reply.ranges.back().offset + reply.ranges.back().length != at)
      reply.ranges.push_back({at, 0});
    reply.ranges.back().length += std::min<uint64_t>(kBlockBytes, reply.chunk_length - at);
  }
  return reply;
}

Result<uint64_t> ModelStore::AllocatedBytes(ChunkId chunk) const {
  if (Find(chunk) == nullptr) return NotHere();
  const StoredBlocks& blocks = Find(chunk)->blocks;
  return uint64_t{kBlockBytes} * (blocks.size() - std::count(blocks.begin(), blocks.end(), nullptr));
}

Status ModelStore::SyncStart(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length) {
  if (Present(chunk).state.accepted == Stamp()) CAIRN_RETURN_IF_ERROR(CheckRoom());
  CAIRN_RETURN_IF_ERROR(Settle(chunk, CheckSyncStart(Present(chunk).state, epoch, base), nullptr));
  shadows_[chunk] = {length, StoredBlocks(BlocksTouched(0, length))};
  return Status::Ok();
}

Status ModelStore::SyncPrepare(ChunkId chunk, const chunkserver::SyncPlan& plan) {
  if (!shadows_.contains(chunk)) return NoSync();
  if (plan.lender) {
    CAIRN_ASSIGN_OR_RETURN(const StoredReplica* lender,
                           Readable(plan.lender, plan.lender_stamp, /*exact=*/true));
    shadows_.at(chunk).lent = lender->blocks;
  }
  shadows_.at(chunk).plan = plan;
  return Status::Ok();
}

std::vector<ModelStore::Info> ModelStore::Lenders(ChunkId family) const {
  std::vector<Info> lenders = Report();
  std::erase_if(lenders, [family](const Info& info) {
    return (info.chunk != family && info.lineage.family != family) || info.corrupt || info.length == 0;
  });
  return lenders;
}

Status ModelStore::SyncWrite(ChunkId chunk, uint64_t offset, Bytes data,
                             std::span<const uint32_t> checksums) {
  WaitIfSlow();
  if (!shadows_.contains(chunk)) return NoSync();
  const replication::ReplicaState state = Present(chunk).state;
  if (state.sync_base.value_or(Stamp()).seq > state.accepted.seq) CAIRN_RETURN_IF_ERROR(CheckRoom());
  StoredBlocks blocks = shadows_.at(chunk).blocks;
  CAIRN_RETURN_IF_ERROR(Overwrite(chunk, blocks, offset, offset + data.size(), data.data()));
  for (size_t i = 0; i < checksums.size(); ++i) {
    if (blocks.at(offset / kBlockBytes + i)->checksum != checksums[i]) return BadBlock();
  }
  shadows_.at(chunk).blocks = std::move(blocks);
  return Status::Ok();
}

Status ModelStore::SyncInstall(ChunkId chunk, Stamp base) {
  const auto taken = shadows_.extract(chunk);
  if (taken.empty()) return NoSync();
  const Shadow& shadow = taken.mapped();
  const ChunkId lender = shadow.plan.lender;
  if (lender && (Find(lender) == nullptr || Find(lender)->blocks != shadow.lent))
    return {StatusCode::kStaleReplica, "the lender has changed"};
  if (lender) world_.Mark("a replica borrowed from a relative");
  const auto swap_in = [&](StoredReplica& replica) {
    if (!replica.lineage.inode) replica.lineage = shadow.plan.lineage;
    for (size_t i = 0; lender && i < replica.blocks.size(); ++i) {
      const auto block =
          i < shadow.lent.size() && shadow.lent[i] ? std::make_shared<StoredBlock>(*shadow.lent[i]) : nullptr;
      if (block) ConvertChecksums(lender, chunk, i, std::span(&block->checksum, 1));
      replica.blocks[i] = block;
    }
    for (size_t i = 0; i < shadow.blocks.size(); ++i) {
      if (shadow.blocks[i]) replica.blocks[i] = shadow.blocks[i];
    }
    replica.marked_corrupt = false;
    return Overwrite(chunk, replica.blocks, shadow.length, UINT64_MAX, nullptr);
  };
  return Settle(chunk, CheckSyncFinish(Present(chunk).state, base, shadow.length), nullptr, swap_in);
}

Status ModelStore::SyncFinish(ChunkId chunk, Stamp base, Info* info) {
  CAIRN_RETURN_IF_ERROR(SyncInstall(chunk, base));
  CAIRN_RETURN_IF_ERROR(Flush());
  return info == nullptr ? Status::Ok() : Query(chunk, info);
}

}  // namespace cairn::sim::service
