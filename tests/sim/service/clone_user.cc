#include "tests/sim/service/clone_user.h"

#include "client/objects/objects.h"
#include "common/content_history.h"
#include "master/state/events.h"
#include "proto/cairn/objects.pb.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::sim::service {

Status CloneUser::Prepare(const App& app) {
  (void)app.client.Mkdir(app.caller, site_.directory, "shelf", 0755);  // or in an earlier attempt
  CAIRN_ASSIGN_OR_RETURN(const client::Entry shelf, app.client.Lookup(app.caller, site_.directory, "shelf"));
  shelf_ = shelf.attr.inode;
  return Status::Ok();
}

CloneUser::Item* CloneUser::TakeItem() {
  std::vector<Item*> known;
  for (Item& item : items_) {
    if (item.known) known.push_back(&item);
  }
  if (known.empty()) return nullptr;
  Item* item = known[site_.world.Random(known.size())];
  item->known = false;
  return item;
}

void CloneUser::Step(const App& app) {
  const Tick began = site_.timeline.Now();
  Item* item = TakeItem();
  Status status;
  if (item == nullptr ||
      (!item->trashed && std::ranges::count(items_, true, &Item::known) < 5 && site_.world.Chance(400))) {
    Item* source =
        std::exchange(item, &items_.emplace_back(Item{.name = "clone" + std::to_string(items_.size())}));
    status = Make(app, *item, source);
    if (source != nullptr) source->known = true;
  } else if (!item->trashed && site_.world.Chance(400)) {
    site_.Note(app, "read of " + item->name, Check(app, *item));
    item->known = true;
    return;
  } else {
    status = Change(app, *item);
  }
  if (status.ok()) status = app.client.FsyncInode(shelf_);
  const bool changed = site_.Note(app, "change of " + item->name, status);
  const Excuse unknown = FirstExcuse(ExcuseIf(!changed, Excuse::kCallFailed), site_.timeline.LossOf(began));
  site_.Judge(Checked::kClones, unknown);
  item->known = item->inode && unknown == Excuse::kNone;
}

Status CloneUser::Make(const App& app, Item& item, const Item* source) {
  // A clone takes the chunk size of its source, under a client that has seen another.
  const client::Policy policy{.chunk_bytes = 65536UL << site_.world.Random(2), .trash_seconds = 365 * 86400};
  CAIRN_RETURN_IF_ERROR(app.client.SetPolicy(app.caller, shelf_, policy).status());
  CAIRN_ASSIGN_OR_RETURN(const client::Created file,
                         app.client.Create(app.caller, shelf_, item.name, {}, {.write = true}));
  CAIRN_RETURN_IF_ERROR(app.client.Close(file.handle));
  item.inode = file.entry.attr.inode;
  item.bytes = source != nullptr ? source->bytes : std::vector<std::byte>(site_.world.Between(1, 40) * 4096);
  if (source == nullptr) return Overwrite(app, item, 0, item.bytes.size());
  proto::SnapshotRequest request;
  request.mutable_clone()->set_source(source->inode.value());
  request.mutable_clone()->set_target(item.inode.value());
  for (proto::SnapshotReply reply;; site_.Pause(10)) {
    CAIRN_RETURN_IF_ERROR(app.client.SnapshotCall(app.caller, request, &reply));
    if (!reply.unfinished()) break;
  }
  site_.world.Mark("a file was cloned");
  return Status::Ok();
}

Status CloneUser::Overwrite(const App& app, Item& item, size_t offset, size_t length) {
  const std::span part = std::span(item.bytes).subspan(offset, length);
  std::ranges::fill(part, static_cast<std::byte>(site_.world.Between(1, 255)));
  CAIRN_ASSIGN_OR_RETURN(const client::Handle handle,
                         app.client.Open(app.caller, item.inode, {.write = true, .sync = true}));
  Status written = app.client.Write(handle, offset, part).status();
  CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
  return written;
}

