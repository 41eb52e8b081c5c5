// A client that takes and removes snapshots of the root volume while the applications work, and checks them:
// each file is what a reader could have seen at the instant of the snapshot, and stays so until its removal.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "proto/cairn/snapshot_ops.pb.h"
#include "tests/sim/service/history.h"
#include "tests/sim/service/masters.h"
#include "tests/sim/service/session.h"

namespace cairn::sim::service {

class SnapshotUser final : public SessionUser {
 public:
  SnapshotUser(World* world, Network* network, Masters* master, History* history, const Clock* clock,
               NodeId node);

  void Boot();
  // After every event, to catch the instant at which a snapshot is taken.
  void Look();
  void Rest() { mode_ = Mode::kRest; }
  void RemoveAll() { mode_ = Mode::kRemoveAll; }
  // Empty when no snapshot is on record.
  std::string WhatIsLeft();

  // It holds no leases.
  void OnRecall(const proto::RecallItem&) override {}
  void OnReconfigured(const proto::Reconfigured&) override {}
  void OnServers(const google::protobuf::RepeatedPtrField<proto::ServerAddress>&) override {}
  void OnLeasesDropped() override {}
  void OnSessionLost() override {}
  void OnResumedAfterLapse() override {}

 private:
  enum class Mode : uint8_t { kWork, kRest, kRemoveAll };
  using Files = std::map<InodeId, Cells>;

  void TickForever();
  void Create();
  void Remove(const proto::SnapshotRecord& snapshot);
  // Repeats the request until it is finished; `succeeded` runs unless it was refused.
  void Ask(proto::SnapshotRequest request, const std::function<void()>& succeeded);
  void CheckKept();
  Files Read(const proto::SnapshotRecord& snapshot);

  // A snapshot whose creation was asked for.
  struct Kept {
    std::string record;           // of the latest attempt
    std::optional<History> then;  // as it was when the master stored that record
    bool promised = false;        // it was confirmed, and its removal was not asked for
    std::optional<Files> files;
  };

  World& world_;
  Masters& master_;
  History& history_;
  const NodeId node_;
  ClientSession session_;
  Mode mode_ = Mode::kWork;
  bool asking_ = false;
  uint64_t created_ = 0;
  uint64_t seen_log_index_ = 0;
  std::map<std::string, Kept> kept_;  // by name
};

}  // namespace cairn::sim::service
