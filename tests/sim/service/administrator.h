// Administrators of the simulated service: they drain servers and take them back into service, change N and W of everything while it is in
// use, and say of a server that it is lost for good. Through the functions that `cairn server` and `cairn policy` end in.
//
// Once in a run a server loses all that it had, because its disk or the server itself is lost: what was confirmed survives W - 1 such losses,
// and W is at least two here.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "proto/cairn/admin.pb.h"
#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

class Administrator {
 public:
  explicit Administrator(Cluster* cluster) : cluster_(*cluster), world_(cluster->world), master_(cluster->masters), servers_(cluster->servers) {}

  // One deed of those. may_lose: nothing else was lost in this run.
  void Act(bool may_lose);
  // Servers that are being drained are taken back into service, again and again until the master was up to hear it.
  void ReturnServers();
  // What is lost stays lost; true from the moment on that this may begin.
  bool lost() const { return lost_; }
  bool Removed(ServerId server) const { return removed_ == server; }

 private:
  void Change(proto::ServerAction action, ServerId server);
  void SetPolicy(uint32_t replicas, uint32_t write_quorum);
  void LoseDisk();
  void LoseServer();
  void Remove(ServerId server);
  uint32_t InService() const { return static_cast<uint32_t>(servers_.size()) - (removed_ ? 1 : 0); }
  ServerNode& AnyServer();

  Cluster& cluster_;
  World& world_;
  Masters& master_;
  const std::vector<std::unique_ptr<ServerNode>>& servers_;
  bool lost_ = false;
  ServerId removed_;
  uint32_t replicas_ = 3;
};

}  // namespace cairn::sim::service