Status CloneUser::OverwriteUnderReader(const App& app, Item& item) {
  const Tick began = site_.timeline.Now();
  const size_t offset = site_.world.Random(item.bytes.size() - 100);
  proto::ObjectRequest request;
  request.set_root(kRootInode.value());
  request.mutable_stat()->set_inode(item.inode.value());
  proto::ObjectReply versions;
  const auto look = [&] {
    if (proto::ObjectReply reply; app.client.objects()->Query(app.caller, request, &reply).ok())
      versions.MergeFrom(reply);
  };
  look();
  CAIRN_RETURN_IF_ERROR(Overwrite(app, item, offset, 100));
  look();
  const Excuse excuse =
      FirstExcuse(ExcuseIf(versions.entries_size() != 2, Excuse::kCallFailed), site_.timeline.LossOf(began));
  if (!site_.Judge(Checked::kContentVersions, excuse)) return Status::Ok();
  const auto version = [&](int index) {
    return ContentVersion{versions.entries(index).attr().generation(), versions.entries(index).history()};
  };
  if (KeptBytes(version(0), version(1), offset, offset + 1))
    site_.Require(item.name, "a gateway would miss an overwrite");
  return Status::Ok();
}

Status CloneUser::Change(const App& app, Item& item) {
  if (item.trashed && site_.world.Chance(300))
    return app.client.PurgeTrash(app.caller, {std::exchange(item.inode, {})});
  if (item.trashed) return Undelete(app, item);
  if (site_.world.Chance(500)) return OverwriteUnderReader(app, item);
  item.trashed = true;
  return app.client.Unlink(app.caller, shelf_, item.name);
}

Status CloneUser::Undelete(const App& app, Item& item) {
  const Tick began = site_.timeline.Now();
  Status status = app.client.Undelete(app.caller, item.inode, shelf_, item.name).status();
  item.trashed = !status.ok();
  if (status.ok()) site_.world.Mark("a file came back from the trash");
  if (!status.ok() && status.code() != StatusCode::kNotFound) return status;
  if (site_.Judge(Checked::kTrash, WhyTrashMayBeGone(began)) && !status.ok())
    site_.Require(item.name, "it has left the trash: " + status.message());
  return status;
}

Excuse CloneUser::WhyTrashMayBeGone(Tick since) const {
  if (!cluster_.masters.up()) return Excuse::kNoSettledLeader;
  if (site_.timeline.MasterForgotSince(since)) return Excuse::kMasterForgot;
  const auto events = master::EventsAfter(cluster_.masters.core()->txn(), 0, master::kMaxEvents);
  const auto is_purge = [](const auto& event) { return event.record.kind() == "trash.purged-early"; };
  return ExcuseIf(std::ranges::any_of(events, is_purge), Excuse::kPurgedEarly);
}

Status CloneUser::Check(const App& app, const Item& item) {
  CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, app.client.Open(app.caller, item.inode, {}));
  std::vector<std::byte> found(item.bytes.size() + 1);
  const Result<size_t> read = app.client.Read(handle, 0, found);
  CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
  CAIRN_RETURN_IF_ERROR(read.status());
  found.resize(*read);
  if (found != item.bytes) site_.Require(item.name, app.name() + " reads other bytes than were synced");
  return Status::Ok();
}

Status CloneUser::Verify(const App& app) {
  for (Item& item : items_) {
    if (item.known && item.trashed) item.known = Undelete(app, item).ok();
    if (item.known) CAIRN_RETURN_IF_ERROR(Check(app, item));
  }
  return Status::Ok();
}

Status CloneUser::Clear(const App& app) {
  if (!shelf_) return Status::Ok();
  const auto unless_gone = [](const Status& status) {
    return status.code() == StatusCode::kNotFound || status.code() == StatusCode::kStaleHandle ? Status::Ok()
                                                                                               : status;
  };
  for (const Item& item : items_)
    CAIRN_RETURN_IF_ERROR(unless_gone(app.client.Unlink(app.caller, shelf_, item.name)));
  CAIRN_RETURN_IF_ERROR(unless_gone(app.client.Rmdir(app.caller, site_.directory, "shelf")));
  for (;;) {
    CAIRN_ASSIGN_OR_RETURN(const auto trash, app.client.ListTrash(app.caller, {}));
    if (trash.empty()) return Status::Ok();
    for (const client::TrashEntry& entry : trash)
      CAIRN_RETURN_IF_ERROR(app.client.PurgeTrash(app.caller, {entry.inode}));
  }
}

}  // namespace cairn::sim::service
