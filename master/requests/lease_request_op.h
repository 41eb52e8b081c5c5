// Grants a read or write lease (LeaseOp), after recalling those that conflict with it.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "master/quota/quota_check.h"
#include "master/requests/chunk_opener.h"
#include "master/requests/inode_waits.h"
#include "master/requests/request_op.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class CommitPipeline;
class ForgottenWrites;
class IdAllocator;
class LeaseBroker;
class LeaseTable;
class MetaReader;
class Recoveries;
class RepairManager;
class RoundClock;
class Scheduler;
class SpaceGuard;

class LeaseRequestOp final : public RequestOp {
 public:
  struct Deps {
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    const SpaceGuard& space;
    LeaseTable& leases;
    LeaseBroker& broker;
    ForgottenWrites& forgotten;
    Recoveries& recoveries;
    const RepairManager& repair;
    const QuotaDeps& quota;
  };

  LeaseRequestOp(const Deps& deps, const RequestOp::Deps& base, const InodeWaits::Deps& waits,
                 const ChunkOpener::Deps& opener, SessionId asking, proto::Request request)
      : RequestOp(base, asking, std::move(request)),
        deps_(deps),
        waits_(waits, *this, wait_limit_),
        opener_(opener, *this, request_, wait_limit_) {}

  bool TakesTurns() const override { return request_.lease().mode() == proto::LEASE_WRITE; }

 protected:
  Progress Try() override;

 private:
  Progress GrantDirectory(InodeId inode);
  Progress GrantWrite(InodeId inode);
  void AnnounceIfPossible(InodeId inode);
  // Places what the command needs and applies it; nullopt: it was applied.
  std::optional<Progress> ApplyPlaced(InodeId inode, proto::LogCommand command);
  Result<proto::LayoutResult> WantedLayout(InodeId inode) const;
  Progress Answer(InodeId inode);
  Status EmptyWithoutRoom(InodeId inode);
  bool AwaitsRoll(InodeId inode);

  const Deps& deps_;
  InodeWaits waits_;
  ChunkOpener opener_;
  QuotaCheck quota_{deps_.quota, *this, request_};
  bool truncated_ = false;
  int64_t roll_until_ns_ = 0;
  std::pair<uint64_t, uint64_t> reserved_;  // inode numbers, as first and end
  uint64_t reserved_index_ = 0;
  uint64_t emptied_index_ = 0;  // log index of EmptyWithoutRoom
};

}  // namespace cairn::master
