// What a chunk's record says about its form, replicas or fragments, and what its policy asks for.
// The members of a coded chunk are the holders of its fragments. A server's list has the id under which it
// stores its copy: for a fragment, that of common/replication/fragments.h.
//
// Thread-safety: one thread at a time per reader.
#pragma once

#include <algorithm>
#include <string>

#include "common/replication/fragments.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/survival.h"

namespace cairn::master {

// Present from the first cold policy or adopted stripe on. Other clusters are spared the search for idle
// chunks.
inline constexpr std::string_view kColdUsedKey = "cold/used";
inline constexpr uint64_t kMinCodedBytes = 1 << 20;

inline bool IsCoded(const proto::ChunkRecord& record) { return record.has_stripe(); }
// How many members it takes to read the chunk.
inline uint32_t MembersToRead(const proto::ChunkRecord& record) {
  return std::max(1U, record.stripe().data_fragments());
}
// The id of a member's copy. For another server, that of a replica.
ChunkId StoredIdAt(ChunkId chunk, const proto::ChunkRecord& record, ServerId server);
ChunkId StoredIdAt(const MetaReader& reader, ChunkId chunk, ServerId server);
inline bool IsRecordedCopy(const proto::ChunkRecord& record, ServerId server, ChunkId stored) {
  return IsMember(record, server) && StoredIdAt(WholeChunkOf(stored), record, server) == stored;
}
// Of one member's copy, at most.
uint64_t BytesPerMember(const proto::ChunkRecord& record);
// Of all its fragments.
uint64_t BytesOfStripe(const proto::Stripe& stripe);

struct ColdCode {
  uint32_t data = 0;  // 0: replicas
  uint32_t parity = 0;
  bool compressed = false;

  uint32_t fragments() const { return data + parity; }
  Survival form() const { return {data, fragments()}; }
  std::string Text() const { return std::to_string(data) + "+" + std::to_string(parity); }
  bool operator==(const ColdCode&) const = default;
};
ColdCode CodeOf(const proto::Stripe& stripe);
// These take a complete policy.
ColdCode CodeOf(const proto::Policy& policy);
Status CheckCode(const proto::Policy& policy);
proto::Policy OnColdClass(proto::Policy policy);
inline Survival WarmForm(const proto::Policy& policy) { return {1, policy.replicas()}; }
// Tenants may set a code, but only administrators a volume's policy, so that bounds what a code does in it.
// Empty if chunks may be coded.
std::string_view VolumeObjection(const MetaReader& reader, uint64_t volume, const proto::Policy& policy,
                                 bool in_snapshot);

// Moving or coding it alone would store those blocks a second time.
bool SharesBlocks(const MetaReader& reader, const proto::ChunkRecord& record);

struct ColdGoal {
  proto::Policy policy;  // for its replicas while they are warm
  bool wanted = false;   // a cold policy applies
  int64_t due_seconds = 0;
  ColdCode code;
  std::string_view kept = {};  // why it has no code although its policy has one
  bool deleted = false;        // it has lost its cold policy with its name, and stays as it is
};
ColdGoal ColdGoalOf(const MetaReader& reader, const proto::ChunkRecord& record,
                    uint64_t min_coded_bytes = kMinCodedBytes);

}  // namespace cairn::master
