// Tells a recovery how far a store or a backup reaches (docs/design/machines.md). Nothing is changed: what a
// tail or etcd would add is applied to a few records in memory.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "master/store/meta_store.h"

namespace cairn::proto {
class StoreSurvey;
}  // namespace cairn::proto

namespace cairn::master {

struct MasterServerOptions;

struct SurveyOptions {
  std::string path;  // a store, a backup, a directory of them, or a copy
  bool verify = false;
};

// For `cairn-master --show-store`; returns its exit code. Asks etcd if `server` names one. A store that
// cannot be read is part of the answer, and a path that does not exist has none.
int PrintStoreSurveys(const SurveyOptions& options, const MasterServerOptions& server);

// Of the store of a running master.
proto::StoreSurvey SurveyOpenStore(const MetaStore& store, const std::string& directory);

}  // namespace cairn::master
