#include "master/log/outbox.h"

namespace cairn::master {

proto::MasterMessage& Outbox::FirstTo(const std::shared_ptr<SessionChannel>& channel) {
  for (auto& [to, message] : to_sessions_) {
    if (to == channel) return message;
  }
  return to_sessions_.emplace_back(channel, proto::MasterMessage()).second;
}

void Outbox::DiscardMessages() {
  to_sessions_.clear();
  to_servers_.clear();
}

void Outbox::Release(uint64_t durable_index) {
  for (auto& [channel, message] : to_sessions_) {
    message.set_durable_index(durable_index);
    channel->Send(std::move(message));
  }
  for (auto& [channel, message] : to_servers_) channel->Send(std::move(message));
  DiscardMessages();
  for (const auto& call : std::exchange(calls_, {})) call();
}

}  // namespace cairn::master
