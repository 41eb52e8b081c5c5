// What the production FileData objects of one simulated client process share, from its start to its crash:
// the counterpart of client/impl/connect.cc. Windows, budgets and time limits are chosen by the seed, and are
// small enough for a few cells and seconds to reach them.
//
// Thread-safety: none. Stop the fibers, destroy the files, then destroy this.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "client/data/file_data.h"
#include "client/write/seal_gatherer.h"
#include "client/write/shared_window.h"
#include "tests/sim/service/data_transport.h"
#include "tests/sim/service/session_port.h"

namespace cairn::sim::service {

class DataPath {
 public:
  struct Options {
    std::vector<DataServer> servers;
    std::function<void()> after_reply;  // see DataTransport
    bool impatient = false;             // a member whose reply is a little late is left out of its chunk
  };

  DataPath(World* world, NodeId node, const Clock* clock, ClientSession* session, Options options);

  std::unique_ptr<client::FileData> MakeFile(InodeId inode, uint64_t chunk_bytes) {
    return client::MakeFileData(context_, inode, chunk_bytes);
  }
  FiberExecutor& fibers() { return fibers_; }
  ChunkWatch& watch() { return watch_; }
  client::ServerDirectory& servers() { return servers_; }
  // Turns what the production counters have counted since the last call into marks of rare paths.
  void MarkCounted();

 private:
  World& world_;
  client::DataCounters counters_;
  client::ServerDirectory servers_;
  FiberExecutor fibers_;
  ChunkWatch watch_;
  client::ByteBudget dirty_budget_;
  client::SharedWindow window_;
  client::ByteBudget clean_budget_;
  SessionPort master_;
  DataTransport transport_;
  client::SealGatherer seals_;
  client::FileDataContext context_;
};

}  // namespace cairn::sim::service
