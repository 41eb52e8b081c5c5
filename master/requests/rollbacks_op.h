// Tells a sync or a transaction which of its files a power cut has rolled back (proto::RollbacksOp).
//
// Thread-safety: core thread only.
#pragma once

#include <utility>

#include "master/requests/inode_waits.h"
#include "master/requests/request_op.h"

namespace cairn::master {

class RollbacksRequestOp final : public RequestOp {
 public:
  RollbacksRequestOp(const InodeWaits::Deps& deps, const RequestOp::Deps& base, SessionId asking,
                     proto::Request request)
      : RequestOp(base, asking, std::move(request)), deps_(deps) {}

 protected:
  Progress Try() override;
  bool Changes() const override { return false; }

 private:
  bool MayHearOf(InodeId inode) const;
  Progress List();
  Progress MarkTold();

  const InodeWaits::Deps& deps_;
};

}  // namespace cairn::master
