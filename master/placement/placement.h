// Chooses the servers of a chunk. A pure function of what is known of the servers and a seed: the choice is
// made before the command is logged, and the same input gives the same answer everywhere.
//
// Order of wishes: no two replicas in one failure domain (never broken); then apart by zone, rack and machine
// as far as possible even when the policy asks for less; then weighted by free space, so that servers fill up
// together.
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/placement/weighted_choice.h"

namespace cairn::master {

enum class FailureDomain : uint8_t { kServer, kRack, kZone, kHost };

// "server", "host", "rack", "zone"; empty means server. kInvalidArgument otherwise.
Result<FailureDomain> ParseFailureDomain(const std::string& text);

// The servers that a volume may use. Empty: all.
class ServerSet {
 public:
  ServerSet() = default;
  explicit ServerSet(std::span<const uint32_t> ascending) : servers_(ascending.begin(), ascending.end()) {}
  bool Has(ServerId server) const { return servers_.empty() || std::ranges::binary_search(servers_, server.value()); }
  auto operator<=>(const ServerSet&) const = default;

 private:
  std::vector<uint32_t> servers_;
};

struct PlacementServer {
  ServerId server;
  bool up = false;
  bool full = false;        // its reserve is reached: takes no new data
  bool accepting = true;    // false: being drained, in maintenance, hung or removed; keeps what it has, takes nothing new
  // Refused copies lately; none is sent there before that time (0: at any time). Only repairs know, new chunks are placed all the same.
  int64_t refuses_until_ns = 0;
  std::string refusal;
  bool in_class = true;     // a disk of it belongs to the storage class asked for
  uint64_t free_bytes = 0;  // above the reserve, in disks of the storage class asked for
  std::string host_id;
  std::string rack;
  std::string zone;
  // False: the master cannot connect to its address. Clients may, so it is chosen last instead of never.
  bool reachable = true;
  std::string_view closed_as = "out of service";  // why it is not accepting, for messages
  bool disks_failed = false;                      // why it is full, for messages
  bool outside_volume = false;                    // why it is not in the class, for messages
  bool spills = false;  // its disks of the class are nearly full, so a chunk would land on another: chosen last
  bool last_resort = false;  // not accepting only because of a drain that has not ended

  // In MiB, so that sums stay far from overflow; every server keeps a chance.
  uint64_t weight() const { return (free_bytes >> 20) + 1; }
  bool first_choice() const { return up && !full && accepting && reachable && !spills; }
};

// Two servers with equal keys are in one failure domain. A server without a rack (zone) is a domain of its own: an unset label
// must not make all of them one domain.
std::string FailureDomainKey(const PlacementServer& server, FailureDomain domain);

// How much a candidate has in common with servers of the same chunk: machine, rack and zone, in this order of weight; less is better.
int Shared(const PlacementServer& candidate, const std::vector<const PlacementServer*>& others);

// A set of kSpreadLevels, as bits. Of two sets, the higher one has the narrower domain.
using Levels = uint32_t;
inline constexpr std::array<std::pair<FailureDomain, std::string_view>, 3> kSpreadLevels{
    {{FailureDomain::kZone, "zone"}, {FailureDomain::kRack, "rack"}, {FailureDomain::kHost, "host"}}};
// Where the candidate's domain would have more than `most` copies of a chunk. 0 is no limit.
Levels Crowded(const PlacementServer& candidate, const std::vector<const PlacementServer*>& others, uint32_t most);

struct PlacementRequest {
  uint32_t replicas = 3;      // N wanted
  uint32_t write_quorum = 2;  // fewer than this is an error
  FailureDomain domain = FailureDomain::kServer;
  std::vector<ServerId> keep;     // members that stay; the answer begins with them
  std::vector<ServerId> exclude;  // never chosen
  uint32_t scatter_width = 0;     // 0: any servers; otherwise copysets (copysets.h) where they can be had
  uint32_t most_per_domain = 0;   // as for Crowded; exceeded only where nothing else is left
};

// A server of the storage class would take the chunk but for its lack of room.
bool ClassIsFull(const std::vector<PlacementServer>& servers);

// Between W and N servers. kNoSpace when servers are up but full, kNoQuorum when too few are up: the message
// has the numbers.
Result<std::vector<ServerId>> Place(const PlacementRequest& request,
                                    const std::vector<PlacementServer>& servers, uint64_t seed);

// The copysets whose members are all `open`, by their free space, which a server in many sets shares out among them.
WeightedChoice<std::vector<ServerId>> WeighCopysets(const PlacementRequest& request, const std::vector<PlacementServer>& servers,
                                                    const std::vector<const PlacementServer*>& open);

}  // namespace cairn::master
