// The files cluster-key.id, which name the cluster that a master belongs to even while it has no store
// (docs/design/masters.md). A key alone proves nothing: it may have been provided for a new cluster.
//
// `cairn join` writes one beside the key. A master with metadata writes one into its data directory and, if
// `cairn machine` set it up, into /var/lib/cairn, where it outlasts an emptied directory. An unreadable file
// counts too. A mark never keeps a master from serving its store alone, or from following a log.
//
// Thread-safety: any thread reads; one writes.
#pragma once

#include <string>
#include <vector>

#include "master/replication/options.h"
#include "master/runtime/options.h"

namespace cairn::master {

class ClusterMarks {
 public:
  ClusterMarks(const std::string& store_directory, SecurityOptions security);

  std::vector<ClusterMark> Read() const;
  // This master holds that cluster's metadata. A failure is only logged, so that a full disk stops no start.
  void Remember(Uuid cluster) const;
  // Removes the marks that name this cluster.
  Status Forget(Uuid cluster) const;

 private:
  // The paths of the keys, present or not, beside which a mark counts.
  std::vector<std::string> Places() const;

  const SecurityOptions security_;
  std::vector<std::string> own_places_;  // where this master creates marks
};

}  // namespace cairn::master
