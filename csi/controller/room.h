// Admits a clone only if it fits the quotas above it. One that does not would fill them before it fails, and
// make the writes of other claims fail, each time that Kubernetes repeats it.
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
