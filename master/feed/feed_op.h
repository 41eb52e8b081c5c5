// The base of the operations that answer a FeedRequest. It holds each answer until the state that it was made
// from is durable. The operations check rights themselves, at every step.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "master/feed/feed_service.h"
#include "master/requests/request_op.h"
#include "proto/cairn/feed.pb.h"

namespace cairn::master {

struct FeedCall {
  const FeedService::Deps& deps;
  SessionId session;
  proto::Request envelope;
  proto::FeedRequest request;
};

class FeedOp : public RequestOp {
 public:
  explicit FeedOp(FeedCall call);

 protected:
  // nullopt: it waits, and has arranged to be woken.
  using Outcome = Result<std::optional<proto::FeedReply>>;
  // One evaluation from the start.
  virtual Outcome Run() = 0;

  // What call_.path() names.
  struct Target {
    uint64_t volume = 0;
    std::vector<std::string_view> names;
  };
  Result<Target> FindTarget() const;
  static uint64_t RootOf(uint64_t volume) { return volume == 0 ? kRootInode.value() : volume; }
  // The feed that covers the path, if the caller may watch it now. The path need not exist.
  Result<proto::FeedRecord> FindWatchedFeed() const;

  const FeedService::Deps& deps_;
  const proto::FeedRequest call_;

 private:
  Progress Try() final;
  Status CheckMayList(const Target& target) const;

  std::optional<proto::Reply> held_reply_;
  uint64_t held_until_index_ = 0;
};

}  // namespace cairn::master
