#include "master/requests/session_access.h"

#include <algorithm>
#include <vector>

#include "master/access/access_state.h"
#include "master/log/commit_pipeline.h"
#include "master/log/outbox.h"
#include "master/requests/request_needs.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/term.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_lifecycle.h"
#include "master/sessions/session_sender.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {
namespace {

bool SameIdentity(const security::Principal& a, const security::Principal& b) {
  return a.role == b.role && a.id == b.id;
}

// A removed volume was empty, so losing it takes nothing away.
bool RightsShrank(const MetaReader& meta, const Rights& before, const Rights& now) {
  if (now.all_volumes < before.all_volumes || now.admin < before.admin) return true;
  return std::ranges::any_of(before.volumes, [&](const auto& grant) {
    return now.To(grant.first) < grant.second &&
           (grant.first == 0 || InodeExists(meta, InodeId(grant.first)));
  });
}

bool SeesWhatItCannotChange(const Rights& rights) {
  if (rights.all_volumes == proto::ACCESS_WRITE) return false;
  return rights.admin != proto::ADMIN_NONE || rights.all_volumes == proto::ACCESS_READ ||
         std::ranges::any_of(rights.volumes,
                             [](const auto& grant) { return grant.second == proto::ACCESS_READ; });
}

bool LacksVolumes(const MetaReader& meta, const Rights& rights) {
  if (rights.admin >= proto::ADMIN_VIEW || rights.all_volumes != proto::ACCESS_NONE) return false;
  const auto lacks = [&](uint64_t volume) { return rights.To(volume) == proto::ACCESS_NONE; };
  return lacks(0) || std::ranges::any_of(AllVolumes(meta), lacks, &proto::VolumeRecord::id);
}

}  // namespace

void SessionAccess::Start() {
  deps_.access.Subscribe(std::bind_front(&SessionAccess::OnChange, this));
  for (const SessionEntry& entry : AllSessions(deps_.meta)) {
    Session* session = deps_.sessions.Find(entry.session);
    if (session == nullptr) continue;
    Uuid::Parse(deps_.identity.cluster_id, &session->principal.cluster);
    session->principal.role = static_cast<security::Role>(entry.record.role());
    session->principal.id = entry.record.identity();
    Review(*session);
  }
}

Status SessionAccess::Admit(const security::Principal& peer, const proto::Hello& hello) const {
  CAIRN_ASSIGN_OR_RETURN(const Rights rights, RightsOf(deps_.meta, peer));
  if (peer.role == security::Role::kChunkserver) {
    return {StatusCode::kAccessDenied,
            "identity " + rights.name +
                " is a chunkserver's; join with a token of role host or user to use files"};
  }
  const Session* session = deps_.sessions.Find(SessionId(hello.session()));
  if (session == nullptr || SameIdentity(session->principal, peer) || MayAdopt(*session, rights))
    return Status::Ok();
  return {StatusCode::kSessionUnknown,
          "session " + ToString(session->id) + " belongs to another identity; start a new one"};
}

bool SessionAccess::MayAdopt(const Session& session, const Rights& rights) const {
  if (!session.principal.anonymous() || deps_.access.enforced()) return false;
  return std::ranges::all_of(deps_.leases.WriteLeases(session.id), [&](InodeId inode) {
    const auto record = InodeRecordOf(deps_.meta, inode);
    return !record || rights.To(record->volume()) == proto::ACCESS_WRITE;
  });
}

void SessionAccess::RecordActor(const Session& session) const {
  const std::string name = session.principal.anonymous() ? "" : session.rights.name;
  auto record = SessionRecordOf(deps_.meta, session.id);
  if (!record || (record->identity_name() == name && record->address() == session.host)) return;
  record->set_identity_name(name);
  record->set_address(session.host);
  deps_.pipeline.Put(Family::kSessions, keys::Session(session.id), record->SerializeAsString());
}

