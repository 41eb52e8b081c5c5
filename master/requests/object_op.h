// Answers an ObjectRequest. The page is chosen once; then its files that are being written are recalled and
// read again. Starting over instead could go on for as long as somebody creates files.
//
// Thread-safety: core thread only.
#pragma once

#include <optional>
#include <vector>

#include "master/requests/read_op.h"
#include "proto/cairn/objects.pb.h"

namespace cairn::master {

class AccessState;

class ObjectOp final : public RequestOp {
 public:
  ObjectOp(const ReadOp::Deps& deps, const AccessState& access, const RequestOp::Deps& base,
           const InodeWaits::Deps& waits, SessionId asking, proto::Request request)
      : RequestOp(base, asking, std::move(request)),
        deps_(deps),
        access_(access),
        waits_(waits, *this, wait_limit_) {}

 protected:
  bool Changes() const override { return false; }
  Progress Try() override;

 private:
  Result<proto::ObjectReply> Query();
  // False: the request waits, or *failure is set.
  bool Settle(proto::ObjectEntry* entry, Status* failure);

  const ReadOp::Deps& deps_;
  const AccessState& access_;
  InodeWaits waits_;
  proto::ObjectRequest call_;
  std::optional<proto::ObjectReply> page_;
  std::vector<int> unsettled_;  // indexes of its entries
};

}  // namespace cairn::master
