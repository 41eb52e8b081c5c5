#include "tests/sim/service/snapshot_user.h"

#include <fmt/format.h>

#include <vector>

#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::sim::service {
namespace {

Result<proto::SnapshotReply> AskUntilFinished(const App& app, proto::SnapshotRequest request) {
  request.set_root(kRootInode.value());
  for (;; Kernel::Get()->threads().Sleep(10)) {
    proto::SnapshotReply reply;
    CAIRN_RETURN_IF_ERROR(app.client.SnapshotCall(app.caller, request, &reply));
    if (!reply.unfinished()) return reply;
  }
}

}  // namespace

Status TakeSnapshot(const App& app, const std::string& name, const std::string& guid) {
  proto::SnapshotRequest request;
  request.mutable_create()->set_name(name);
  request.mutable_create()->set_guid(guid);
  return AskUntilFinished(app, request).status();
}

Status RestoreSnapshot(const App& app, const std::string& name) {
  proto::SnapshotRequest request;
  request.mutable_list();
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply all, AskUntilFinished(app, request));
  request.mutable_restore()->set_token(name);
  for (const auto& snapshot : all.list().snapshots()) {
    if (snapshot.record().name() == name) request.mutable_restore()->set_id(snapshot.record().id());
  }
  return AskUntilFinished(app, request).status();
}

Status RemoveSnapshots(const App& app, const std::string& prefix) {
  proto::SnapshotRequest request;
  request.mutable_list();
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply all, AskUntilFinished(app, request));
  for (const auto& snapshot : all.list().snapshots()) {
    if (!snapshot.record().name().starts_with(prefix)) continue;
    request.mutable_remove()->set_id(snapshot.record().id());
    CAIRN_RETURN_IF_ERROR(AskUntilFinished(app, request).status());
  }
  return Status::Ok();
}

void SnapshotUser::Step(const App& app) {
  World& world = site_.world;
  std::vector<Taken*> kept;
  for (Taken& snapshot : taken_) {
    if (!snapshot.removed) kept.push_back(&snapshot);
  }
  if (kept.size() <= world.Random(3)) return void(site_.Note(app, "snapshot", Take(app)));
  Taken& snapshot = *kept[world.Random(kept.size())];
  const std::string& name = snapshot.instant.reader;
  if (world.Chance(700))
    return void(site_.Note(app, "read of " + name,
                           Check(app, snapshot, kFileNames[world.Random(kFileNames.size())])));
  snapshot.removed = true;
  if (site_.Note(app, "removal of " + name, RemoveSnapshots(app, name))) world.Mark("a snapshot was removed");
}

Status SnapshotUser::Take(const App& app) {
  const Tick began = site_.timeline.Now();
  const std::string name = fmt::format("{}-snapshot-{:06}", site_.name, began);
  site_.world.Trace(app.name() + " takes " + name);
  unanswered_.insert(name);
  CAIRN_RETURN_IF_ERROR(TakeSnapshot(app, name, fmt::format("{:016}", began)));
  unanswered_.erase(name);
  site_.world.Mark("a snapshot was taken");
  taken_.push_back({{name, nullptr, began, site_.timeline.Now(), /*binds=*/false}});
  return Status::Ok();
}

Status SnapshotUser::Check(const App& app, Taken& snapshot, const std::string& file) {
  const std::string& name = snapshot.instant.reader;
  const auto directory =
      client::ResolvePath(app.client, app.caller, "/.snapshots/" + name + "/" + site_.name, true);
  if (directory.code() == StatusCode::kNotFound && !snapshot.removed) site_.Require(name, "it is gone");
  CAIRN_RETURN_IF_ERROR(directory.status());
  const Result<client::Entry> entry = app.client.Lookup(app.caller, directory->attr.inode, file);
  Result<FileView> view = FileView();
  if (entry.code() != StatusCode::kNotFound)
    view = entry.ok() ? files_.ReadWhole(app, entry->attr) : entry.status();
  if (!snapshot.removed) CAIRN_RETURN_IF_ERROR(view.status());
  if (!site_.Judge(Checked::kSnapshots, ExcuseIf(snapshot.removed, Excuse::kSnapshotRemoved)))
    return Status::Ok();
  if (snapshot.files.try_emplace(file, *view).first->second != *view)
    site_.Require(name, "file " + file + " changed");
  const InodeId inode = entry.ok() ? entry->attr.inode : InodeId();
  names_.Observe(file, inode, snapshot.instant);
  if (inode) files_.Observe(inode, *view, snapshot.instant);
  if (inode) site_.world.Mark("a file of a snapshot was read");
  return Status::Ok();
}

Status SnapshotUser::RemoveUnanswered(const App& app) const {
  for (const std::string& name : unanswered_) CAIRN_RETURN_IF_ERROR(RemoveSnapshots(app, name));
  return Status::Ok();
}

Status SnapshotUser::Verify(const App& app) {
  for (Taken& snapshot : taken_) {
    for (const char* file : kFileNames) {
      if (!snapshot.removed) CAIRN_RETURN_IF_ERROR(Check(app, snapshot, file));
    }
  }
  return Status::Ok();
}

}  // namespace cairn::sim::service
