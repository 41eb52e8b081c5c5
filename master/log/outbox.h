// Output that waits for the commit of the open batch. Any component may add to it; only the CommitPipeline
// can release it. Output of a term that ends before its commit is never sent.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "master/runtime/channels.h"

namespace cairn::master {

class Outbox {
 public:
  void ToSession(std::shared_ptr<SessionChannel> channel, proto::MasterMessage message) {
    to_sessions_.emplace_back(std::move(channel), std::move(message));
  }
  void ToServer(std::shared_ptr<ServerChannel> channel, proto::MasterToChunkserver message) {
    to_servers_.emplace_back(std::move(channel), std::move(message));
  }
  // Runs `call` after the messages were sent.
  void AfterCommit(std::function<void()> call) { calls_.push_back(std::move(call)); }

  // The first message that waits for `channel`; an empty one is added if there is none.
  proto::MasterMessage& FirstTo(const std::shared_ptr<SessionChannel>& channel);
  void DiscardMessages();

 private:
  friend class CommitPipeline;
  void Release(uint64_t durable_index);

  std::vector<std::pair<std::shared_ptr<SessionChannel>, proto::MasterMessage>> to_sessions_;
  std::vector<std::pair<std::shared_ptr<ServerChannel>, proto::MasterToChunkserver>> to_servers_;
  std::vector<std::function<void()>> calls_;
};

}  // namespace cairn::master
