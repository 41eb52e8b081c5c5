// Transactions in the state machine, and the nameless files that carry their content
// (docs/design/transactions.md).
//
// Thread-safety: one thread per context.
#pragma once

#include <string>

#include "master/state/context.h"
#include "master/state/transactions/path_walker.h"

namespace cairn::master {

// kNotSupported below the feature level of transactions.
Status CheckTransactionsEnabled(const MetaReader& reader);

// `serialized` is a TransactionCmd. After an error the caller must roll back.
Status ApplyTransaction(Context& c, const std::string& serialized);

// Makes the orphan of CreateOp.staged, and answers with its entry.
Result<InodeId> StagePutFile(Context& c, const proto::CreateOp& op);
// kLeaseLost unless the command's session still holds it.
Result<proto::InodeRecord> LoadStagedFile(Context& c, InodeId staged);
// Gives that file the name `place`, replacing what is there. The command must carry a spare inode number.
Status PublishPutFile(Context& c, InodeId staged, const WalkedPath& place, uint32_t mode);

// Whether the command's own session has the file open. Exact once its lease has been recalled.
bool HeldByCaller(Context& c, InodeId inode);

}  // namespace cairn::master
