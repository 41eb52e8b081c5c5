#include "csi/controller/cuts.h"

#include <fmt/format.h>

#include <charconv>
#include <chrono>
#include <cstdint>
#include <string_view>
#include <thread>

#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::csi {
namespace {

constexpr std::string_view kCutPrefix = "csi-cut-";
constexpr int64_t kForgottenAfterSeconds = 3600;  // Kubernetes repeats a call at least every five minutes

Result<proto::SnapshotReply> CallVolume(const Catalog& catalog, const std::string& volume,
                                        proto::SnapshotRequest request) {
  CAIRN_ASSIGN_OR_RETURN(const InodeId root, catalog.RootOf(volume));
  request.set_root(root.value());
  for (proto::SnapshotReply reply;; std::this_thread::sleep_for(std::chrono::milliseconds(50))) {
    CAIRN_RETURN_IF_ERROR(catalog.client().SnapshotCall({}, request, &reply));
    if (!reply.unfinished() || request.has_remove()) return reply;
  }
}

// Whether a target that exists and is not ready will never be.
Result<bool> SettleUnfinished(const Catalog& catalog, const client::Attributes& target) {
  CAIRN_ASSIGN_OR_RETURN(const std::string path, catalog.client().ShownPath(target.inode));
  CAIRN_ASSIGN_OR_RETURN(const auto names, ParseStaticId(path));
  if (names.size() != 4 || names[1] != kDriverDirectory) return false;
  if (names[2] != kClaims && names[2] != kSnapshots) return names[2] == kDeleted;
  CAIRN_ASSIGN_OR_RETURN(const StoredItem stored, catalog.Find({names[0], names[2], names[3], target.inode}));
  if (target.mtime.seconds < time(nullptr) - kForgottenAfterSeconds &&
      (!stored.order.reported || stored.order.failed_unix_seconds != 0))
    CAIRN_RETURN_IF_ERROR(catalog.Fail(stored));
  return stored.order.given_up;
}

// Whether the cut can go. A forgotten target is abandoned, which lets it go in a later round.
bool Settle(const Catalog& catalog, const std::string& name) {
  client::Client& client = catalog.client();
  uint64_t number = 0;
  if (name.starts_with(kCutPrefix))
    (void)std::from_chars(name.data() + kCutPrefix.size(), name.data() + name.size(), number);
  const InodeId target(number);
  if (!target || name != CutName({.inode = target})) return false;
  const Result<client::Entry> entry = client.GetAttr({}, target);
  if (!entry.ok()) return entry.code() == StatusCode::kStaleHandle || entry.code() == StatusCode::kNotFound;
  if (entry->attr.nlink == 0 || client.Lookup({}, target, kData).ok()) return true;
  const Result<bool> ended = SettleUnfinished(catalog, entry->attr);
  return ended.ok() && *ended;
}

}  // namespace

std::string CutName(const Item& target) {
  return std::string(kCutPrefix) + std::to_string(target.inode.value());
}

Status TakeCut(const Catalog& catalog, const std::string& volume, const Item& target) {
  proto::SnapshotRequest request;
  request.mutable_create()->set_name(CutName(target));
  request.mutable_create()->set_guid(fmt::format("{:016x}", target.inode.value()));  // makes a repeat known
  return CallVolume(catalog, volume, request).status();
}

Status RemoveSpentCuts(const Catalog& catalog, const std::string& volume) {
  proto::SnapshotRequest request;
  request.mutable_list();
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply reply, CallVolume(catalog, volume, request));
  Status failure;
  for (const proto::SnapshotInfo& snapshot : reply.list().snapshots()) {
    if (snapshot.held() || !Settle(catalog, snapshot.record().name())) continue;
    request.mutable_remove()->set_id(snapshot.record().id());
    if (const auto removed = CallVolume(catalog, volume, request); !removed.ok()) failure = removed.status();
  }
  return failure;
}

}  // namespace cairn::csi
