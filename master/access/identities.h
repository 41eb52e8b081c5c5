// Adds, finds, revokes and grants volumes to identities.
//
// Thread-safety: core thread only.
#pragma once

#include <string>
#include <vector>

#include "common/status.h"
#include "proto/cairn/security.pb.h"

namespace cairn::master {

class AccessState;
class EventLog;
class MetaReader;
class RoundClock;

class Identities {
 public:
  struct Deps {
    const RoundClock& time;
    const MetaReader& meta;
    EventLog& events;
    AccessState& access;
  };

  explicit Identities(const Deps& deps) : deps_(deps) {}

  // Whether a new identity may have exactly this name.
  Status CheckNewName(const std::string& name) const;
  // By name, id or local:UID. Of several with one name, the one that is not revoked.
  Result<proto::IdentityRecord> Find(const std::string& name) const;

  // Chooses the id, and makes the name valid and unique.
  Result<proto::IdentityRecord> Add(proto::IdentityRecord identity);
  // These two return a sentence for people.
  Result<std::string> Revoke(proto::IdentityRecord identity, const std::string& by);
  Result<std::string> GrantVolume(const proto::SecurityRequest& request);
  // Also a master's, which frees its name but cannot take the cluster key back. An unknown id is ignored.
  void RevokeWithMachine(uint64_t id, const std::string& by);

 private:
  Result<std::string> MarkRevoked(proto::IdentityRecord identity, const std::string& by);
  Status Store(const proto::IdentityRecord& identity);
  Status MakeRoom();

  const Deps deps_;
};

}  // namespace cairn::master
