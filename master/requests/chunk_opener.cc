#include "master/requests/chunk_opener.h"

#include <algorithm>
#include <utility>

#include "master/gc/early_purge.h"
#include "master/log/id_allocator.h"
#include "master/placement/placement.h"
#include "master/repair/repair_manager.h"
#include "master/requests/chunk_forks.h"
#include "master/requests/refusal_log.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/term.h"
#include "master/servers/chunk_placer.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {

Status ChunkOpener::AddPlacements(const Effects& effects, InodeId parent, proto::LogCommand* command) {
  Status admitted;
  bool asking = false;
  for (ChunkId chunk : effects.chunks_opened) {  // all of them, so that their repairs run side by side
    asking |= CallRoll(chunk);
    if (Status status = deps_.repair.AdmitWriter(chunk, roll_); !status.ok()) admitted = std::move(status);
  }
  if (!admitted.ok()) {
    if (!asking)
      deps_.refusals.RememberRefusal(request_.has_announce() ? InodeId(request_.announce().inode()) : parent,
                                     admitted);
    return admitted;
  }
  for (const InodeChunk& needed : effects.placements_needed) {
    const InodeId owner = needed.inode ? needed.inode : parent;
    CAIRN_ASSIGN_OR_RETURN(const proto::Policy policy, EffectivePolicy(deps_.meta, owner));
    auto placed = deps_.placer.PlaceNew(deps_.meta, policy, deps_.seeds.NextSeed(), deps_.time.now());
    if (!placed.ok()) {
      allowed_ = ServersOf(policy);
      deps_.refusals.RememberRefusal(owner, placed.status());
      return placed.status();
    }
    proto::Placement* placement = command->add_placements();
    placement->set_chunk(deps_.ids.NextChunk().value());
    for (ServerId server : *placed) {
      placement->add_servers(server.value());
      if (!policy.storage_class().empty())
        deps_.commander.TellClass(deps_.servers.Find(server), ChunkId(placement->chunk()),
                                  policy.storage_class());
    }
    placement->set_replicas(policy.replicas());
    placement->set_write_quorum(policy.write_quorum());
  }
  return Status::Ok();
}

Status ChunkOpener::AwaitFork(const InodeChunk& slot) {
  Status status = deps_.forks.Await(slot.inode, slot.index, operation_);
  if (status.ok()) return status;
  deps_.refusals.RememberRefusal(slot.inode, status);
  return WaitsForServers(status) ? Status::Ok() : status;
}

bool ChunkOpener::CallRoll(ChunkId chunk) {
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || !deps_.repair.EnoughToWrite(chunk, *record, nullptr).ok()) return false;
  const int64_t deadline_ns = deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli;
  for (const uint32_t member : record->members()) {
    if (deps_.servers.IsUp(ServerId(member)))
      roll_.Ask(deps_.commander, ServerId(member), chunk, deadline_ns, deps_.scheduler.Waker(operation_.id));
  }
  return !deps_.repair.EnoughToWrite(chunk, *record, &roll_).ok();
}

bool ChunkOpener::WaitsForServers(const Status& placement) {
  const bool room_comes = placement.code() == StatusCode::kNoSpace && deps_.purge.RoomIsComing(allowed_);
  if (placement.code() != StatusCode::kNoQuorum && !room_comes) return false;
  if (unplaced_since_ns_ == 0) unplaced_since_ns_ = deps_.time.now();
  // The client must hear that it is full before its own time is up, which would be an I/O error.
  const int64_t left_ns =
      limit_.Deadline(unplaced_since_ns_) - (room_comes ? limit_.limit_ns() / 5 : 0) - deps_.time.now();
  if (left_ns <= 0) return false;
  deps_.scheduler.WakeAt(deps_.time.now() + std::min<int64_t>(left_ns, 200 * kNanosPerMilli), operation_.id);
  return true;
}

bool ChunkOpener::WaitsForProcedure(const proto::Reply& reply, Status* failure) {
  const bool opens = request_.has_announce() || request_.has_lease() || request_.has_create();
  if (!opens || reply.status().code() != static_cast<uint32_t>(StatusCode::kBusy)) {
    busy_since_ns_ = 0;
    return false;
  }
  if (busy_since_ns_ == 0) busy_since_ns_ = deps_.time.now();
  if (deps_.time.now() >= limit_.Deadline(busy_since_ns_)) {
    if (request_.wait_ms() != 0) *failure = Status(StatusCode::kNoQuorum, reply.status().message());
    return false;
  }
  deps_.scheduler.WakeAt(deps_.time.now() + 50 * kNanosPerMilli, operation_.id);
  return true;
}

}  // namespace cairn::master
