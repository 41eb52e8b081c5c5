// Transactions that replace two files together, provided that the first is as it was read. The successful
// ones must form one chain, and readers must see both files move along it, whatever loses power.
//
// Thread-safety: as Workload.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <string>

#include "client/transactions/transactions.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

class TransactionUser final : public Workload {
 public:
  explicit TransactionUser(const Site* site)
      : site_(*site), paths_{"/" + site->name + "/left", "/" + site->name + "/right"} {}

  Status Prepare(const App& app) override { return Commit(app, {}, 0); }
  void Step(const App& app) override;
  Status Verify(const App& app) override;

 private:
  // The files hold its index in attempts_.
  struct Attempt {
    uint64_t depth = 0;  // in the chain
    bool refused = false;
  };

  Status Commit(const App& app, const client::FileVersion& expected, uint64_t depth);
  // Judges what a read found that began when the chain had this depth. Returns the depth found.
  uint64_t Observe(const App& app, const std::string& content, uint64_t least_depth);
  void NoteCommitted(size_t attempt);

  const Site& site_;
  const std::array<std::string, 2> paths_;
  std::deque<Attempt> attempts_;
  std::map<uint64_t, size_t> chain_;  // the attempts that are known to be committed, by depth
};

}  // namespace cairn::sim::service
