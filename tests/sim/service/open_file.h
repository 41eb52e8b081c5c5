// What a simulated client keeps about one file around its production FileData: the lease that it is attached to, and how far that has
// been given back.
//
// Thread-safety: none; plain data of ClientNode.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "client/cache/lease_cache.h"
#include "client/data/file_data.h"
#include "proto/cairn/session.pb.h"
#include "tests/sim/service/file_bytes.h"

namespace cairn::sim::service {

struct OpenFile {
  InodeId inode;
  uint64_t chunk_cells = 0;
  std::unique_ptr<client::FileData> data;    // from the first lease on, so that late answers meet the next one
  client::HeldLease attached;
  uint64_t attachment = 0;                   // grows with every detachment: tells late results from those of this lease
  bool in_call = false;                      // a fiber is inside `data`
  uint64_t write_errors = 0;                 // of `data`, seen so far
  // Writing: under this lease; 0: not.
  uint64_t lease = 0;
  std::vector<uint64_t> unconfirmed;         // tokens of writes that are not known to be on W replicas
  std::vector<uint64_t> extensions;          // tokens of growth without data, which the master was not told yet
  bool seals_untold = false;
  bool committing = false;                   // a commit is on its way to the master
  bool truncating = false;                   // the master was asked to, and has not answered
  bool lowering = false;                     // the master was told that it is only read from now on, and has not answered
  uint64_t synced_lease = 0;                 // the master synced its log while this lease was held
  // A lease that ends.
  std::optional<proto::RecallItem> recall;
  std::optional<Result<client::PendingCommit>> closed;  // the result of FlushAndSeal
  // What was read under a lease of this tenure.
  std::optional<FileView> cached;
  uint64_t cached_tenure = 0;

  // In cells, with buffered growth.
  uint64_t size() const { return data->Size() / kCellBytes; }
  // Operations wait: the lease is on its way back, or an earlier operation is still at work.
  bool Busy() const { return recall || closed || lowering || truncating || in_call; }
};

}  // namespace cairn::sim::service
