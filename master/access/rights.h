// What a principal may do, according to the metadata (docs/design/security.md).
//
// Thread-safety: as the reader.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "common/security/principal.h"
#include "common/status.h"
#include "proto/cairn/types.pb.h"

namespace cairn::master {

class MetaReader;

struct Rights {
  proto::VolumeAccess To(uint64_t volume) const {
    const auto found = volumes.find(volume);
    return found != volumes.end() && found->second > all_volumes ? found->second : all_volumes;
  }

  std::string name;  // for events and refusals
  proto::AdminLevel admin = proto::ADMIN_NONE;
  proto::VolumeAccess all_volumes = proto::ACCESS_NONE;
  std::map<uint64_t, proto::VolumeAccess> volumes;  // 0 is the root volume
  std::optional<proto::Credentials> pinned;         // a user always acts with these
  bool provisioner = false;
};

security::Mode SecurityModeOf(const MetaReader& meta);
// kAccessDenied, saying what to do, for a revoked or unknown identity, and for an anonymous peer when
// security is enforced. Otherwise an anonymous peer has what it had in an open cluster: all volumes, and
// ADMIN_VIEW.
Result<Rights> RightsOf(const MetaReader& meta, const security::Principal& principal);
// The same for principals that have no record; nullopt for the others.
std::optional<Result<Rights>> InherentRights(security::Mode mode, const security::Principal& principal);
// The refusal of an anonymous peer.
Status IdentityRequired();

}  // namespace cairn::master
