// Reads: answered from the metadata; where attributes or layout are shown, a writer elsewhere is lowered
// first so that they are right.
//
// Thread-safety: core thread only.
#pragma once

#include <utility>

#include "master/requests/inode_waits.h"
#include "master/requests/request_op.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class ForgottenWrites;
class LeaseBroker;
class MetaReader;
class MetadataLog;
class Recoveries;
class RefusalLog;
class ServerRegistry;

class ReadOp final : public RequestOp {
 public:
  struct Deps {
    const MetadataLog& log;
    const MetaReader& meta;
    const ServerRegistry& servers;
    LeaseBroker& broker;
    ForgottenWrites& forgotten;
    Recoveries& recoveries;
    const RefusalLog& refusals;
  };

  ReadOp(const Deps& deps, const RequestOp::Deps& base, const InodeWaits::Deps& waits, SessionId asking,
         proto::Request request)
      : RequestOp(base, asking, std::move(request)), deps_(deps), waits_(waits, *this, wait_limit_) {}

 protected:
  bool Changes() const override { return false; }
  Progress Try() override;

 private:
  Progress TryLookup();
  Progress TryGetAttr();
  Progress TryReadDir();
  Progress TryLayout();
  Progress TryGetXattr();
  Progress TryStatFs();

  const Deps& deps_;
  InodeWaits waits_;
};

}  // namespace cairn::master
