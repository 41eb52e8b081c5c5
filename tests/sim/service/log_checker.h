// Checks the history of a replicated log against what its leaders told their peers:
//
//   - the log only grows, and a committed batch never changes;
//   - a term begins on a store that holds every answered change of the earlier terms;
//   - output follows the commit, and stops before the next term begins.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <vector>

#include "proto/cairn/replicated_log.pb.h"
#include "tests/sim/service/masters.h"

namespace cairn::sim::service {

class LogChecker {
 public:
  explicit LogChecker(World* world) : world_(*world) {}

  void OnNewLog() {
    checksums_ = {0};
    elected_at_ = {0};
    newest_.epoch = 0;
    answered_ = 0;
  }
  // After every write to etcd.
  void OnHead(const proto::LogHead& head);
  // `store` is the position of that master's store.
  void OnTermBegun(const MasterTerm& term, const proto::LogPosition& store);
  void OnOutput(const MasterTerm& term, const proto::LogPosition& store);

  const MasterTerm& newest() const { return newest_; }

 private:
  bool IsCommitted(const proto::LogPosition& position) const;

  World& world_;
  std::vector<uint32_t> checksums_ = {0};   // by sequence
  std::vector<uint64_t> elected_at_ = {0};  // by epoch: the log's end at the election
  MasterTerm newest_{.node = kFirstMaster};
  uint64_t answered_ = 0;  // the offset in the log up to which output was sent
};

}  // namespace cairn::sim::service
