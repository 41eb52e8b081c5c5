// Requests about file locks: LockOp, TestLockOp, CancelLockOp and ReturnLocksOp.
//
// Thread-safety: core thread only.
#pragma once

#include <utility>

#include "master/requests/request_op.h"
#include "master/runtime/operation.h"
#include "master/sessions/holder_questions.h"

namespace cairn::master {

class FileLocks;
class MetaReader;

class FileLockOp final : public RequestOp {
 public:
  struct Deps {
    const MetaReader& meta;
    FileLocks& file_locks;
  };

  FileLockOp(const Deps& deps, const RequestOp::Deps& base, SessionId asking, proto::Request request)
      : RequestOp(base, asking, std::move(request)), deps_(deps) {}

 protected:
  Progress Try() override;

 private:
  Progress Lock();
  Progress Test();

  const Deps& deps_;
  HolderQuestions::Inquiry inquiry_;
};

}  // namespace cairn::master
