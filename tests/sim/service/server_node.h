// A simulated chunkserver (tests/sim/server.h) that talks to the production master: registers, sends heartbeats and
// reports, carries out commands.
//
// Thread-safety: none.
#pragma once

#include <memory>

#include "tests/sim/server.h"
#include "tests/sim/service/link.h"
#include "tests/sim/service/masters.h"

namespace cairn::sim::service {

class ServerNode {
 public:
  ServerNode(World* world, Network* network, Masters* master, ReplicaObserver* observer, ServerId id,
             replication::Rules rules, std::function<Server*(ServerId)> peers);
  ~ServerNode();

  Server& server() { return server_; }
  NodeId node() const { return server_.node(); }
  void Boot();
  void Crash();
  void LosePower();
  void LoseDisk();
  bool registered() const { return registered_; }
  // Otherwise it is of a release that keeps no history marks. Before Boot.
  void KeepHistory() { keeps_history_ = true; }
  // Otherwise it sends full reports, as the first release does.
  void ReportByDigests() { reports_by_digests_ = true; }
  const proto::HistoryMark& history() const { return history_; }

 private:
  class Channel;
  void Connect();
  void Register();
  void OnMessage(const proto::MasterToChunkserver& message);
  void Execute(const proto::Command& command);
  static void Carry(Server& server, const proto::ChunkCommand& command, const ReplyFn& reply);
  void List(const proto::ChunkCommand& command, proto::ChunkResult* result);
  void SendReport();
  void TellWrittenIn(const proto::WrittenInRequest& request);
  void KeeperForever();
  void SendUp(std::shared_ptr<proto::ChunkserverMessage> message);
  proto::DiskInfo Disk() const;

  World& world_;
  Network& network_;
  Masters& master_;
  Server server_;
  std::shared_ptr<Link> link_;
  std::shared_ptr<Channel> channel_;
  std::string cluster_id_;  // empty until the master gave it its id
  bool registered_ = false;
  bool keeps_history_ = false;
  bool reports_by_digests_ = false;
  proto::HistoryMark history_;
  uint64_t disk_number_ = 1;
  bool missing_disks_taken_ = false;
  uint64_t floor_ = 0;  // the last one that it was given
  int64_t heard_at_ = 0;
};

// The wire's values of the simulator's.
void ToProto(const Status& status, proto::StatusProto* to);
void ToProto(Stamp stamp, proto::Stamp* to);
Stamp FromProto(const proto::Stamp& stamp);

}  // namespace cairn::sim::service
