// Routes what the session receives to the parts that act on it. Anything that may block goes to a worker.
//
// Thread-safety: called by the session's reader only, as SessionObserver describes.
#pragma once

#include <cstdint>
#include <unordered_set>
#include <vector>

#include "client/cache/lease_cache.h"
#include "client/files/kernel_invalidator.h"
#include "client/files/lease_evictor.h"
#include "client/files/lease_gate.h"
#include "client/files/lease_purger.h"
#include "client/files/open_file_table.h"
#include "client/files/open_holds.h"
#include "client/files/recall_handler.h"
#include "client/impl/capability_link.h"
#include "client/io/scheduler.h"
#include "client/io/server_directory.h"
#include "client/locks/lock_client.h"
#include "client/ops/sync_ops.h"
#include "client/session/session.h"

namespace cairn::client {

class SessionEvents final : public SessionObserver {
 public:
  // Only stores the pointers, so the parts may be constructed later. `servers` may be null.
  SessionEvents(LeaseCache* cache, LockClient* locks, OpenFileTable* files, OpenHolds* holds, LeaseGate* gate,
                KernelInvalidator* kernel, RecallHandler* recalls, LeasePurger* purger, LeaseEvictor* evictor,
                CommitSender* commits, SyncOps* syncs, Scheduler* workers, CapabilityLink* capabilities,
                ServerDirectory* servers, std::function<void()> tell_times);

  ResumeClaims Claims(bool resuming) override;
  void OnReply(const proto::Request& request, const proto::Reply& reply, bool sent_again) override;
  void OnUnawaited(const proto::Reply& reply) override;
  void OnAnswerRepeated(const proto::RecallReply& answer) override;
  void OnRecall(const proto::Recall& recall) override;
  void OnReconfigured(const proto::Reconfigured& notice) override;
  void OnServers(const google::protobuf::RepeatedPtrField<proto::ServerAddress>& servers) override;
  void OnGreeted(const proto::HelloReply& reply) override {
    cache_->SetMaster(reply);
    recalls_->OnGreeted(reply);
  }
  void OnResumed(const proto::HelloReply& reply, bool restarted, bool lost_tail) override;
  void OnSessionLost() override;
  void OnCommandsLost() override;
  void OnMasterStopping() override;
  void OnCapabilities(const proto::Capabilities& capabilities, bool renewal) override;
  void OnAccessed(const proto::AccessedOp& accessed) override;
  void OnLockNotice(const proto::Notice& notice) override;
  bool MayHoldLocks() override;
  void AddLockClaims(proto::Hello* hello) override;

 private:
  LeaseCache* const cache_;
  LockClient* const locks_;
  OpenFileTable* const files_;
  OpenHolds* const holds_;
  LeaseGate* const gate_;
  KernelInvalidator* const kernel_;
  RecallHandler* const recalls_;
  LeasePurger* const purger_;
  LeaseEvictor* const evictor_;
  CommitSender* const commits_;
  SyncOps* const syncs_;
  Scheduler* const workers_;
  CapabilityLink* const capabilities_;
  ServerDirectory* const servers_;
  const std::function<void()> tell_times_;     // blocks
  std::unordered_set<uint64_t> claimed_open_;  // LeaseClaim.open in the last Hello
  std::vector<InodeId> claimed_writes_;
};

}  // namespace cairn::client
