#include "client/files/lease_evictor.h"

#include <unordered_set>
#include <utility>
#include <vector>

#include "client/files/open_file.h"
#include "common/log.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

constexpr size_t kEvictBatch = 256;

}  // namespace

LeaseEvictor::LeaseEvictor(LeaseCache* cache, ShutdownState* shutdown, MasterCalls* master,
                           OpenFileTable* files, OpenHolds* holds, KernelInvalidator* kernel,
                           AccessTimeTracker* access_times, LeasePurger* purger, Scheduler* workers)
    : cache_(cache),
      shutdown_(shutdown),
      master_(master),
      files_(files),
      holds_(holds),
      kernel_(kernel),
      access_times_(access_times),
      purger_(purger),
      workers_(workers) {}

void LeaseEvictor::EvictIfOverBound() {
  if (cache_->OverBound() && !evicting_.exchange(true)) workers_->Run([this] { Evict(); });
}

void LeaseEvictor::Evict() {
  while (cache_->OverBound() && !shutdown_->stopping()) {
    std::unordered_set<InodeId> in_use;
    files_->ForEach([&](const OpenFile& file) { in_use.insert(file.inode); });
    const auto cold = cache_->Coldest(kEvictBatch, [&](InodeId inode) { return in_use.contains(inode); });
    if (cold.empty()) break;  // everything is in use
    Release(cold);
  }
  evicting_ = false;
}

void LeaseEvictor::ReleaseReadLeases() {
  while (!shutdown_->stopping()) {
    const auto leases = cache_->ReadLeases(kEvictBatch);
    if (!leases.empty()) Release(leases);
    if (leases.size() < kEvictBatch) break;
  }
}

Exposure LeaseEvictor::Drop(InodeId inode, uint64_t number, Reason reason) {
  const bool keeps_pages = reason == Reason::kRoom && kernel_->KeepPages(inode);
  Exposure exposure = access_times_->DropLease(inode, number);
  if (keeps_pages) exposure.pages = false;
  exposure.pages |= files_->Find(inode) != nullptr;  // opened in the meantime
  // In the background: a million inodes would outlast the time for a recall, and nobody waits for them.
  purger_->PurgeUncovered();
  return exposure;
}

void LeaseEvictor::Release(const std::vector<std::pair<InodeId, uint64_t>>& leases) {
  std::vector<Exposure> exposures;
  proto::Request request;
  for (const auto& [inode, number] : leases) {
    cache_->MarkRecalled(inode, number);
    exposures.push_back(Drop(inode, number, Reason::kRoom));
  }
  for (const Exposure& exposure : exposures) {
    kernel_->InvalidateExposure(exposure);
  }
  for (size_t i = 0; i < leases.size(); ++i) {
    if (exposures[i].covered) continue;
    const auto [inode, number] = leases[i];
    proto::ReleaseItem* item = request.mutable_release()->add_items();
    item->set_inode(inode.value());
    item->set_number(number);
    item->set_still_open(files_->HoldIfOpen(inode));  // opened in the meantime
  }
  if (!request.has_release()) return;
  const Status status = master_->CallSystem(request).status();
  for (const proto::ReleaseItem& item : request.release().items()) {
    if (item.still_open()) holds_->CloseLater(InodeId(item.inode()));
  }
  if (!status.ok()) CAIRN_LOG(Debug, "releasing leases: {}", status.ToString());
}

}  // namespace cairn::client
