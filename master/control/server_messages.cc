#include "master/control/server_messages.h"

#include "common/log.h"
#include "master/chunks/forgotten_writes.h"
#include "master/control/server_membership.h"
#include "master/log/outbox.h"
#include "master/repair/replica_audit.h"
#include "master/repair/stripes.h"
#include "master/runtime/conversions.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/servers/server_sender.h"

namespace cairn::master {

namespace {

// After a start every chunkserver reports all that it has, and clients want to go on: so long a round looks at reports.
constexpr int64_t kReportsNanos = 2 * kNanosPerMilli;
// Background copies rest between their steps.
constexpr int64_t kCommandTimeoutsPerSyncStep = 6;

}  // namespace

void ServerMessages::Receive(ServerMessageEvent event) {
  if (WaitsWithReports(event)) {
    ++reports_of_[event.channel.get()];
    reports_.push_back(std::move(event));
    return;
  }
  Handle(event.channel, *event.message);
  deps_.outbox.AfterCommit([channel = event.channel] { channel->Consumed(); });
}

bool ServerMessages::WaitsWithReports(const ServerMessageEvent& event) const {
  if (event.message->has_heartbeat() || event.message->has_result() || event.message->has_written_in()) return false;
  return (event.message->has_report() && !event.message->report().by_digests()) || reports_of_.contains(event.channel.get());
}

void ServerMessages::RunReports() {
  const int64_t until = deps_.time.clock().NowNanos() + kReportsNanos;
  while (!reports_.empty()) {
    const ServerMessageEvent event = std::move(reports_.front());
    reports_.pop_front();
    if (const auto of = reports_of_.find(event.channel.get()); --of->second == 0) reports_of_.erase(of);
    Handle(event.channel, *event.message);
    deps_.outbox.AfterCommit([channel = event.channel] { channel->Consumed(); });
    if (deps_.time.clock().NowNanos() >= until) return;
  }
}

void ServerMessages::ExpireSilent(int64_t heard_ns) {
  for (ServerId silent : deps_.servers.Silent(heard_ns)) {
    if (reports_of_.contains(deps_.servers.Find(silent)->channel.get()))
      continue;  // what it says is not even looked at
    deps_.membership.Down(
        *deps_.servers.Find(silent),
        "no heartbeat for " + FormatSeconds(deps_.options.server_silence_ms * kNanosPerMilli));
  }
}

void ServerMessages::Handle(const std::shared_ptr<ServerChannel>& channel, proto::ChunkserverMessage& message) {
  if (message.has_register_()) {
    deps_.membership.OnRegister(channel, message.register_());
    return;
  }
  if (message.has_loading()) return deps_.membership.OnLoading(channel, message.loading());
  ServerInfo* server = deps_.servers.FindByChannel(channel.get());
  if (server == nullptr) {
    channel->Close(
        Status(StatusCode::kFailedPrecondition, "not registered on this stream; send Register first"));
    return;
  }
  switch (message.kind_case()) {
    case proto::ChunkserverMessage::kHeartbeat:
      deps_.membership.OnHeartbeat(*server, message.heartbeat());
      deps_.commander.OnSyncsAdvanced(
          server->id, {message.heartbeat().advancing_syncs().begin(), message.heartbeat().advancing_syncs().end()},
          deps_.time.now() + kCommandTimeoutsPerSyncStep * deps_.options.command_timeout_ms * kNanosPerMilli);
      break;
    case proto::ChunkserverMessage::kReport:
      deps_.audit.OnReport(server->id, message.report());
      break;
    case proto::ChunkserverMessage::kResult:
      deps_.commander.OnResult(server->id, message.result());
      break;
    case proto::ChunkserverMessage::kWrittenIn:
      deps_.forgotten.OnAnswer(server->id, message.written_in());
      break;
    case proto::ChunkserverMessage::kLocateStripe: {
      proto::MasterToChunkserver answer;
      *answer.mutable_stripe() = deps_.stripes.Locate(ChunkId(message.locate_stripe()));
      deps_.to_servers.SendToServer(server->id, std::move(answer));
      break;
    }
    case proto::ChunkserverMessage::kDamage:
      deps_.audit.OnDamage(server->id, message.damage());
      break;
    default:
      channel->Close(Status(StatusCode::kMalformed, "an empty message"));
  }
}

}  // namespace cairn::master
