// Decides how much of the log may be deleted. Never more than the trimming master has on its own disk, so
// that after a power cut of all masters at least that one can lead. Within limits, the log is also kept for
// others:
//
//   a master that runs, or seeds                       keep_for_live_bytes
//   an absent one, while no other standby follows      keep_for_second_copy_bytes
//   any other absent one                               keep_for_absent_bytes, and keep_for_absent_ns
//
// A master that is further behind has to seed again.
//
// Thread-safety: a pure function.
#pragma once

#include <cstdint>
#include <vector>

#include "master/replication/member_view.h"
#include "master/replication/options.h"

namespace cairn::master {

struct TrimFacts {
  proto::LogPosition end;
  uint64_t trimmed = 0;      // the last batch that is gone already
  uint64_t own_durable = 0;  // the last batch on this master's disk
  std::vector<MemberView> others;
  bool etcd_full = false;  // then only following standbys are waited for
};

// The last batch that may be deleted.
uint64_t TrimLimit(const TrimFacts& facts, const ReplicationOptions& options);

}  // namespace cairn::master
