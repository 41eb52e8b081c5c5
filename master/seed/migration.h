// Moves a store between the log of a single master and a log in etcd.
//
//   single -> several   PrepareMigration, then the master founds a log with this store
//   several -> single   LeaveLog closes the log and detaches the store
//   etcd is lost        RecoverLog does the same as a restore; the next start migrates
//
// Thread-safety: any thread, while no master serves the store.
#pragma once

#include <string>

#include "common/status.h"
#include "master/replication/kv_service.h"
#include "master/store/meta_store.h"

namespace cairn::master {

// At a start without etcd: refuses a store that follows a replicated log.
Status CheckMayServeAlone(const MetaStore& store);

// At a start with etcd. For a single master's store, checks the feature level and records whether a power cut
// may have taken the tail of its log. Leaves other stores alone.
Status PrepareMigration(MetaStore* store, const std::string& boot_id, const std::string& mount_id = {});

// These three work on the store of a stopped master, and return a report for the administrator.
Result<std::string> DescribeStore(const std::string& store_directory);
// Refuses while a master leads, and if the store lacks batches that the log no longer has. May be repeated.
Result<std::string> LeaveLog(const std::string& store_directory, KvService* kv, const std::string& prefix);
// Refuses while a master leads. May be repeated.
Result<std::string> RecoverLog(const std::string& store_directory, KvService* kv, const std::string& prefix);
// Before a rollback is accepted for all masters: adds what this one's tail holds beyond its store.
Status ApplyTail(const std::string& store_directory);

// Lets masters that wait with copies of their tails take over. It uses only etcd, so they may keep running.
Result<std::string> AcceptCopiedTails(KvService* kv, const std::string& prefix);

}  // namespace cairn::master
