#include "client/files/lease_purger.h"

#include <algorithm>
#include <cstdint>
#include <unordered_set>
#include <utility>

#include "client/files/open_file.h"
#include "common/log.h"
#include "common/mutex.h"

namespace cairn::client {

LeasePurger::LeasePurger(const Session* session, LeaseCache* cache, OpenFileTable* files,
                         KernelInvalidator* kernel, Scheduler* workers, ClientRules rules)
    : session_(session), cache_(cache), files_(files), kernel_(kernel), workers_(workers), rules_(rules) {}

void LeasePurger::PurgeRejected(const proto::HelloReply& reply, bool restarted, bool lost_tail) {
  const std::unordered_set<uint64_t> rejected(reply.rejected_claims().begin(), reply.rejected_claims().end());
  // A master that forgot answered mutations may contradict anything cached; what is being written is told to
  // it again.
  const auto keep = lost_tail ? LeaseCache::Keep::kClaimedWrite : LeaseCache::Keep::kClaimed;
  auto dropped = cache_->DropExcept(keep, rejected);
  LoseRevokedAttributes(reply);
  if (dropped.empty()) return;
  CAIRN_LOG(Info, "{}: {} leases were not kept",
            restarted ? "the master has restarted" : "connected to the master again", dropped.size());
  ++purges_;
  workers_->Run([this, dropped = std::move(dropped)]() mutable { DropLost(std::move(dropped)); });
}

void LeasePurger::PurgeAll() {
  auto dropped = cache_->DropExcept(LeaseCache::Keep::kNothing, {});
  files_->ForEach([this](OpenFile& file) {
    MutexLock lock(file.mu);
    LoseUncommitted(file, session_->answered_renewal());
  });
  CAIRN_LOG(Warning,
            "the session was lost, and {} leases with it; writes that no chunkserver confirmed are lost",
            dropped.size());
  ++purges_;
  workers_->Run([this, dropped = std::move(dropped)]() mutable { DropLost(std::move(dropped)); });
}

void LeasePurger::PurgeUncovered() {
  auto dropped = cache_->TakeUncovered();
  if (dropped.empty()) return;
  ++purges_;
  workers_->Run([this, dropped = std::move(dropped)]() mutable { DropLost(std::move(dropped)); });
}

// Not left to the worker: a close that follows at once must fail.
void LeasePurger::LoseRevokedAttributes(const proto::HelloReply& reply) {
  const std::unordered_set<uint64_t> revoked(reply.revoked_writes().begin(), reply.revoked_writes().end());
  files_->ForEach([&](OpenFile& file) {
    if (cache_->Lease(file.inode).kind == LeaseKind::kWrite) return;
    MutexLock lock(file.mu);
    const bool kept = !reply.revoked_more() && !revoked.contains(file.inode.value());
    if (kept && file.uncommitted.returned()) return;  // that has arrived, or is sent again
    LoseUncommitted(file, session_->answered_renewal());
  });
}

bool LeasePurger::AttachedToLostLease(const OpenFile& file) const {
  return file.lease.OutdatedBy(cache_->Lease(file.inode)) == FileLease::Reason::kLost;
}

void LeasePurger::DropLost(std::vector<Exposure> exposures) {
  if (!rules_.Hold(ClientRule::kLostSessionPurges)) exposures.clear();
  // Other clients may be writing already. Open files go first, since their pages are read without a request.
  // This is repeated below, because running operations may bring pages back.
  std::stable_partition(exposures.begin(), exposures.end(),
                        [this](const Exposure& exposure) { return files_->Find(exposure.inode) != nullptr; });
  for (const Exposure& exposure : exposures) kernel_->InvalidateInode(exposure);
  // Last: they may have to be waited out.
  for (const Exposure& exposure : exposures) kernel_->InvalidateNames(exposure);
  std::unordered_set<InodeId> lost;
  for (const Exposure& exposure : exposures) lost.insert(exposure.inode);
  const std::vector<FilePtr> files = files_->All();
  for (const FilePtr& file : files) {
    {
      // Files that kept their lease may be busy for long.
      MutexLock lock(file->mu);
      if (!AttachedToLostLease(*file) && !lost.contains(file->inode)) continue;
    }
    file->data->ExpediteReads(true);
    CloseGate(*file, Patience::kUnlimited);
    file->data->ExpediteReads(false);
    if (MutexLock lock(file->mu); AttachedToLostLease(*file)) EndLease(*file, FileLease::Reason::kLost);
    OpenGate(*file);
  }
  std::unordered_set<InodeId> open;
  for (const FilePtr& file : files) open.insert(file->inode);
  for (const Exposure& exposure : exposures) {
    if (open.contains(exposure.inode)) kernel_->InvalidateExposure(exposure);
  }
  --purges_;
}

}  // namespace cairn::client
