// Administration of the security mode, join tokens, identities and machines. The caller's rights were checked
// before.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "common/security/principal.h"
#include "common/status.h"
#include "proto/cairn/admin.pb.h"
#include "proto/cairn/security.pb.h"

namespace cairn::master {

class AccessState;
class CapabilityKeys;
class CommitPipeline;
class EventLog;
class Identities;
class JoinTokens;
class MachineEnrolment;
class MachineRegistry;
class MachineRemoval;
class MetaReader;
class RoundClock;
class ServerRegistry;
class SessionRegistry;
struct CoreOptions;

class SecurityAdmin {
 public:
  struct Deps {
    const CoreOptions& options;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    AccessState& access;
    Identities& identities;
    JoinTokens& tokens;
    const ServerRegistry& servers;
    const SessionRegistry& sessions;
    CapabilityKeys& capability_keys;
    const RoundClock& time;
    const MachineRegistry& machines;
    MachineRemoval& removal;
    const MachineEnrolment& enrolment;
  };

  explicit SecurityAdmin(const Deps& deps) : deps_(deps) {}

  void SetMasterGroupSource(std::function<proto::MasterGroupStatus()> source) { group_ = std::move(source); }
  void Answer(const proto::SecurityRequest& request, std::function<void(proto::SecurityResponse)> done);

 private:
  using Request = proto::SecurityRequest;
  using Response = proto::SecurityResponse;

  void FillStatus(proto::SecurityStatus* status) const;
  void ListIdentities(Response* response) const;
  std::vector<std::string> PeersWithoutIdentity() const;
  std::vector<std::string> MastersWithoutKey() const;

  // Each returns the outcome as a sentence.
  Result<std::string> Change(const Request& request, Response* response);
  Result<std::string> Enable(const Request& request, Response* response);
  Result<std::string> Enforce(const Request& request, Response* response);
  Result<std::string> SetMode(security::Mode mode, const Request& request);
  Result<std::string> CreateToken(const Request& request, Response* response);
  Result<std::string> InviteMachine(const Request& request, Response* response);
  Result<std::string> IssueToken(const proto::TokenRecord& grants, const Request& request,
                                 Response* response);
  Result<std::string> RemoveMachine(const Request& request, Response* response);
  Result<std::string> RevokeIdentity(const Request& request, Response* response);
  Result<std::string> CreateS3Key(const Request& request, Response* response);
  Result<std::string> RevokeS3Key(const Request& request);
  Result<std::string> AllowPublic(const Request& request);
  Result<std::string> DenyPublic(const Request& request);

  const Deps deps_;
  std::function<proto::MasterGroupStatus()> group_ = [] { return proto::MasterGroupStatus(); };
};

}  // namespace cairn::master
