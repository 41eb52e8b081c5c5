// Which chunkservers have answered since a request arrived.
//
// Heartbeats notice a frozen or cut-off server only after seconds. A write that began meanwhile would change
// the copies that are left without reaching its quorum, and nobody could read the sealed stamp any more. So a
// sealed chunk is opened only after its members have answered.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <utility>

#include "common/ids.h"
#include "master/servers/commander.h"

namespace cairn::master {

class RollCall {
 public:
  // Does nothing if the server has answered or is being asked. `on_answer` may run after this object is gone.
  void Ask(Commander& commander, ServerId server, ChunkId chunk, int64_t deadline_ns,
           std::function<void()> on_answer) {
    if (answered_ == nullptr) answered_ = std::make_shared<std::map<ServerId, bool>>();
    if (!answered_->emplace(server, false).second) return;
    proto::ChunkCommand command;
    command.set_chunk(chunk.value());
    command.mutable_query();
    auto done = [answered = answered_, server, tell = std::move(on_answer)](const CommandOutcome& outcome) {
      if (!outcome.answered) {
        answered->erase(server);
        return;
      }
      (*answered)[server] = true;
      tell();
    };
    commander.Send(server, std::move(command), deadline_ns, std::move(done));
  }

  bool Answered(ServerId server) const {
    return answered_ != nullptr && answered_->contains(server) && answered_->at(server);
  }

 private:
  std::shared_ptr<std::map<ServerId, bool>> answered_;  // most requests ask nobody
};

}  // namespace cairn::master