void SessionAccess::Bind(Session& session, const security::Principal& peer, const proto::Hello& hello,
                         proto::HelloReply* reply) {
  if (!SameIdentity(session.principal, peer)) {
    proto::SessionRecord record = SessionRecordOf(deps_.meta, session.id).value_or(proto::SessionRecord());
    record.set_role(static_cast<proto::Role>(peer.role));
    record.set_identity(peer.id);
    deps_.pipeline.Put(Family::kSessions, keys::Session(session.id), record.SerializeAsString());
  }
  session.principal = peer;
  session.has_admin_token = hello.as_administrator() && !hello.admin_token().empty() && accepts_token_ &&
                            accepts_token_(hello.admin_token());
  const Result<Rights> rights = PresentRights(session);  // fails only if the store does
  session.rights = rights.ok() ? *rights : Rights();
  session.administrator = session.has_admin_token || (hello.as_administrator() && !peer.anonymous() &&
                                                      session.rights.admin >= proto::ADMIN_VIEW);
  reply->set_security(static_cast<proto::SecurityMode>(deps_.access.mode()));
  reply->set_administrator(session.administrator);
  if (session.administrator) reply->clear_squash_root();
  if (session.rights.pinned) *reply->mutable_pinned() = *session.rights.pinned;
  reply->set_partly_read_only(SeesWhatItCannotChange(session.rights));
  reply->set_lacks_volumes(LacksVolumes(deps_.meta, session.rights));
}

Result<Rights> SessionAccess::PresentRights(const Session& session) const {
  CAIRN_ASSIGN_OR_RETURN(Rights rights, RightsOf(deps_.meta, session.principal));
  if (session.has_admin_token) {
    rights.admin = proto::ADMIN_OWN;
    rights.all_volumes = proto::ACCESS_WRITE;
    rights.pinned.reset();
  }
  if (rights.pinned) {
    rights.pinned->set_groups_known(true);
    if (deps_.options.root_squash) SquashRoot(&*rights.pinned);
  }
  return rights;
}

void SessionAccess::SquashRoot(proto::Credentials* caller) const {
  caller->clear_capabilities();  // they are parts of root's power
  caller->clear_grants();
  if (caller->uid() != 0) return;
  caller->set_uid(deps_.options.squash_uid);
  caller->set_gid(deps_.options.squash_gid);
  caller->clear_groups();
  caller->set_groups_known(true);
}

Status SessionAccess::Authorize(const Session& session, proto::Request* request) const {
  if (session.rights.pinned) {
    const uint32_t umask = request->credentials().umask();
    *request->mutable_credentials() = *session.rights.pinned;
    request->mutable_credentials()->set_umask(umask);
  } else if (session.administrator) {
    // Resolving paths and setting policies do not depend on the uid that runs the command.
    if (request->has_lookup() || request->has_set_policy()) request->mutable_credentials()->Clear();
  } else if (deps_.options.root_squash) {
    SquashRoot(request->mutable_credentials());
  }
  // Its needs are checked in its turn, since the changes before it may make its directory.
  if (request->has_queued()) return CheckQueueable(*request);
  return CheckRequestNeeds(Of(session), request);
}

void SessionAccess::OnChange(const AccessChange& change) {
  const bool of_mode = change.kind == AccessChange::Kind::kMode;
  std::vector<SessionId> concerned;
  for (const auto& [id, session] : deps_.sessions.all()) {
    if (of_mode || session.principal.id == change.identity) concerned.push_back(id);
  }
  for (const SessionId id : concerned) {
    Session* session = deps_.sessions.Find(id);
    if (session == nullptr) continue;
    const bool partly_read_only = SeesWhatItCannotChange(session->rights);
    if (!Review(*session)) continue;
    if (of_mode) {
      proto::MasterMessage message;
      message.mutable_notice()->set_security(static_cast<proto::SecurityMode>(deps_.access.mode()));
      deps_.to_sessions.Send(id, std::move(message));
      continue;
    }
    // It may have cached that a volume which it can now use does not exist.
    deps_.broker.SendRecalls(
        deps_.leases.RecallOne(kRootInode, id, LeaseMode::kNone, false, deps_.time.now()));
    if (session->channel == nullptr || partly_read_only == SeesWhatItCannotChange(session->rights)) continue;
    deps_.outbox.AfterCommit([channel = session->channel] {  // the next HelloReply tells it
      channel->Close({StatusCode::kUnavailable, "the identity's rights changed"});
    });
  }
}

bool SessionAccess::Review(Session& session) {
  Result<Rights> now = PresentRights(session);
  if (now.ok() && !RightsShrank(deps_.meta, session.rights, *now)) {
    session.rights = *std::move(now);
    return true;
  }
  // Its leases, locks and waiting requests rest on the old rights. The client starts a new session if it may.
  const Status why =
      now.ok() ? Status(StatusCode::kUnavailable, "identity " + now->name + " lost rights") : now.status();
  session.rights = {.name = session.rights.name};
  deps_.lifecycle.Disconnect(session, why);
  deps_.lifecycle.Evict(session, why.message());
  return false;
}

}  // namespace cairn::master
