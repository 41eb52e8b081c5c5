#include "master/sessions/capability_mint.h"

#include <optional>
#include <string>

#include "master/runtime/conversions.h"
#include "master/servers/capability_keys.h"
#include "master/sessions/inode_access.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/state/state_machine.h"

namespace cairn::master {
namespace {

// What the session may do with a chunk because of one file that shows it.
std::optional<wire::Capability> CapabilityThrough(const InodeAccess& access, InodeId inode, ChunkId chunk,
                                                  const proto::ChunkRecord& record) {
  const Session& session = access.session;
  const auto file = InodeRecordOf(access.meta, inode);
  if (!file) return std::nullopt;
  const proto::VolumeAccess granted = session.rights.To(file->volume());
  if (granted == proto::ACCESS_NONE) return std::nullopt;
  wire::Capability capability{.volume = file->volume(), .chunk = chunk};
  if (granted == proto::ACCESS_WRITE && record.writer_session() == session.id.value()) {
    capability.Allow(wire::Right::kWrite);
    capability.epoch = Epoch(record.epoch());
  }
  if (!session.rights.pinned || access.Check(inode.value(), Need::kReadData).ok())
    capability.Allow(wire::Right::kRead);
  // A user with only write permission still has to sync the file's sealed chunks.
  if (capability.rights == 0 && !access.Check(inode.value(), Need::kWriteData).ok()) return std::nullopt;
  return capability;
}

}  // namespace

void CapabilityMint::Attach(const Session& session, proto::MasterMessage& message) {
  if (!Serves(session)) return;
  const proto::Reply& reply = message.reply();
  const bool reconfigured = message.notice().has_reconfigured();
  // Renewals tell an idle client of a new key.
  const bool wanted = message.has_renew_reply() || reconfigured || reply.entry().layout_size() > 0 ||
                      reply.has_layout() || reply.has_read_dir();
  if (!wanted || !Begin(session, message)) return;
  if (reconfigured) AddChunk(session, ChunkId(message.notice().reconfigured().layout().chunk()), message);
  AddLayouts(session, reply.entry().attr(), reply.entry().layout(), message);
  AddLayouts(session, reply.layout().attr(), reply.layout().chunks(), message);
  for (const proto::DirEntry& entry : reply.read_dir().entries())
    AddLayouts(session, entry.attr(), entry.layout(), message);
}

proto::MasterMessage CapabilityMint::Answer(const Session& session, const proto::Request& request) {
  proto::MasterMessage message;
  message.mutable_reply()->set_number(request.number());
  const auto& chunks = request.capabilities().chunks();
  if (static_cast<size_t>(chunks.size()) > wire::kMaxCapabilitiesAsked) {
    *message.mutable_reply()->mutable_status() = ToProto(Status(
        StatusCode::kInvalidArgument,
        "ask for at most " + std::to_string(wire::kMaxCapabilitiesAsked) + " chunk access tokens at a time"));
  } else if (Serves(session) && Begin(session, message)) {
    *message.mutable_capabilities()->mutable_replaced() = chunks;
    for (const uint64_t chunk : chunks) AddChunk(session, ChunkId(chunk), message);
  }
  return message;
}

bool CapabilityMint::Serves(const Session& session) const {
  return !session.principal.anonymous() && deps_.keys.signing_key() != nullptr;
}

bool CapabilityMint::Begin(const Session& session, proto::MasterMessage& message) {
  message.mutable_capabilities()->set_generation(deps_.keys.signing_key()->generation());
  if (!Unrestricted(session.rights)) return true;
  Add(session, {.rights = static_cast<uint8_t>(wire::Right::kCluster)}, message);
  return false;
}

void CapabilityMint::AddLayouts(const Session& session, const proto::Attr& attr, const Layouts& layouts,
                                proto::MasterMessage& message) {
  for (const proto::ChunkLayout& layout : layouts) {
    const ChunkId chunk(layout.chunk());
    if (!chunk) continue;
    if (!layout.has_sealed() || attr.inode() == 0 || session.rights.pinned) {
      AddChunk(session, chunk, message);
    } else if (session.rights.To(attr.volume()) != proto::ACCESS_NONE) {  // a listing costs no lookups
      Add(session,
          {.rights = static_cast<uint8_t>(wire::Right::kRead), .volume = attr.volume(), .chunk = chunk},
          message);
    }
  }
}

void CapabilityMint::AddChunk(const Session& session, ChunkId chunk, proto::MasterMessage& message) {
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record) return;
  const ShownReader shown(deps_.meta);
  const InodeAccess access{shown, deps_.leases, session};
  std::optional<wire::Capability> best;
  AnyFileOfChunk(deps_.meta, chunk, *record, [&](InodeId inode) {
    if (const auto capability = CapabilityThrough(access, inode, chunk, *record)) best = capability;
    return best && best->rights != 0;
  });
  if (best) Add(session, *best, message);
}

void CapabilityMint::Add(const Session& session, const wire::Capability& capability,
                         proto::MasterMessage& message) {
  const wire::Bytes bytes = wire::Encode(deps_.keys.signing_key()->Sign(session.principal, capability));
  message.mutable_capabilities()->add_granted(bytes.data(), bytes.size());
}

}  // namespace cairn::master
