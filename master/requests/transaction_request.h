// Decodes Request.transaction, and says what it concerns and which rights it needs.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>

#include "master/sessions/inode_access.h"
#include "proto/cairn/session.pb.h"
#include "proto/cairn/transactions.pb.h"

namespace cairn::master {

// Refuses one that is malformed, too large or of an unknown kind.
Result<proto::TransactionRequest> DecodeTransaction(const proto::Request& request);
// The root of its volume, or the inode whose version it reads; 0 if it cannot be decoded.
uint64_t TransactionSubject(const proto::Request& request);
// Only rights to the volume. The state machine checks the modes along each path.
Status CheckTransactionNeeds(const InodeAccess& access, const proto::Request& request);
// Steps that set a quota, or could evade one, need more than access to the volume.
Status CheckQuotaSteps(const InodeAccess& access, const proto::Request& request);

bool IsPrecondition(const proto::TransactionStep& step);

}  // namespace cairn::master
