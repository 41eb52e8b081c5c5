#include "master/servers/server_sender.h"

#include <utility>

#include "master/log/outbox.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

void ServerSender::SendToServer(ServerId id, proto::MasterToChunkserver message) {
  const ServerInfo* server = deps_.servers.Find(id);
  if (server == nullptr || server->channel == nullptr) return;
  deps_.outbox.ToServer(server->channel, std::move(message));
}

}  // namespace cairn::master
