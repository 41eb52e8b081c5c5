// Who takes part in a chunk's next configuration when those of the present one cannot, and with which W.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <vector>

#include "common/ids.h"
#include "master/servers/server_registry.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class MetaReader;
class SeedSequence;

bool IsRemoved(const ServerRegistry& servers, ServerId server);

class MemberChooser {
 public:
  struct Deps {
    SeedSequence& seeds;
    const MetaReader& meta;
    const ServerRegistry& servers;
  };

  explicit MemberChooser(const Deps& deps) : deps_(deps) {}

  // The present W, or that of the policy if it was lowered since: members that may be gone must not be waited
  // for by a rule that is not in force any more. A higher one has to wait until there are copies for it
  // (repair_planner.h).
  uint32_t NextWriteQuorum(const proto::ChunkRecord& record);
  // `keep` and others up to the N on record; empty when that makes fewer than W. `keep` are members of the
  // chunk.
  std::vector<ServerId> MembersAround(const proto::ChunkRecord& record, std::vector<ServerId> keep,
                                      std::vector<ServerId> avoid = {});
  // The present members; when too few of them are left for W because servers were removed, others take their
  // places if there are any.
  std::vector<ServerId> MembersAgain(const proto::ChunkRecord& record);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
