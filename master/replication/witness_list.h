// Decides whether the leader should use the tails. Only speed depends on it: what counts for safety is the
// list in the head.
//
// Thread-safety: core thread only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "master/replication/member_view.h"
#include "master/replication/options.h"
#include "master/store/meta_store.h"

namespace cairn::master {

using Witnesses = google::protobuf::RepeatedPtrField<proto::LogWitness>;

bool SameWitnesses(const Witnesses& one, const Witnesses& other);
// Empty if the cluster's setting and feature level allow tails.
std::string WhyTailsAreOff(const MetaReader& store);

class WitnessList {
 public:
  WitnessList(const ReplicationOptions* options, const Clock* clock) : options_(*options), clock_(*clock) {}

  // Stops using the tails until the masters have been healthy for a while.
  void Suspend(std::string reason);
  void Review(const std::vector<MemberView>& members, const MetaReader& store);
  void NoteEtcdWrite(int64_t took_ns);
  void NotePiece(int64_t took_ns, const Status& outcome);

  const Witnesses& wanted() const { return wanted_; }
  // Why the tails are not used.
  const std::string& reason() const { return reason_; }
  int64_t timeout_ns() const {
    return std::clamp(2 * etcd_ns_, options_.witness_ns, 10 * options_.witness_ns);
  }

 private:
  std::string Objection(const MemberView& member) const;

  const ReplicationOptions& options_;
  const Clock& clock_;
  Witnesses wanted_;
  std::string reason_;
  int64_t suspended_ns_ = 0;
  int64_t etcd_ns_ = 0;  // what a write there takes lately
  int64_t lost_ns_ = 0;  // by using the tails instead; what they gain is taken off
};

}  // namespace cairn::master
