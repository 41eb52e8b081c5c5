// Programs that take, convert and release record locks and flocks, with and without waiting. A read that
// succeeds tells a program that it has kept its locks, so nobody else may have had a conflicting one
// meanwhile. Every wait must end, and no lock may outlast its program.
//
// Thread-safety: as Workload.
#pragma once

#include <array>
#include <deque>
#include <string>

#include "tests/sim/service/cluster.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

class LockUser final : public Workload {
 public:
  LockUser(const Site* site, Cluster* cluster) : site_(*site), cluster_(*cluster) {}

  Status Prepare(const App& app) override;
  void Step(const App& app) override;
  Status Verify(const App& app) override;

 private:
  static constexpr uint64_t kBytes = 4;  // the last stands for the rest of the file

  struct Program {
    const Process* process = nullptr;
    InodeId file;
    client::LockRequest request;  // its latest
    int64_t began_ms = 0;
    Tick failed_downgrade = kNever;  // when the first was asked for
    bool ended = false;
  };
  // A lock on one byte. It began between `asked` and `granted`, and lasted at least until `confirmed`.
  struct Hold {
    const Program* program = nullptr;
    uint64_t byte = 0;
    client::LockKind kind = client::LockKind::kShared;
    Tick asked = 0;
    Tick granted = 0;
    Tick confirmed = 0;
    bool released = false;
  };

  void Run(const App& app, Program& program);
  void ChangeLock(const App& app, Program& program);
  // A signal comes after `patience_ms`.
  Status Lock(const App& app, const client::LockRequest& request, int64_t patience_ms,
              client::Cancelling how);
  // False if the program cannot go on.
  bool Confirm(const App& app, const Program& program);
  void CheckExclusion(const Hold& hold) const;

  const Site& site_;
  Cluster& cluster_;
  std::array<InodeId, 3> files_;
  int flock_permille_ = 0;
  std::deque<Program> programs_;
  std::deque<Hold> holds_;
};

}  // namespace cairn::sim::service
