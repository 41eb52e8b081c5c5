#include "csi/controller/room.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <utility>

namespace cairn::csi {
namespace {

bool FitsLimit(uint64_t wanted, uint64_t taken, uint64_t limit) {
  return wanted == 0 || limit == 0 || taken + wanted <= limit;
}

}  // namespace

Status Room::Run(const StoredItem& stored, const std::function<Status()>& work) {
  CAIRN_RETURN_IF_ERROR(Reserve(stored));
  Status outcome = work();
  const MutexLock lock(mu_);
  reserved_.erase(stored.item.inode);
  return outcome;
}

Status Room::Reserve(const StoredItem& stored) {
  const MutexLock lock(mu_);
  // By quota. Read before the quotas, so that what is cloned in between is not missed.
  std::map<InodeId, Amount> coming;
  for (const auto& [inode, other] : reserved_) {
    const Result<client::TreeUsage> usage = client_.GetUsage({}, inode, {.alone = true});
    const Amount done = usage.ok() && usage->exact ? ContentOf(*usage) : Amount();
    for (const InodeId quota : other.quotas) {
      coming[quota].bytes += other.content.bytes - std::min(done.bytes, other.content.bytes);
      coming[quota].inodes += other.content.inodes - std::min(done.inodes, other.content.inodes);
    }
  }
  CAIRN_ASSIGN_OR_RETURN(const client::TreeUsage usage,
                         client_.GetUsage({}, stored.item.inode, {.with_quotas = true}));
  Reservation own{stored.order.content};
  for (const client::QuotaUse& quota : usage.quotas) {
    if (quota.inode == stored.item.inode) continue;
    if (!FitsLimit(own.content.bytes, quota.used_bytes + coming[quota.inode].bytes, quota.limit_bytes) ||
        !FitsLimit(own.content.inodes, quota.used_inodes + coming[quota.inode].inodes, quota.limit_inodes))
      return {StatusCode::kQuotaExceeded,
              fmt::format("no room in the quota of {} for a copy of {} bytes and {} inodes: delete files, "
                          "or raise it with `cairn quota set`",
                          quota.path, own.content.bytes, own.content.inodes)};
    own.quotas.insert(quota.inode);
  }
  reserved_[stored.item.inode] = std::move(own);
  return Status::Ok();
}

}  // namespace cairn::csi
