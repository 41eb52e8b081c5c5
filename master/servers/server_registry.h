// What the master knows of its chunkservers: identity, address, space, whether they are up.
//
// A server is up from its accepted registration until its stream breaks or it was silent for `silence_ns`.
// Servers recorded before a restart count as down since the start until they register again.
//
// Thread-safety: none; owned by the master's core thread.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/disk_rules.h"
#include "common/features.h"
#include "common/ids.h"
#include "common/status.h"
#include "master/placement/placement.h"
#include "master/runtime/conversions.h"
#include "master/servers/latency_watch.h"
#include "proto/cairn/cluster.pb.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class ServerChannel;

// A disk is left to the chunks that it has while less than a quarter of its reserve is free above the reserve: they
// grow, heartbeats tell of it late, and the store refuses everybody at the reserve itself.
bool TakesNewChunks(const proto::DiskInfo& disk);
uint64_t FreeAboveReserve(const proto::DiskInfo& disk);
inline bool IsHung(const proto::DiskInfo& disk) { return disk.hung_ms() != 0 && !disk.failed(); }
// For how long, and what to do.
std::string HungText(const proto::DiskInfo& disk);
// Empty unless the disk's scrub will miss its period.
std::string ScrubWarning(const proto::DiskInfo& disk);

struct ServerInfo {
  ServerId id;
  std::string uuid;
  std::string address;
  std::string zone;
  std::string rack;
  std::string host_id;
  std::string host_name;
  std::string boot_id;
  std::string version;
  Features features;  // shared with this master; none until it registers
  uint64_t incarnation = 0;
  uint64_t changed = 0;  // the registry's version when clients last had to hear of it
  bool up = false;
  bool reported = false;      // its full replica report of this connection is complete
  int64_t down_since_ns = 0;  // valid while down
  int64_t heard_ns = 0;       // last registration or heartbeat
  int64_t registered_ns = 0;  // of this connection
  int64_t clock_skew_ns = 0;  // its wall clock minus ours, at the last heartbeat
  uint32_t load = 0;          // 0..1000
  bool serves_clients = false;
  proto::Traffic traffic;     // at the last heartbeat
  LatencyWatch latency;
  bool reached = false;       // the last probe of `address` succeeded (service/address_prober.h)
  std::string unreachable;    // why several probes in a row failed; empty: they did not
  std::vector<proto::PeerReport> peers;  // at the last heartbeat
  // Another process that was refused under this server's id during this connection.
  struct Twin {
    std::string where;
    bool shares_disk = false;  // otherwise the server's disks were split between two machines
    int64_t first_ns = 0;
    int64_t last_ns = 0;
  } twin;
  // What it has said of its start since it was last up.
  struct Loading {
    proto::LoadingProgress progress;
    std::optional<int64_t> since_ns;
    int64_t until_ns = 0;  // repair waits for it until then, as for a maintenance
  } loading;
  int64_t arriving_until_ns = 0;  // disks of it are being compared in other servers (control/disk_adoption.h)
  std::vector<proto::DiskInfo> disks;
  bool mixed = false;  // its disks differ in their tags, and it places chunks by the classes that it is told
  proto::DiskMoves disk_moves;  // at the last heartbeat
  std::string reload_problem;   // likewise
  std::shared_ptr<ServerChannel> channel;
  // What an administrator decided (recorded).
  proto::ServerMode mode = proto::SERVER_IN_SERVICE;
  bool drain_has_chunks = false;  // cleared before anybody hears that it is drained
  int64_t mode_since_wall_ns = 0;
  int64_t maintenance_until_wall_ns = 0;  // 0: none
  std::string mode_reason;
  uint64_t drain_chunks = 0;
  proto::DrainPace drain_pace;
  std::string name;                               // an administrator's; empty: none
  std::string own_zone, own_rack;                 // as the server says of itself
  std::optional<std::string> zone_set, rack_set;  // as an administrator says, which counts more
  std::vector<proto::DiskRecord> roster;          // the disks that it has and had (disk_roster.h)
  std::deque<int64_t> downs_ns;  // when it went down, within the last hour; bounded

  bool in_maintenance() const { return maintenance_until_wall_ns != 0; }
  bool full(const std::string& storage_class) const;            // no disk of it takes new chunks
  uint64_t free_bytes(const std::string& storage_class) const;  // above the reserve, of disks that work
  bool in_class(const std::string& storage_class) const;         // some disk of it carries the tag
  bool spills(const std::string& storage_class) const;          // as in PlacementServer
  bool hung(const std::string& storage_class) const;            // a disk is hung, and no other takes new chunks
  // Can be counted on while another server is away: up, reachable, not in maintenance, with a disk that works and none that is hung.
  bool dependable() const;
  bool lost_disk() const;  // one has failed or is missing
  bool HasDisk(const proto::DiskInfo& disk) const;
  uint64_t chunks() const;
};

