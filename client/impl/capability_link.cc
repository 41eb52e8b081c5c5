#include "client/impl/capability_link.h"

#include <span>
#include <string>
#include <utility>

namespace cairn::client {

CapabilityLink::CapabilityLink(Session* session, CapabilityCache* cache) : cache_(cache) {
  if (cache_ == nullptr) return;
  cache_->SetAsk([session](uint64_t ticket, std::span<const ChunkId> chunks) {
    proto::Request request;
    request.mutable_capabilities()->set_ticket(ticket);
    for (const ChunkId chunk : chunks) request.mutable_capabilities()->add_chunks(chunk.value());
    session->Post(std::move(request), /*elsewhere=*/true);
  });
}

CapabilityLink::~CapabilityLink() {
  if (cache_ != nullptr) cache_->SetAsk(nullptr);
}

void CapabilityLink::Take(const proto::Capabilities& capabilities) {
  if (cache_ == nullptr) return;
  CapabilityCache::Grant grant{.generation = capabilities.generation()};
  for (const std::string& bytes : capabilities.granted()) {
    const Result<wire::Capability> capability = wire::DecodeCapability(std::as_bytes(std::span(bytes)));
    if (capability.ok()) grant.granted.push_back(*capability);
  }
  for (const uint64_t chunk : capabilities.replaced()) grant.replaced.emplace_back(chunk);
  cache_->Take(grant);
}

void CapabilityLink::OnReply(const proto::CapabilitiesOp& asked, const proto::Reply& reply) {
  if (reply.status().code() == 0) {
    cache_->OnAnswered(asked.ticket());
  } else {
    cache_->OnUnanswered();
  }
}

void CapabilityLink::OnRenewed() {
  if (cache_ != nullptr) cache_->OnRenewed();
}

}  // namespace cairn::client
