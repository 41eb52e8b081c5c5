// Asks the master which files a power cut has rolled back, and turns them into one error.
//
// Thread-safety: any thread.
#pragma once

#include "client/files/master_calls.h"

namespace cairn::client {

// See Client::ReportRollbacks.
Status ReportRollbacksBelow(MasterCalls& master, const Caller& caller, InodeId top);

}  // namespace cairn::client
