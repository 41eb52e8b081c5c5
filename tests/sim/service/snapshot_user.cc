#include "tests/sim/service/snapshot_user.h"

#include <algorithm>
#include <utility>

#include "master/state/chunk_queries.h"
#include "master/state/records.h"
#include "master/state/snapshot_reader.h"
#include "master/state/snapshots.h"

namespace cairn::sim::service {

SnapshotUser::SnapshotUser(World* world, Network* network, Masters* master, History* history,
                           const Clock* clock, NodeId node)
    : world_(*world),
      master_(*master),
      history_(*history),
      node_(node),
      session_(world, network, master, clock, node, {}, this) {}

void SnapshotUser::Boot() {
  world_.Start(node_);
  session_.Boot();
  TickForever();
}

void SnapshotUser::TickForever() {
  world_.AfterOn(node_, 1 + static_cast<int64_t>(world_.Random(500)), [this] { TickForever(); });
  if (!master_.up()) return;
  CheckKept();
  if (asking_ || mode_ == Mode::kRest) return;
  const auto all = master::AllSnapshots(master_.core()->txn());
  if (mode_ == Mode::kWork && all.size() <= world_.Random(4)) return Create();
  if (!all.empty()) Remove(all[world_.Random(all.size())]);
}

void SnapshotUser::Create() {
  const std::string name = std::to_string(++created_);
  proto::SnapshotRequest request;
  request.mutable_create()->set_name(name);
  request.mutable_create()->set_guid(name + std::string(16 - name.size(), '-'));
  kept_.try_emplace(name);
  Ask(std::move(request), [this, name] {
    world_.Mark("a snapshot was taken");
    kept_.at(name).promised = true;
  });
}

void SnapshotUser::Remove(const proto::SnapshotRecord& snapshot) {
  proto::SnapshotRequest request;
  request.mutable_remove()->set_id(snapshot.id());
  kept_.at(snapshot.name()).promised = false;
  Ask(std::move(request), [this] { world_.Mark("a snapshot was removed"); });
}

void SnapshotUser::Ask(proto::SnapshotRequest request, const std::function<void()>& succeeded) {
  request.set_root(kRootInode.value());
  proto::Request outer;
  outer.set_snapshot(request.SerializeAsString());
  asking_ = true;
  session_.Call(std::move(outer),
                [this, request, succeeded](const Status& status, const proto::Reply& reply) {
                  world_.Trace("snapshot request " + request.ShortDebugString() + ": " + status.ToString());
                  proto::SnapshotReply inner;
                  asking_ = status.ok() && inner.ParseFromString(reply.snapshot()) && inner.unfinished();
                  if (asking_)
                    return world_.AfterOn(node_, 10, [this, request, succeeded] { Ask(request, succeeded); });
                  if (status.ok()) succeeded();
                });
}

void SnapshotUser::Look() {
  if (!master_.up()) return;
  const uint64_t log_index = master_.core()->parts().pipeline.log_index();
  if (std::exchange(seen_log_index_, log_index) == log_index) return;
  for (const proto::SnapshotRecord& record : master::AllSnapshots(master_.core()->txn())) {
    Kept& kept = kept_.at(record.name());
    if (record.state() != proto::SNAPSHOT_PENDING) continue;
    if (std::exchange(kept.record, record.SerializeAsString()) == record.SerializeAsString()) continue;
    world_.Trace("snapshot " + record.name() + " is recorded");
    kept.files.reset();
    kept.then.emplace(history_);
  }
}

void SnapshotUser::CheckKept() {
  for (auto& [name, kept] : kept_) {
    const auto record = master::SnapshotByName(master_.core()->txn(), 0, name);
    if (!record || record->state() != proto::SNAPSHOT_READY) {
      if (kept.promised) world_.Fail("promise of snapshots: snapshot " + name + " is gone");
      continue;
    }
    const Files files = Read(*record);
    if (kept.files && *kept.files != files)
      world_.Fail("promise of snapshots: snapshot " + name + " changed");
    kept.files = files;
    if (!kept.then) continue;
    for (const auto& [inode, cells] : files)
      kept.then->OnReadDone(kept.then->OnReadStart(inode), {cells.size(), cells}, "snapshot " + name);
    kept.then.reset();
  }
}

SnapshotUser::Files SnapshotUser::Read(const proto::SnapshotRecord& snapshot) {
  const master::SnapshotReader reader(master_.core()->txn(), snapshot);
  Files files;
  for (const char* name : {"a", "b", "c", "d"}) {
    const auto dentry = master::LoadDentry(reader, kRootInode, name);
    if (!dentry) continue;
    const InodeId inode(dentry->inode());
    const proto::InodeRecord file = *master::LoadInode(reader, inode);
    FileView view{.size = file.size() / kCellBytes};
    for (const master::ChunkAt& at : master::ChunksOfInode(reader, inode, 0, SIZE_MAX)) {
      const auto chunk = master::ChunkRecordOf(reader, at.chunk);
      if (!chunk || chunk->writer_lease() != 0 || chunk->state() == proto::CHUNK_DELETING) {
        world_.Fail("promise of snapshots: chunk " + ToString(at.chunk) + " is open or deleted");
        continue;
      }
      Cells cells = history_.CellsAt(at.chunk, master::FromProto(chunk->sealed()));
      cells.resize(
          std::min<uint64_t>(cells.size(), master::LayoutOf(at.chunk, *chunk).length() / kCellBytes));
      view.Put(at.index * (file.chunk_bytes() / kCellBytes), cells);
    }
    view.cells.resize(view.size);
    files[inode] = std::move(view.cells);
  }
  return files;
}

std::string SnapshotUser::WhatIsLeft() {
  if (!master_.up()) return "the master is down";
  return asking_ || !master::AllSnapshots(master_.core()->txn()).empty() ? "a snapshot" : "";
}

}  // namespace cairn::sim::service
