// Output that waits for the commit of the open batch. Any component may add to it; only the CommitPipeline
// can release it. Output of a term that ends before its commit is never sent.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <unordered_set>
#include <utility>
#include <vector>

#include "master/runtime/channels.h"

namespace cairn::master {

class Outbox {
 public:
  void ToSession(std::shared_ptr<SessionChannel> channel, proto::MasterMessage message) {
    open_.to_sessions.emplace_back(std::move(channel), std::move(message));
  }
  // For a message that depends on no uncommitted change. It waits only behind earlier ones to its channel.
  void ToSessionEarly(std::shared_ptr<SessionChannel> channel, proto::MasterMessage message);
  void ToServer(std::shared_ptr<ServerChannel> channel, proto::MasterToChunkserver message) {
    open_.to_servers.emplace_back(std::move(channel), std::move(message));
  }
  // Runs `call` after the messages were sent.
  void AfterCommit(std::function<void()> call) { open_.calls.push_back(std::move(call)); }

  // The first message that waits for `channel`; an empty one is added if there is none.
  proto::MasterMessage& FirstTo(const std::shared_ptr<SessionChannel>& channel);
  void DiscardMessages();

 private:
  friend class CommitPipeline;
  // What waits for one batch.
  class Output {
   public:
    bool Holds(const SessionChannel* channel);
    void Release(uint64_t durable_index);
    void Append(Output later);

    std::vector<std::pair<std::shared_ptr<SessionChannel>, proto::MasterMessage>> to_sessions;
    std::vector<std::pair<std::shared_ptr<ServerChannel>, proto::MasterToChunkserver>> to_servers;
    std::vector<std::function<void()>> calls;

    void DiscardMessages();

   private:
    std::unordered_set<const SessionChannel*> channels_;  // of the first `indexed_` messages
    size_t indexed_ = 0;
  };

  // In the order of their release.
  Output early_;
  Output in_flight_;
  Output open_;
};

}  // namespace cairn::master
