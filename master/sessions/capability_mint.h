// Issues chunk capabilities as messages leave for a session (docs/design/security.md). None is ever stored,
// so a repeated reply carries the rights and the key of the present.
//
// Thread-safety: core thread only.
#pragma once

#include "common/ids.h"
#include "common/wire/capabilities.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class CapabilityKeys;
class LeaseTable;
class MetaReader;
struct Session;

class CapabilityMint {
 public:
  struct Deps {
    const MetaReader& meta;
    CapabilityKeys& keys;
    const LeaseTable& leases;
  };

  explicit CapabilityMint(const Deps& deps) : deps_(deps) {}

  // Adds a capability for each layout in the message, with the session's present rights.
  void Attach(const Session& session, proto::MasterMessage& message);
  // The reply to a CapabilitiesOp.
  proto::MasterMessage Answer(const Session& session, const proto::Request& request);

 private:
  using Layouts = google::protobuf::RepeatedPtrField<proto::ChunkLayout>;

  bool Serves(const Session& session) const;
  // False: the session has got the cluster-wide capability, and needs no other.
  bool Begin(const Session& session, proto::MasterMessage& message);
  void AddLayouts(const Session& session, const proto::Attr& attr, const Layouts& layouts,
                  proto::MasterMessage& message);
  void AddChunk(const Session& session, ChunkId chunk, proto::MasterMessage& message);
  void Add(const Session& session, const wire::Capability& capability, proto::MasterMessage& message);

  const Deps deps_;
};

}  // namespace cairn::master