// Equal for disks on one file system of one machine. Without a file system id each disk counts by itself.
std::string FileSystemKey(const ServerInfo& server, const proto::DiskInfo& disk);
// ServerInfo::unreachable as a sentence, with what to do.
std::string UnreachableText(const ServerInfo& server);

// Space of the cluster with every host file system counted once.
struct ClusterSpace {
  uint64_t total_bytes = 0;
  uint64_t free_bytes = 0;
};

inline ServerSet ServersOf(const proto::Policy& policy) {
  return ServerSet({policy.servers().data(), static_cast<size_t>(policy.servers_size())});
}

class ServerRegistry {
 public:
  struct Options {
    int64_t silence_ns = 5'000'000'000;
  };

  // Repair waits for a loading server for so long after its last progress, and so long in all.
  static constexpr int64_t kLoadingStallNanos = 60'000'000'000;
  static constexpr int64_t kLongestLoadingNanos = 3'600'000'000'000;

  explicit ServerRegistry(const Options& options) : options_(options) {}

  // A server from the recorded state at start.
  void AddKnown(ServerId id, const proto::ServerRecord& record, int64_t now_ns);
  // What an administrator decided and the master recorded applies from now on: mode, maintenance, name, place, disks.
  void TakeRecord(ServerId id, const proto::ServerRecord& record);

  // A server of this cluster that is not on record joined after the backup that was restored: it comes back under its own number, if that is
  // still free. (Whoever reaches this port could join as a new one just as well.)
  // May this registration be accepted? kWrongCluster, kVersionMismatch, kInvalidArgument, or kAlreadyExists
  // when the same server is connected from another process that is alive. *known is the server meant, nullptr
  // when it is new.
  Status CheckRegister(const proto::Register& request, const std::string& cluster_id, int64_t now_ns,
                       const ServerInfo** known) const;
  // Takes the registration: the server is up on this stream. Returns the stream that it replaces, if any.
  std::shared_ptr<ServerChannel> Accept(ServerId id, const proto::Register& request,
                                        std::shared_ptr<ServerChannel> channel, int64_t now_ns);
  // Returns the disks that failed since what the server said before.
  std::vector<proto::DiskInfo> Heartbeat(ServerInfo& server, const proto::Heartbeat& heartbeat, int64_t now_ns, int64_t wall_ns);
  static void NoteLoading(ServerInfo& server, const proto::LoadingProgress& progress, int64_t now_ns);
  void MarkDown(ServerInfo& server, int64_t now_ns);
  // How often it went down within the last hour.
  static uint32_t DownsLastHour(const ServerInfo& server, int64_t now_ns);
  // Up servers that were silent for too long.
  std::vector<ServerId> Silent(int64_t now_ns) const;

  ServerInfo* Find(ServerId id);
  const ServerInfo* Find(ServerId id) const;
  // By an administrator's name; nullptr: nobody that was not removed has it.
  const ServerInfo* FindByName(const std::string& name) const;
  ServerInfo* FindByChannel(const ServerChannel* channel);
  const std::map<ServerId, ServerInfo>& all() const { return servers_; }
  bool IsUp(ServerId id) const;
  uint32_t up() const;
  uint32_t known() const;  // without those that were removed

  // "cs2 (10.0.0.2:9410)" for messages.
  std::string Describe(ServerId id) const;
  // "cs3 down since 12.0 s", for messages; empty when it is up.
  std::string DownReason(ServerId id, int64_t now_ns) const;

  // Servers outside `allowed` are listed as not in the class, and not accepting.
  std::vector<PlacementServer> ForPlacement(const std::string& storage_class, const ServerSet& allowed = {}) const;
  // Only these servers, for questions that concern no others.
  std::vector<PlacementServer> ForPlacement(const std::vector<ServerId>& ids, const std::string& storage_class, const ServerSet& allowed) const;
  proto::ServerAddress Address(const ServerInfo& server) const;
  std::vector<proto::ServerAddress> Addresses() const;
  std::vector<proto::ServerAddress> AddressesChangedAfter(uint64_t version) const;
  // Grows with every change that clients should hear of.
  uint64_t version() const { return version_; }
  // Grows with every TakeRecord.
  uint64_t records_version() const { return records_version_; }
  ClusterSpace Space() const;

 private:
  void NoteChange(ServerInfo& server);

  const Options options_;
  uint64_t version_ = 1;
  uint64_t records_version_ = 0;
  std::map<ServerId, ServerInfo> servers_;
  std::map<uint64_t, ServerId> by_change_;
  std::unordered_map<const ServerChannel*, ServerId> by_channel_;
};

}  // namespace cairn::master
