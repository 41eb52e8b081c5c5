// Lists, describes, enables and disables feeds.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <string>

#include "master/feed/feed_op.h"

namespace cairn::master {

class ManageFeedOp final : public FeedOp {
 public:
  using FeedOp::FeedOp;

 private:
  Outcome Run() override;
  Status CheckMayDescribe(uint64_t volume) const;
  Status CheckMayChange(const Target& target) const;
  Status CheckLimits() const;
  Status Enable(const Target& target);
  Status Disable(const Target& target);
  proto::FeedInfo Describe(uint64_t volume) const;
  void AddEvent(const std::string& kind, uint64_t volume, const std::string& what);
};

}  // namespace cairn::master
