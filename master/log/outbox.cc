#include "master/log/outbox.h"

#include <algorithm>
#include <iterator>

namespace cairn::master {

void Outbox::ToSessionEarly(std::shared_ptr<SessionChannel> channel, proto::MasterMessage message) {
  Output& output = in_flight_.Holds(channel.get()) || open_.Holds(channel.get()) ? open_ : early_;
  output.to_sessions.emplace_back(std::move(channel), std::move(message));
}

proto::MasterMessage& Outbox::FirstTo(const std::shared_ptr<SessionChannel>& channel) {
  for (auto& [to, message] : open_.to_sessions) {
    if (to == channel) return message;
  }
  return open_.to_sessions.emplace_back(channel, proto::MasterMessage()).second;
}

void Outbox::DiscardMessages() {
  for (Output* output : {&early_, &in_flight_, &open_}) output->DiscardMessages();
}

bool Outbox::Output::Holds(const SessionChannel* channel) {
  for (; indexed_ < to_sessions.size(); ++indexed_) channels_.insert(to_sessions[indexed_].first.get());
  return channels_.contains(channel);
}

void Outbox::Output::DiscardMessages() {
  to_sessions.clear();
  to_servers.clear();
  if (std::exchange(indexed_, 0) != 0) channels_.clear();
}

void Outbox::Output::Append(Output later) {
  std::ranges::move(later.to_sessions, std::back_inserter(to_sessions));
  std::ranges::move(later.to_servers, std::back_inserter(to_servers));
  std::ranges::move(later.calls, std::back_inserter(calls));
}

void Outbox::Output::Release(uint64_t durable_index) {
  // A server should know the class of a chunk before its writer arrives.
  for (auto& [channel, message] : to_servers) channel->Send(std::move(message));
  for (auto& [channel, message] : to_sessions) {
    message.set_durable_index(durable_index);
    channel->Send(std::move(message));
  }
  DiscardMessages();
  for (const auto& call : std::exchange(calls, {})) call();
}

}  // namespace cairn::master
