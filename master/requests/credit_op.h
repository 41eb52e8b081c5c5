// Answers a writer that needs more credit. When a quota has no room, it recalls all writers below it, and
// refuses only if what they report still leaves too little. A request without needed_bytes never waits.
//
// Thread-safety: core thread only.
#pragma once

#include <string>
#include <utility>

#include "master/quota/writer_wait.h"
#include "master/requests/request_op.h"

namespace cairn::master {

class CreditRequestOp final : public RequestOp {
 public:
  CreditRequestOp(const QuotaDeps& deps, const RequestOp::Deps& base, SessionId asking,
                  proto::Request request)
      : RequestOp(base, asking, std::move(request)), deps_(deps), writers_(deps, *this) {}
  std::string WaitReason() const override { return "a write waits for other writers below its quota"; }

 protected:
  bool Changes() const override { return false; }
  Progress Try() override;

 private:
  Progress AwaitWriters();
  Progress Answer(uint64_t total_bytes);

  const QuotaDeps& deps_;
  WriterWait writers_;
  InodeId recalled_quota_;
};

}  // namespace cairn::master
