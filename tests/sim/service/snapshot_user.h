// Takes, reads and removes snapshots of the root volume. Each file in one must be what a reader could have
// seen while it was taken, and stay so until its removal.
//
// Thread-safety: as Workload.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <string>

#include "tests/sim/service/file_user.h"
#include "tests/sim/service/name_user.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

class SnapshotUser final : public Workload {
 public:
  SnapshotUser(const Site* site, NameUser* names, FileUser* files)
      : site_(*site), names_(*names), files_(*files) {}

  void Step(const App& app) override;
  Status Verify(const App& app) override;
  // The master goes on with a snapshot whose caller has given up, so it may appear at any time.
  Status RemoveUnanswered(const App& app) const;

 private:
  struct Taken {
    Observation instant;  // its reader is the snapshot's name
    bool removed = false;
    std::map<std::string, FileView> files;
  };

  Status Take(const App& app);
  Status Check(const App& app, Taken& snapshot, const std::string& file);

  const Site& site_;
  NameUser& names_;
  FileUser& files_;
  std::deque<Taken> taken_;
  std::set<std::string> unanswered_;
};

Status TakeSnapshot(const App& app, const std::string& name, const std::string& guid);
// The name has 16 bytes, and is the request's token too.
Status RestoreSnapshot(const App& app, const std::string& name);
// Removes those whose names begin with `prefix`.
Status RemoveSnapshots(const App& app, const std::string& prefix);

}  // namespace cairn::sim::service
