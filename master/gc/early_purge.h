// Makes the trash give way to writes. For each server that is short of space it purges the oldest files with
// bytes on it, until those and what is being freed anyway cover what is missing.
//
// Freed room reaches the master some seconds after the purge, so the aim includes what clients wrote to the
// server in such a time, up to twice the floor, and writes that find no place wait for it.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>

#include "master/servers/server_registry.h"
#include "master/state/trash.h"

namespace cairn::master {

class CommitPipeline;
class Erasure;
class EventLog;
class Reclaims;
class RoundClock;

class EarlyPurge {
 public:
  struct Deps {
    const RoundClock& time;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    const ServerRegistry& servers;
    const Reclaims& reclaims;
    const Erasure& erasure;
  };

  explicit EarlyPurge(const Deps& deps) : deps_(deps) {}

  void Tick();
  bool short_of_space() const { return short_of_space_; }
  // Whether one of these servers is full now, and will have room from deletes or from the trash.
  bool RoomIsComing(const ServerSet& allowed) const;

 private:
  using Bytes = std::map<ServerId, uint64_t>;
  // What the heartbeats of the last seconds said.
  struct Report {
    int64_t heard_ns;
    uint64_t written_bytes;
  };
  struct Purged {
    Bytes bytes;
    int64_t counts_until_ns = 0;  // at least
  };

  // Call periodically.
  uint64_t WrittenLately(const ServerInfo& server);
  // What is purged, deleted or erased, and not free yet.
  uint64_t BeingFreed(ServerId server) const;
  void UpdateNeeds();
  // What purging the file would free. Empty: nothing, or its delete would lack the quorum.
  Purged EffectOf(InodeId inode, uint64_t file_bytes, size_t* looks) const;
  void Purge();
  void Announce();

  const Deps deps_;
  std::map<ServerId, std::deque<Report>> reports_;
  bool short_of_space_ = false;
  std::set<ServerId> served_;         // that the trash is being purged for
  Bytes needs_;                       // what is still to be purged for them
  std::map<InodeId, Purged> purged_;  // until the erasure has their chunks
  Bytes purged_bytes_;                // their sum
  TrashPlace looked_at_;              // up to there nothing more helps these servers
  uint64_t passed_over_ = 0;          // files that the last whole search left in the trash
  int64_t next_search_ns_ = 0;
  // Since the last event.
  uint64_t untold_files_ = 0;
  uint64_t untold_bytes_ = 0;
  std::string untold_reason_;
  int64_t next_event_ns_ = 0;
};

}  // namespace cairn::master
