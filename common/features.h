// How programs of different releases work together (docs/operations/upgrades.md).
//
// Feature bits say what one peer understands. Each side names its own in its greeting, and a connection uses
// those that both have. The cluster's feature level says what may be stored. It rises only when an
// administrator asks for it; until then the previous release can read everything.
//
// Thread-safety: values only.
#pragma once

#include <cstdint>

namespace cairn {

// Sent between processes: do not change the values.
enum class Feature : uint64_t {
  kHistoryMarks = 1 << 0,        // a chunkserver keeps the master's HistoryMark
  kQuarantineCommands = 1 << 1,  // a chunkserver lists and restores replicas in quarantine
  kRelayedWrites = 1 << 2,       // a chunkserver forwards and accepts relayed payloads
  kMasterDirectory = 1 << 3,     // a peer learns the masters' addresses and the leadership epoch
  kReplicaDigests = 1 << 4,      // a chunkserver reports its replicas as digests of ranges
  kSnapshots = 1 << 5,           // a chunkserver forks chunks and syncs all its disks on command
  kCompression = 1 << 6,         // a peer decodes compressed payloads on the data plane
  kCourtesySessions = 1 << 8,    // a client revalidates its leases and locks after a lapse
  kCapabilities = 1 << 12,       // the master honours the capabilities in Credentials
  kSecurity = 1 << 16,           // a peer can use TLS and chunk capabilities
  kQuotaCredit = 1 << 17,        // a client asks for credit before it writes below a quota
  kDiskPlacement = 1 << 18,      // a chunkserver follows classes, balances its disks and remembers restores
  kLeanCopies = 1 << 19,         // a chunkserver gives digests of blocks, and encodes another's replica
  kDrainPace = 1 << 20,          // a chunkserver keeps to the rate and window of a disk's drain
  kSnapshotLeases = 1 << 24,     // the lease on a snapshot's root covers everything in it
  kWriteBehind = 1 << 25,        // the master grants write leases on directories, and takes queued changes
};

class Features {
 public:
  constexpr Features() = default;

  // Everything that this program has.
  static constexpr Features Own() {
    return Features(
        static_cast<uint64_t>(Feature::kHistoryMarks) | static_cast<uint64_t>(Feature::kRelayedWrites) |
        static_cast<uint64_t>(Feature::kCourtesySessions) | static_cast<uint64_t>(Feature::kCapabilities) |
        static_cast<uint64_t>(Feature::kQuarantineCommands) | static_cast<uint64_t>(Feature::kSecurity) |
        static_cast<uint64_t>(Feature::kQuotaCredit) | static_cast<uint64_t>(Feature::kMasterDirectory) |
        static_cast<uint64_t>(Feature::kReplicaDigests) | static_cast<uint64_t>(Feature::kSnapshots) |
        static_cast<uint64_t>(Feature::kCompression) | static_cast<uint64_t>(Feature::kDiskPlacement) |
        static_cast<uint64_t>(Feature::kLeanCopies) | static_cast<uint64_t>(Feature::kSnapshotLeases) |
        static_cast<uint64_t>(Feature::kDrainPace) | static_cast<uint64_t>(Feature::kWriteBehind));
  }
  // What may be used with a peer that greeted with these bits. Bits of later releases are dropped.
  static constexpr Features SharedWith(uint64_t peer_bits) { return Features(Own().bits_ & peer_bits); }

  constexpr bool Has(Feature feature) const { return (bits_ & static_cast<uint64_t>(feature)) != 0; }
  constexpr uint64_t bits() const { return bits_; }

 private:
  explicit constexpr Features(uint64_t bits) : bits_(bits) {}

  uint64_t bits_ = 0;
};

// Stored: do not change the values.
inline constexpr uint32_t kFirstFeatureLevel = 1;
inline constexpr uint32_t kHostDomainFeatureLevel = 2;  // policies may name the failure domain "host"
inline constexpr uint32_t kReplicatedFeatureLevel = 3;  // several masters may share a log in etcd
inline constexpr uint32_t kTenantFeatureLevel = 4;      // security, volumes, usage totals and quotas
inline constexpr uint32_t kSnapshotFeatureLevel = 5;    // snapshots, clones and mirrors
inline constexpr uint32_t kLibraryFeatureLevel = 6;     // transactions and the change feed
inline constexpr uint32_t kSharingFeatureLevel =
    7;                                              // forks that share blocks, holds, snapshot quotas, queues
inline constexpr uint32_t kObjectFeatureLevel = 8;  // S3 keys, gateways and content tags
inline constexpr uint32_t kColdFeatureLevel = 9;    // cold policies and erasure-coded chunks
inline constexpr uint32_t kScaleFeatureLevel = 10;  // deletes in slices; bucket settings, shared parts
inline constexpr uint32_t kPowerCutFeatureLevel = 11;     // rolled-back files are shortened and listed
inline constexpr uint32_t kCopiesFeatureLevel = 12;       // chunkservers keep copies of the metadata
inline constexpr uint32_t kWriteBehindFeatureLevel = 12;  // write leases on directories
inline constexpr uint32_t kMaxFeatureLevel = 12;

// The level in a greeting. The first release sends none.
constexpr uint32_t FeatureLevelFromWire(uint32_t level) { return level == 0 ? kFirstFeatureLevel : level; }

}  // namespace cairn
