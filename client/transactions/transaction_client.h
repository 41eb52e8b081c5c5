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

using StepPreparer = Status (*)(Client& client, const Caller& caller, const TransactionStep& step);

// All arguments must outlive the result.
std::unique_ptr<Transactions> MakeTransactions(Client* client, Session* session, MasterCalls* master,
                                               OpenOps* opens, StepPreparer prepare_queue_step);

// Turns the error of a commit that the master did not answer into kMayHaveCommitted.
Status WithDoubtIfUnanswered(const Status& status, Session& session);

}  // namespace cairn::client
