// Admits a clone only if it fits the quotas above it. One that does not would fill them before it fails, and
// make the writes of other claims fail, each time that Kubernetes repeats it.
//
// The source's totals are stored with the request. Before the cut and each attempt they are compared with the
// room that running clones leave, at a cost that is independent of the number of files. A source with hard
// links has no exact totals, so its quota's usage or its own stored totals stand in; with neither it is
// cloned unchecked. The refusal is FAILED_PRECONDITION, because the snapshotter takes the specification's
// RESOURCE_EXHAUSTED for a snapshot that may still be in progress.
//
// Thread-safety: any thread.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "common/mutex.h"
#include "csi/controller/catalog.h"

namespace cairn::csi {

class Room {
 public:
  explicit Room(client::Client* client) : client_(*client) {}

  // Runs `work` while the item's content counts against other clones. kQuotaExceeded if it does not fit.
  Status Run(const StoredItem& stored, const std::function<Status()>& work);

 private:
  struct Reservation {
    Amount content;
    std::set<InodeId> quotas;
  };

  Status Reserve(const StoredItem& stored);

  client::Client& client_;
  Mutex mu_;
  std::map<InodeId, Reservation> reserved_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::csi
