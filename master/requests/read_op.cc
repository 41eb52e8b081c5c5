#include "master/requests/read_op.h"

#include <algorithm>
#include <limits>

#include "common/peer_errors.h"
#include "common/quota_attribute.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/recover_op.h"
#include "master/log/metadata_log.h"
#include "master/requests/refusal_log.h"
#include "master/requests/reply_filter.h"
#include "master/requests/volume_limits.h"
#include "master/servers/server_registry.h"
#include "master/servers/usable_space.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/tenants/quotas.h"
#include "master/state/trash.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr std::string_view kErrorXattr = "user.cairn.error";
constexpr std::string_view kLayoutXattr = "user.cairn.layout";
constexpr size_t kLayoutXattrChunks = 256;

// For people: one line per chunk.
std::string DescribeLayout(const MetaReader& meta, InodeId inode) {
  std::string text;
  for (const ChunkAt& at : ChunksOfInode(meta, inode, 0, kLayoutXattrChunks)) {
    auto record = ChunkRecordOf(meta, at.chunk);
    if (!record) continue;
    text += std::to_string(at.index) + " " + ToString(at.chunk) + " " + ChunkStateName(*record) + " epoch " +
            std::to_string(record->epoch()) + " W " + std::to_string(record->write_quorum()) + " on";
    for (uint32_t member : record->members()) text += " " + ToString(ServerId(member));
    text += "\n";
  }
  return text;
}

// The size of a file is known before there is room to finish its recovery. True if that is the case; the entry has no layout then.
bool ShowWithoutRoom(Recoveries& recoveries, proto::EntryResult* entry) {
  const std::optional<uint64_t> end = recoveries.EndWithoutRoom(InodeId(entry->attr().inode()));
  if (!end) return false;
  entry->mutable_attr()->set_size(std::max(entry->attr().size(), *end));
  entry->clear_layout();
  return true;
}

}  // namespace

Progress ReadOp::Try() {
  proto::Reply reply;
  switch (request_.op_case()) {
    case proto::Request::kLookup:
      return TryLookup();
    case proto::Request::kGetAttr:
      return TryGetAttr();
    case proto::Request::kReadDir:
      return TryReadDir();
    case proto::Request::kLayout:
      return TryLayout();
    case proto::Request::kGetXattr:
      return TryGetXattr();
    case proto::Request::kStatFs:
      return TryStatFs();
    case proto::Request::kReadLink: {
      auto target = ReadLink(deps_.meta, InodeId(request_.read_link().inode()));
      if (!target.ok()) return Fail(target.status());
      reply.mutable_bytes()->set_value(*target);
      return Reply(std::move(reply));
    }
    case proto::Request::kListXattr: {
      auto names = ListXattr(deps_.meta, InodeId(request_.list_xattr().inode()), request_.credentials());
      if (!names.ok()) return Fail(names.status());
      *reply.mutable_list_xattr() = *std::move(names);
      return Reply(std::move(reply));
    }
    case proto::Request::kAccess:
      return Fail(CheckAccess(deps_.meta, InodeId(request_.access().inode()), request_.access().mask(), request_.credentials()));
    case proto::Request::kCheckWithin: {
      const proto::CheckWithinOp& op = request_.check_within();
      const Status within = CheckWithin(deps_.meta, InodeId(op.inode()), InodeId(op.directory()));
      if (!within.ok() || !op.want_path()) return Fail(within);
      reply.mutable_bytes()->set_value(PathOf(deps_.meta, InodeId(op.inode())));
      return Reply(std::move(reply));
    }
    case proto::Request::kBandwidth:
      *reply.mutable_bandwidth() = GrantBandwidth(deps_.meta, request_.bandwidth());
      return Reply(std::move(reply));
    case proto::Request::kGetPolicy: {
      auto policy = GetPolicy(deps_.meta, InodeId(request_.get_policy().inode()));
      if (!policy.ok()) return Fail(policy.status());
      *reply.mutable_policy() = *std::move(policy);
      return Reply(std::move(reply));
    }
    case proto::Request::kTrashList: {
      auto list = ListTrash(deps_.meta, request_.trash_list(), request_.credentials());
      if (!list.ok()) return Fail(list.status());
      *reply.mutable_trash_list() = *std::move(list);
      return Reply(std::move(reply));
    }
    default:
      return Fail(UnknownRequest());
  }
}

