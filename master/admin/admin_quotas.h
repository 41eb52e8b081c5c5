// Lists, sets and removes quotas for administrators.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>

#include "common/ids.h"
#include "common/status.h"
#include "proto/cairn/quota.pb.h"

namespace cairn::master {

class CommitPipeline;
class CreditTable;
class EventLog;
class MetaReader;

class QuotaAdmin {
 public:
  struct Deps {
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    CreditTable& credits;
  };

  explicit QuotaAdmin(const Deps& deps) : deps_(deps) {}

  // A change is answered when it is durable.
  void Answer(const proto::QuotasRequest& request, std::function<void(proto::QuotasResponse)> done);

 private:
  Result<proto::QuotaInfo> Change(const proto::QuotasRequest& request);

  const Deps deps_;
};

}  // namespace cairn::master
