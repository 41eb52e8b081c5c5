// A watcher's two requests.
//
// A read examines at most 512 entries or 256 KiB, and waits up to 0.5 s for a match. It is woken 5 ms after a
// change, which batches both replies and log syncs.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "master/feed/feed_op.h"
#include "master/state/chunk_queries.h"

namespace cairn::master {

// A long poll for one page of changes.
class ReadFeedOp final : public FeedOp {
 public:
  ReadFeedOp(FeedCall call, FeedService& service);

 private:
  Outcome Run() override;

  FeedService& service_;
  const int64_t deadline_ns_;
  std::string since_;
  bool timer_set_ = false;
};

// Makes writers report their changes, as `ls -lR` would. Covers one page of the write leases.
class FlushFeedOp final : public FeedOp {
 public:
  using FeedOp::FeedOp;

 private:
  Outcome Run() override;
  proto::FeedReply RecallPage(uint64_t volume);

  std::optional<proto::FeedReply> reply_;
  std::vector<WriteLease> awaited_;
  int64_t deadline_ns_ = 0;
};

}  // namespace cairn::master