Progress ReadOp::TryLookup() {
  const proto::LookupOp& op = request_.lookup();
  const InodeId parent(op.parent());
  auto entry = LookupVisible(Access(), op, request_.credentials());
  proto::Reply reply;
  if (!entry.ok()) {
    *reply.mutable_status() = ToProto(entry.status());
    if (op.want_lease() && entry.code() == StatusCode::kNotFound)
      deps_.broker.OfferReadLease(parent, session, &reply, deps_.broker.OfferCover(parent, Access(), &reply));
    return Reply(std::move(reply));
  }
  const InodeId inode(entry->attr().inode());
  if (!deps_.broker.OthersAtMost(inode, session, LeaseMode::kRead, false, id)) return Progress::kWaiting;
  // When that takes too long the name is told all the same: whoever decides about the file has to find it.
  // Its size and data are asked for separately, because no lease goes with this answer.
  if (Status failure; !ShowWithoutRoom(deps_.recoveries, &*entry) && !waits_.Recovered(inode, &failure) && failure.ok()) return Progress::kWaiting;
  Status undecided;
  if (!waits_.Decided(inode, deps_.forgotten.About(inode, entry->layout()), &undecided)) {
    if (undecided.ok()) return Progress::kWaiting;
    entry->clear_layout();
  }
  *reply.mutable_entry() = *std::move(entry);
  if (op.want_lease()) {
    // `.snapshots` is the one neighbour of a snapshot's inodes that lies outside it.
    const InodeId cover = IsSnapshotsDirectory(inode) ? InodeId() : deps_.broker.OfferCover(parent, Access(), &reply);
    deps_.broker.OfferReadLease(inode, session, &reply, cover);
    deps_.broker.OfferReadLease(parent, session, &reply, cover);
  }
  return Reply(std::move(reply));
}

Progress ReadOp::TryGetAttr() {
  const InodeId inode(request_.get_attr().inode());
  if (!deps_.broker.OthersAtMost(inode, session, LeaseMode::kRead, false, id)) return Progress::kWaiting;
  auto entry = GetAttr(deps_.meta, inode, request_.get_attr().want_layout());
  if (!entry.ok()) return Fail(entry.status());
  if (Status failure; !ShowWithoutRoom(deps_.recoveries, &*entry) && !waits_.Recovered(inode, &failure)) {
    return failure.ok() ? Progress::kWaiting : Fail(failure);
  }
  if (Status failure; !waits_.Decided(inode, deps_.forgotten.About(inode, entry->layout()), &failure)) {
    return failure.ok() ? Progress::kWaiting : Fail(failure);
  }
  proto::Reply reply;
  *reply.mutable_entry() = *std::move(entry);
  if (request_.get_attr().want_lease())
    deps_.broker.OfferReadLease(inode, session, &reply, deps_.broker.OfferCover(inode, Access(), &reply));
  return Reply(std::move(reply));
}

Progress ReadOp::TryReadDir() {
  const proto::ReadDirOp& op = request_.read_dir();
  auto page = ReadDirVisible(Access(), op, request_.credentials());
  if (!page.ok()) return Fail(page.status());
  // A client that has seen the end takes every unlisted name for absent. It stops at an empty page, too.
  if (page->end() && MayHoldSnapshots(deps_.meta, InodeId(op.inode()))) page->clear_end();
  proto::Reply reply;
  *reply.mutable_read_dir() = *std::move(page);
  if (op.want_layout() && !deps_.forgotten.None()) {
    for (proto::DirEntry& entry : *reply.mutable_read_dir()->mutable_entries()) {
      if (deps_.forgotten.About(InodeId(entry.inode()), entry.layout())) entry.clear_layout();
    }
  }
  if (op.want_lease()) {
    const InodeId cover = deps_.broker.OfferCover(InodeId(op.inode()), Access(), &reply);
    deps_.broker.OfferReadLease(InodeId(op.inode()), session, &reply, cover);
    // A file that another session writes gets no lease here: its entry is not cached, and a stat of it asks
    // again.
    if (op.with_attrs()) {
      for (const proto::DirEntry& entry : reply.read_dir().entries()) {
        deps_.broker.OfferReadLease(InodeId(entry.inode()), session, &reply, cover);
      }
    }
  }
  return Reply(std::move(reply));
}

