// The security state that a term keeps in memory, and the one place where the mode and identities change.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/security/principal.h"
#include "common/status.h"

namespace cairn::proto {
class IdentityRecord;
class SecurityRecord;
}  // namespace cairn::proto

namespace cairn::master {

class CommitPipeline;
class RoundClock;
struct CoreOptions;
struct TermIdentity;

struct AccessChange {
  enum class Kind : uint8_t { kMode, kRevoked, kGrants };
  Kind kind = Kind::kMode;
  uint64_t identity = 0;  // 0 with kMode
};

class AccessState {
 public:
  struct Deps {
    const CoreOptions& options;
    const TermIdentity& identity;
    const RoundClock& time;
    CommitPipeline& pipeline;
  };

  explicit AccessState(const Deps& deps) : deps_(deps) {}

  // Call before the term's first commit, so that a new cluster is never stored without its authority.
  Status Start(bool new_cluster);

  security::Mode mode() const { return mode_; }
  bool enforced() const { return mode_ == security::Mode::kEnforced; }
  // Bounded by kMaxIdentities. A grant takes a local user out of it again.
  const std::set<uint64_t>& revoked() const { return revoked_; }
  // Empty in an open cluster.
  const std::string& capability_secret() const { return capability_secret_; }
  const std::string& cluster_key() const { return cluster_key_; }

  // `changed` runs when this object and RightsOf show a change, before it is committed. It does not run for
  // Start or a join.
  void Subscribe(std::function<void(const AccessChange&)> changed) {
    subscribers_.push_back(std::move(changed));
  }

  // Creates the authority if the cluster is open. Precondition: `mode` is not kOpen.
  Status SetMode(security::Mode mode);
  void Save(const proto::IdentityRecord& identity);
  // Precondition: it is revoked and not local, so that it stays refused as unknown.
  void Forget(uint64_t identity);

 private:
  Status StoreMode(security::Mode mode);
  Status Open(const proto::SecurityRecord& record);
  void Notify(const AccessChange& change);

  const Deps deps_;
  security::Mode mode_ = security::Mode::kOpen;
  std::set<uint64_t> revoked_;
  std::string capability_secret_;
  std::string cluster_key_;
  std::vector<std::function<void(const AccessChange&)>> subscribers_;
};

}  // namespace cairn::master
