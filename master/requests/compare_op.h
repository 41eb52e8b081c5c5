// A reader's request to compare the replicas of a chunk (compare.proto).
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <memory>
#include <utility>

#include "master/repair/content_comparer.h"
#include "master/requests/request_op.h"

namespace cairn::master {

class CompareOp final : public RequestOp {
 public:
  CompareOp(ContentComparer& comparer, const RequestOp::Deps& base, SessionId asking, proto::Request request)
      : RequestOp(base, asking, std::move(request)), comparer_(comparer), time_(base.time) {}

 protected:
  Progress Try() override;
  bool Changes() const override { return false; }

 private:
  Status Begin();

  ContentComparer& comparer_;
  const RoundClock& time_;
  std::shared_ptr<const ContentComparer::Outcome> outcome_;
  int64_t deadline_ns_ = 0;
};

}  // namespace cairn::master
