// What the client does before it sends a step that advances a consumer or trims.
//
// Thread-safety: any thread.
#pragma once

#include "client/client.h"
#include "client/transactions/transactions.h"

namespace cairn::client {

// Syncs the file, and checks the offset against its records.
Status PrepareQueueStep(Client& client, const Caller& caller, const TransactionStep& step);

}  // namespace cairn::client
