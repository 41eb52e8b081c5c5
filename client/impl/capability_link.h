// Connects the capability cache to the session, for as long as both exist.
//
// Thread-safety: called by the session's reader.
#pragma once

#include "client/access/capability_cache.h"
#include "client/session/session.h"

namespace cairn::client {

class CapabilityLink {
 public:
  // `cache` is null for a client without a data path.
  CapabilityLink(Session* session, CapabilityCache* cache);
  ~CapabilityLink();
  CapabilityLink(const CapabilityLink&) = delete;
  CapabilityLink& operator=(const CapabilityLink&) = delete;

  void Take(const proto::Capabilities& capabilities);
  void OnReply(const proto::CapabilitiesOp& asked, const proto::Reply& reply);
  void OnRenewed();

 private:
  CapabilityCache* const cache_;
};

}  // namespace cairn::client
