// What the chunkservers' disks keep of the metadata, in place of chunkserver/control/metadata_copies.h. Like
// that, it makes each change durable before it answers.
//
// Thread-safety: none.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "master/store/meta_store.h"
#include "proto/cairn/cluster.pb.h"
#include "tests/sim/world.h"

namespace cairn::sim::service {

class Cluster;

class CopyDisks {
 public:
  explicit CopyDisks(Cluster* cluster) : cluster_(*cluster) {}

  // In a thread of that server.
  proto::ChunkResult Run(NodeId server, const proto::MetadataCopyCommand& command);
  void Wipe(NodeId server) { copies_.erase(server); }
  // From now on a few commands are refused, or the opposite.
  void SetFaulty(bool faulty) { faulty_ = faulty; }

  // Waits until every holder's copy is current, and fails the run unless each then equals the store.
  void AwaitAndCompare();
  // What a recovery on that server would restore. Null if it has no complete copy.
  std::unique_ptr<master::MetaStore> Newest(NodeId server) const;

 private:
  struct Copy {
    std::vector<std::string> pieces;
    uint64_t bytes = 0;
    std::string label;
  };

  Status Append(NodeId server, const proto::MetadataCopyCommand& command);
  std::unique_ptr<master::MetaStore> Unpack(const Copy& copy) const;
  std::string CompareCurrentCopies();

  Cluster& cluster_;
  std::map<NodeId, std::map<uint64_t, Copy>> copies_;
  bool faulty_ = false;
};

}  // namespace cairn::sim::service
