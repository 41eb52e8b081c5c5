// The steps of a transaction that concern a record file.
//
// Thread-safety: one thread per context.
#pragma once

#include "master/state/context.h"
#include "proto/cairn/transactions.pb.h"

namespace cairn::master {

// ADVANCE or TRIM.
Status ApplyQueueStep(Context& c, InodeId inode, const proto::TransactionStep& step);

}  // namespace cairn::master
