// Tells a session the totals and quotas of a directory. Totals are given only where the caller would find the
// same by a walk, so they reveal nothing that permissions hide.
//
// Thread-safety: core thread only.
#pragma once

#include <string>
#include <utility>

#include "master/quota/writer_wait.h"
#include "master/requests/request_op.h"
#include "master/state/tenants/usage_records.h"

namespace cairn::master {

class UsageRequestOp final : public RequestOp {
 public:
  UsageRequestOp(const QuotaDeps& deps, const RequestOp::Deps& base, SessionId asking, proto::Request request)
      : RequestOp(base, asking, std::move(request)), deps_(deps), writers_(deps, *this) {}
  std::string WaitReason() const override { return "usage totals wait for writers"; }

 protected:
  bool Changes() const override { return false; }
  Progress Try() override;

 private:
  bool MaySee(const Usage& below) const;

  const QuotaDeps& deps_;
  WriterWait writers_;
  bool recalled_ = false;
};

}  // namespace cairn::master
