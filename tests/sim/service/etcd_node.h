// The model of etcd as a node of the simulated world, and one master process's connection to it. A call
// suspends its fiber. Requests and replies may be lost or slow, and a request may be executed long after its
// sender gave up or died.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "proto/cairn/replicated_log.pb.h"
#include "tests/replicated_log/model_kv.h"
#include "tests/sim/service/fiber_executor.h"

namespace cairn::sim::service {

class EtcdNode {
 public:
  using Reply = Result<master::KvReply>;
  using Request = std::function<Reply(master::ModelKv&)>;

  explicit EtcdNode(World* world) : world_(*world) {}

  // `answer` runs at most once.
  void Send(NodeId from, Request request, std::function<void(Reply)> answer);

  // Each request and each reply is lost or late with this probability.
  void SetUnreliable(int permille) { fault_permille_ = permille; }
  void LoseQuorum(int64_t until) { no_quorum_until_ = until; }
  // `observer` runs after every request that changed the database.
  void OnWrite(std::function<void()> observer) { on_write_ = std::move(observer); }

  master::ModelKv& model() { return model_; }
  proto::LogHead Head() const;
  // The last batch that has been trimmed.
  uint64_t Trimmed() const;
  // The stored parts of a batch that is not committed.
  size_t OpenParts() const;

 private:
  void Execute(NodeId from, const Request& request, const std::function<void(Reply)>& answer);
  void Transmit(NodeId from, NodeId to, std::function<void()> arrive);

  World& world_;
  master::ModelKv model_;
  std::function<void()> on_write_;
  int fault_permille_ = 0;
  int64_t no_quorum_until_ = 0;
};

class EtcdConnection final : public master::KvService {
 public:
  EtcdConnection(World* world, EtcdNode* etcd, NodeId node, FiberExecutor* fibers)
      : world_(*world), etcd_(*etcd), node_(node), fibers_(*fibers) {}

  Result<master::KvReply> Txn(const master::KvTxn& txn, int64_t timeout_ns) override;
  Status Compact(int64_t revision, int64_t timeout_ns) override;
  Status ReclaimSpace(int64_t timeout_ns) override;
  std::vector<master::KvMemberStatus> Members(int64_t timeout_ns) override {
    return etcd_.model().Members(timeout_ns);
  }

 private:
  EtcdNode::Reply Call(EtcdNode::Request request, int64_t timeout_ns);

  World& world_;
  EtcdNode& etcd_;
  const NodeId node_;
  FiberExecutor& fibers_;
};

}  // namespace cairn::sim::service
