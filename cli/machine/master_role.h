// What a master's machine does for etcd and failover (docs/design/machines.md).
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <string>

#include "cli/etcd/certificates.h"
#include "cli/machine/changes.h"

namespace cairn::cli {

EtcdTlsFiles MachineEtcdFiles();
// Whether etcd and etcdctl are installed, in a version that works.
Status CheckEtcdPrograms();
// Needs no master, so a cluster that was off past the certificates' end starts again.
Status RenewEtcdCertificate(MachineChanges& changes);
// Takes the steps that are due, and updates state().report. Returns what the machine waits for; call it again
// with a fresh view until that is empty. Also for a machine that is leaving.
Result<std::string> AdvanceMasterRole(MachineChanges& changes, const proto::MachineView& view);
// For a dry run: reports what follows once a new master's machine has enrolled.
Status ForetellMasterSteps(MachineChanges& changes, const proto::MachineView& preview);
// Stops the master and etcd, and takes back etcd's settings and keys. Their data stays.
Status UndoMasterRole(MachineChanges& changes);

}  // namespace cairn::cli
