// Transactions over one session: stages and syncs the content, then sends all steps in one request.
//
// Thread-safety: any thread.
#pragma once

#include <memory>

#include "client/transactions/transactions.h"

namespace cairn::client {

class Client;
class MasterCalls;
class OpenOps;
class Session;

// All arguments must outlive the result.
std::unique_ptr<Transactions> MakeTransactions(Client* client, Session* session, MasterCalls* master,
                                               OpenOps* opens);

}  // namespace cairn::client
