// Tells connected sessions and chunkservers that a master was added or removed.
//
// Thread-safety: core thread only.
#pragma once

#include "master/servers/server_registry.h"
#include "master/servers/server_sender.h"
#include "master/sessions/session_registry.h"
#include "master/sessions/session_sender.h"

namespace cairn::master {

inline void AnnounceDirectory(const proto::MasterDirectory& directory, const SessionRegistry& sessions,
                              SessionSender& to_sessions, const ServerRegistry& servers,
                              ServerSender& to_servers) {
  proto::MasterMessage notice;
  *notice.mutable_notice()->mutable_directory() = directory;
  for (const auto& [id, session] : sessions.all()) {
    if (session.learns_masters) to_sessions.Send(id, notice);
  }
  proto::MasterToChunkserver message;
  *message.mutable_directory() = directory;
  for (const auto& [id, server] : servers.all()) {
    if (server.features.Has(Feature::kMasterDirectory)) to_servers.SendToServer(id, message);
  }
}

}  // namespace cairn::master
