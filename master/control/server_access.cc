#include "master/control/server_access.h"

#include <string>
#include <utility>

#include "master/access/access_state.h"
#include "master/access/rights.h"
#include "master/control/server_membership.h"
#include "master/log/outbox.h"
#include "master/runtime/conversions.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

Status CheckChunkserver(const MetaReader& meta, const security::Principal& peer) {
  CAIRN_ASSIGN_OR_RETURN(const Rights rights, RightsOf(meta, peer));
  if (peer.anonymous() || peer.role == security::Role::kChunkserver) return Status::Ok();
  return {StatusCode::kAccessDenied, security::DescribeIdentity(rights.name) +
                                         " is not a chunkserver's; join with a token of role chunkserver"};
}

void ServerAccess::Start() {
  deps_.access.Subscribe([this](const AccessChange& change) {
    if (change.kind != AccessChange::Kind::kGrants) DisconnectRefused();
  });
}

bool ServerAccess::Admit(const Event& event) {
  const auto* received = std::get_if<ServerMessageEvent>(&event);
  if (received == nullptr || deps_.servers.FindByChannel(received->channel.get()) != nullptr) return true;
  const Status allowed = CheckChunkserver(deps_.meta, received->channel->principal());
  if (allowed.ok()) return true;
  proto::MasterToChunkserver refusal;
  *refusal.mutable_register_reply()->mutable_status() = ToProto(allowed);
  deps_.outbox.ToServer(received->channel, std::move(refusal));
  deps_.outbox.AfterCommit([channel = received->channel, allowed] { channel->Close(allowed); });
  return false;
}

void ServerAccess::DisconnectRefused() {
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.channel == nullptr) continue;
    if (const Status allowed = CheckChunkserver(deps_.meta, server.channel->principal()); !allowed.ok())
      deps_.membership.Down(*deps_.servers.Find(id), allowed.message());
  }
}

}  // namespace cairn::master
