// Join tokens: each lets a bounded number of machines get an identity until it expires. Only the hash of a
// token's secret is stored.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/status.h"
#include "proto/cairn/security.pb.h"

namespace cairn::master {

class BatchWriter;
class EventLog;
class Identities;
class RoundClock;

class JoinTokens {
 public:
  struct Deps {
    const RoundClock& time;
    BatchWriter& writer;
    EventLog& events;
    Identities& identities;
  };
  struct Applicant {
    std::string secret;
    std::string public_key;
    std::string host_name;
    std::string address;
  };

  explicit JoinTokens(const Deps& deps) : deps_(deps) {}

  // `token` has the grants. A dry run stores nothing, and gives it no id.
  Result<proto::TokenRecord> Create(proto::TokenRecord token, const proto::SecurityRequest& request,
                                    const std::string& secret);
  // Neither expired nor used up.
  std::vector<proto::TokenRecord> Usable() const;
  // By id, or all with this name. Returns a sentence for people.
  Result<std::string> Revoke(const std::string& name, const std::string& by);
  // Repeated with the same key, it returns the same identity, so a lost reply costs no use.
  Result<proto::IdentityRecord> Redeem(const Applicant& applicant);

  // For machines/.

  // An unexpired token from `cairn machine invite`. It may have no use left.
  Result<proto::TokenRecord> FindForMachine(const std::string& secret) const;
  void Spend(proto::TokenRecord token);
  Status CheckRoom(size_t count) const;
  // Stores or renews it with the default lifetime, and returns its id. Precondition: CheckRoom.
  std::string PutForRole(proto::TokenRecord token, const std::string& secret);
  void Drop(const std::string& id);

 private:
  int64_t NowSeconds() const;
  bool IsUsable(const proto::TokenRecord& token) const;
  std::optional<proto::TokenRecord> Find(const std::string& secret) const;
  void Store(const std::string& secret, proto::TokenRecord* token);
  void MakeRoom();

  const Deps deps_;
};

}  // namespace cairn::master