Progress ReadOp::TryLayout() {
  const InodeId inode(request_.layout().inode());
  if (!deps_.broker.OthersAtMost(inode, session, LeaseMode::kRead, false, id)) return Progress::kWaiting;
  if (Status failure; !waits_.Recovered(inode, &failure)) {
    return failure.ok() ? Progress::kWaiting : Fail(failure);
  }
  // The mode may have changed while this waited, and a withheld layout would read as holes.
  if (const Status allowed = Access().Check(inode.value(), Need::kOpen); !allowed.ok()) return Fail(allowed);
  auto layout = Layout(deps_.meta, request_.layout());
  if (!layout.ok()) return Fail(layout.status());
  if (Status failure; !waits_.Decided(inode, deps_.forgotten.About(inode, layout->chunks()), &failure)) {
    return failure.ok() ? Progress::kWaiting : Fail(failure);
  }
  // An older client whose write lease was revoked would take a later writer's unused epoch for its own.
  if (!IsSnapshotInode(inode) && Access().leases.Find(inode, session) == nullptr &&
      rules().Hold(ServiceRule::kWriterKeepsToItsEpochs)) {
    for (proto::ChunkLayout& chunk : *layout->mutable_chunks()) {
      if (chunk.sealed().epoch() != 0) chunk.set_epoch(chunk.sealed().epoch());
    }
  }
  proto::Reply reply;
  *reply.mutable_layout() = *std::move(layout);
  return Reply(std::move(reply));
}

Progress ReadOp::TryGetXattr() {
  const proto::GetXattrOp& op = request_.get_xattr();
  const InodeId inode(op.inode());
  proto::Reply reply;
  if (op.name() == kErrorXattr || op.name() == kLayoutXattr) {
    const auto record = InodeRecordOf(deps_.meta, inode);
    if (!record) return Fail(Status(StatusCode::kStaleHandle, "inode " + ToString(inode) + " is gone"));
    if (op.name() == kErrorXattr) {
      auto refusal = deps_.refusals.RefusalOf(inode);
      if (!refusal)
        return Fail(Status(StatusCode::kNoAttribute, "no operation on this inode was refused"));
      reply.mutable_bytes()->set_value(*refusal);
    } else {
      if (record->type() != proto::REGULAR) {
        return Fail(Status(StatusCode::kNoAttribute, "only regular files have a layout"));
      }
      reply.mutable_bytes()->set_value(DescribeLayout(deps_.meta, inode));
    }
    return Reply(std::move(reply));
  }
  auto value = GetXattr(deps_.meta, op, request_.credentials());
  // Unlike a UsageOp it recalls no writer's lease, so it can be polled.
  if (op.name() == kQuotaXattr && value.code() == StatusCode::kNoAttribute && !IsSnapshotInode(inode)) {
    if (const auto quotas = QuotasOfInode(deps_.meta, inode); !quotas.empty()) {
      const proto::QuotaInfo quota = QuotaOf(deps_.meta, quotas.front());
      value = std::to_string(quota.used_bytes()) + " " + std::to_string(quota.limits().bytes()) + " " +
              std::to_string(quota.used_inodes()) + " " + std::to_string(quota.limits().inodes());
    }
  }
  if (!value.ok()) return Fail(value.status());
  reply.mutable_bytes()->set_value(*std::move(value));
  return Reply(std::move(reply));
}

Progress ReadOp::TryStatFs() {
  InodeId inode(request_.stat_fs().inode());
  if (!inode) inode = kRootInode;
  if (const auto shown = IsSnapshotInode(inode) ? InodeRecordOf(deps_.meta, inode) : std::nullopt)
    inode = RootOfVolume(shown->volume());
  auto policy = EffectivePolicy(deps_.meta, inode);
  if (!policy.ok()) return Fail(policy.status());
  const ClusterSpace space = UsableSpace(deps_.servers, *policy);
  proto::Reply reply;
  proto::StatFsResult* result = reply.mutable_stat_fs();
  result->set_total_bytes(space.total_bytes);
  result->set_free_bytes(space.free_bytes);
  result->set_available_bytes(space.free_bytes);
  result->set_trash_bytes(TrashUseOf(deps_.meta).bytes);
  const uint64_t inodes = CountersOf(deps_.meta).inodes;
  // Inodes cost metadata only; what is left of the master's disk, at a generous kilobyte each, bounds them.
  const uint64_t inodes_free = deps_.log.store().free_bytes() / 1024;
  result->set_files(inodes + inodes_free);
  result->set_files_free(inodes_free);
  LimitToQuotas(deps_.meta, inode, result);
  return Reply(std::move(reply));
}

}  // namespace cairn::master
