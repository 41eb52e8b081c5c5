#include "client/impl/session_events.h"

#include <utility>
#include <vector>

#include "client/files/open_file.h"
#include "client/session/convert.h"
#include "common/mutex.h"
#include "common/net/name_cache.h"

namespace cairn::client {
namespace {

// These take about 2 MiB of a Hello, whose limit is 32 MiB.
constexpr size_t kMaxClaims = 100'000;

}  // namespace

SessionEvents::SessionEvents(LeaseCache* cache, LockClient* locks, OpenFileTable* files, OpenHolds* holds,
                             LeaseGate* gate, KernelInvalidator* kernel, RecallHandler* recalls,
                             LeasePurger* purger, LeaseEvictor* evictor, CommitSender* commits,
                             SyncOps* syncs, Scheduler* workers, CapabilityLink* capabilities,
                             ServerDirectory* servers, std::function<void()> tell_times)
    : cache_(cache),
      locks_(locks),
      files_(files),
      holds_(holds),
      gate_(gate),
      kernel_(kernel),
      recalls_(recalls),
      purger_(purger),
      evictor_(evictor),
      commits_(commits),
      syncs_(syncs),
      workers_(workers),
      capabilities_(capabilities),
      servers_(servers),
      tell_times_(std::move(tell_times)) {}

ResumeClaims SessionEvents::Claims(bool resuming) {
  ResumeClaims claims;
  if (resuming) claims.leases = cache_->Claims(kMaxClaims);
  claimed_open_.clear();
  files_->ForEach([&](OpenFile& file) {
    MutexLock file_lock(file.mu);
    // For a claimed lease, a recall tells the master that the file is open. Other open files must be listed.
    if (file.handles == 0) return;
    if (resuming && !file.held_at_master && cache_->Claimed(file.inode)) {
      claimed_open_.insert(file.inode.value());
      return;
    }
    file.held_at_master = true;
    claims.open_inodes.push_back(file.inode.value());
  });
  claimed_writes_.clear();
  for (proto::LeaseClaim& claim : claims.leases) {
    claim.set_open(claimed_open_.contains(claim.inode()));
    if (claim.mode() == proto::LEASE_WRITE) claimed_writes_.emplace_back(claim.inode());
  }
  return claims;
}

void SessionEvents::OnReply(const proto::Request& request, const proto::Reply& reply, bool sent_again) {
  if (request.has_capabilities()) return capabilities_->OnReply(request.capabilities(), reply);
  if (request.has_lock() || request.has_cancel_lock() || request.has_return_locks())
    return locks_->OnReply(request, reply);
  cache_->ApplyReply(request, reply, sent_again);
  syncs_->NoteChanges(request, reply);
  if (request.has_write_back()) commits_->OnReply(request.write_back(), reply);
  if (request.has_get_attr() && reply.leases_size() > 0)
    gate_->NoteReadGrant(InodeId(request.get_attr().inode()));
  // Whoever asked for the removal may have been killed meanwhile.
  if (const proto::RemoveResult& removed = reply.remove(); removed.orphaned())
    holds_->NoteHeld(
        InodeId((removed.has_replaced_attr() ? removed.replaced_attr() : removed.inode_attr()).inode()));
  // With a write lease on a file without a name, the master keeps the file for this session.
  if (const InodeId inode(reply.layout().attr().inode());
      inode && request.lease().mode() == proto::LEASE_WRITE && reply.layout().attr().nlink() == 0)
    holds_->NoteHeld(inode);
  if (reply.leases_size() > 0) evictor_->EvictIfOverBound();
}

void SessionEvents::OnUnawaited(const proto::Reply& reply) {
  kernel_->InvalidateUnawaited(reply);
  // A staged file that nobody will open.
  const proto::Attr& attr = reply.entry().attr();
  if (reply.log_index() != 0 && attr.type() == proto::REGULAR && attr.nlink() == 0)
    holds_->CloseLater(InodeId(attr.inode()));
}

// The file may have been closed since, and a restored master takes the answer for new.
void SessionEvents::OnAnswerRepeated(const proto::RecallReply& answer) {
  if (answer.still_open()) holds_->CloseLater(InodeId(answer.inode()));
}

void SessionEvents::OnRecall(const proto::Recall& recall) { recalls_->OnRecall(recall); }

void SessionEvents::OnReconfigured(const proto::Reconfigured& notice) {
  workers_->Run([this, inode = InodeId(notice.inode()), place = FromProto(notice.layout())]() mutable {
    if (const FilePtr file = files_->Find(inode)) file->data->OnReconfigured(std::move(place));
  });
}

void SessionEvents::OnServers(const google::protobuf::RepeatedPtrField<proto::ServerAddress>& servers) {
  if (servers_ == nullptr) return;
  std::vector<ServerEntry> entries;
  entries.reserve(servers.size());
  for (const auto& server : servers) entries.push_back(FromProto(server));
  for (const ServerEntry& entry : entries) net::PrefetchAddress(entry.address);
  servers_->Update(entries);
}

void SessionEvents::OnResumed(const proto::HelloReply& reply, bool restarted, bool lost_tail) {
  locks_->OnResumed(reply, restarted);
  for (const uint64_t inode : reply.rejected_claims()) {
    if (claimed_open_.contains(inode)) holds_->NoteHeld(InodeId(inode));
  }
  // A new master grants a claimed write lease again if its return went unanswered, with the hold of OnReply.
  for (const InodeId inode : claimed_writes_) {
    const std::optional<NodeView> view = cache_->Peek(inode);
    if (restarted && view && view->attr.nlink == 0) holds_->NoteHeld(inode);
  }
  // A master that went back in time keeps its holds on what was claimed as open. They may be unknown here:
  // from an earlier open, or because the file has no name there.
  if (lost_tail) {
    for (const uint64_t inode : claimed_open_) holds_->NoteHeld(InodeId(inode));
  }
  purger_->PurgeRejected(reply, restarted, lost_tail);
}

void SessionEvents::OnSessionLost() {
  locks_->OnSessionLost();
  purger_->PurgeAll();
}

void SessionEvents::OnCommandsLost() { syncs_->OnCommandsLost(); }

void SessionEvents::OnMasterStopping() { workers_->Run(tell_times_); }

void SessionEvents::OnCapabilities(const proto::Capabilities& capabilities, bool renewal) {
  capabilities_->Take(capabilities);
  if (renewal) capabilities_->OnRenewed();
}

void SessionEvents::OnAccessed(const proto::AccessedOp& accessed) { cache_->ApplyAccessed(accessed); }

void SessionEvents::OnLockNotice(const proto::Notice& notice) {
  if (notice.has_lock_decided()) locks_->OnDecided(notice.lock_decided());
  if (notice.has_locks_lost()) locks_->OnLost(notice.locks_lost());
  if (notice.return_locks() != 0) locks_->OnReturn(InodeId(notice.return_locks()));
}

bool SessionEvents::MayHoldLocks() { return locks_->MayHoldAny(); }

void SessionEvents::AddLockClaims(proto::Hello* hello) { locks_->Claims(hello); }

}  // namespace cairn::client
