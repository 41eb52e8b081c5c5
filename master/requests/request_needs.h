// The rights that each message of a session needs. A request without a rule here is refused.
//
// Thread-safety: core thread only.
#pragma once

#include "master/sessions/inode_access.h"

namespace cairn::master {

// Checks every inode and chunk that the request names, and removes what its sender is not trusted to assert.
Status CheckRequestNeeds(const InodeAccess& access, proto::Request* request);
// Whether a request with Request.queued is of a kind that a mount may queue.
Status CheckQueueable(const proto::Request& request);
void TrimCommit(const InodeAccess& access, proto::InodeCommit* commit);

// The claims of a Hello that the session has a right to. The others are added to `reply` as lost.
proto::Hello PermittedClaims(const InodeAccess& access, const proto::Hello& hello, proto::HelloReply* reply);

}  // namespace cairn::master
