// Changes of the namespace: recalls what others hold, deletes by quorum where a file loses its last name,
// applies.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "master/chunks/delete_procedure.h"
#include "master/quota/quota_check.h"
#include "master/requests/chunk_opener.h"
#include "master/requests/inode_waits.h"
#include "master/requests/request_op.h"
#include "master/runtime/operation.h"
#include "master/state/state_machine.h"

namespace cairn::master {

class ServerRegistry;
class CommitPipeline;
class DeleteAhead;
class IdAllocator;
class LeaseBroker;
class MetaReader;
class Reconfigurations;
class Recoveries;
class RefusalLog;
class RoundClock;
class Scheduler;
class SessionRegistry;
class SizeChanges;
class SpaceGuard;

class MutationOp final : public RequestOp {
 public:
  struct Deps {
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    const SpaceGuard& space;
    const SessionRegistry& sessions;
    LeaseBroker& broker;
    Reconfigurations& reconfigurations;
    Deletes& deletes;
    Recoveries& recoveries;
    RefusalLog& refusals;
    SizeChanges& size_changes;
    DeleteAhead& delete_ahead;
    const QuotaDeps& quota;
    const ServerRegistry& servers;
  };

  MutationOp(const Deps& deps, const RequestOp::Deps& base, const InodeWaits::Deps& waits,
             const ChunkOpener::Deps& opener, SessionId asking, proto::Request request)
      : RequestOp(base, asking, std::move(request)),
        deps_(deps),
        waits_(waits, *this, wait_limit_),
        opener_(opener, *this, request_, wait_limit_) {}

  Progress Step() override;
  std::string WaitReason() const override;

 protected:
  Progress Try() override;
  void Abandon() override;

 private:
  bool BuildCommand(proto::LogCommand* command) const;
  bool NeedsRecalls() const;
  bool FreesSpace() const;
  InodeId ParentForPlacement() const;
  bool Unimpeded(const Effects& effects, Status* failure);
  bool StillImpeded();
  // Returns why the delete cannot start now, or "" if it has started.
  std::string StartDelete(const Effects& effects);
  void TakePrepared(const Effects& effects);
  void UnlockVictims();
  // Fast path for creates. Returns nullopt, changing nothing, if the request must wait.
  std::optional<Progress> CreateAtOnce(const proto::LogCommand& command);
  // The same for the unlink of a file whose tombstones are there already.
  std::optional<Progress> UnlinkAtOnce(proto::LogCommand& command);
  // The same for changes that remove no file.
  std::optional<Progress> ChangeAtOnce(proto::LogCommand& command);
  Progress ApplyNow(const Effects& preview, proto::LogCommand command);
  Progress ReplyAfterCut();
  // Wakes the waiters on the inodes in `touched`, and sends the reply in `result`.
  Progress Applied(const Effects& touched, ApplyResult& result);

  const Deps& deps_;
  InodeWaits waits_;
  ChunkOpener opener_;
  QuotaCheck quota_{deps_.quota, *this, request_};
  std::shared_ptr<DeleteProcedure> procedure_;
  // The inodes on which others held conflicting leases, and whether each is being deleted.
  std::map<InodeId, bool> impeded_;
  std::vector<InodeId> victims_;           // locked during the quorum delete
  std::vector<InodeId> directories_;       // that the change concerns, for as long as the delete is prepared
  int64_t held_up_since_ns_ = 0;           // the delete cannot begin
  std::optional<proto::Reply> truncated_;  // the answer, while the chunks are dropped in slices
  bool tried_at_once_ = false;
};

}  // namespace cairn::master
