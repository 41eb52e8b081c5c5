// Pays for one write below a quota before it is buffered (docs/design/quotas.md).
//
//   inside the file's gate:  if (credit.Spend(offset, length)) write
//   otherwise, outside it:   credit.Ask(), which may recall the lease; then enter and try again
//
// Thread-safety: the writing thread only.
#pragma once

#include <cstdint>
#include <optional>

#include "client/cache/lease_cache.h"
#include "client/files/master_calls.h"
#include "client/files/open_file.h"

namespace cairn::client {

class WriteCredit {
 public:
  WriteCredit(LeaseCache* cache, MasterCalls* master, OpenFile* file, int64_t timeout_ms)
      : cache_(cache), master_(master), file_(file), timeout_ms_(timeout_ms) {}

  // False: the credit is short, and nothing was spent. Always true outside quotas.
  bool Spend(uint64_t offset, uint64_t length) { return Pay(offset, length, /*spend=*/true); }
  // The same without spending.
  bool Covers(uint64_t offset, uint64_t length) { return Pay(offset, length, /*spend=*/false); }
  // Call inside the gate, before [begin, end) becomes a hole.
  void Release(uint64_t begin, uint64_t end);

  // Whether the last attempt failed, so that Ask is due.
  bool is_short() const { return wanted_.has_value(); }
  // Ok: try again. `mid_append`: a recall of the lease would wait for this write.
  Status Ask(bool mid_append = false);

 private:
  bool Pay(uint64_t offset, uint64_t length, bool spend);
  // Makes the file's account that of the present lease. False outside quotas.
  bool OpenAccount();
  void FindAllocated(uint64_t begin, uint64_t end);

  LeaseCache* const cache_;
  MasterCalls* const master_;
  OpenFile* const file_;
  const int64_t timeout_ms_;
  std::optional<proto::CreditOp> wanted_;
  std::optional<Deadline> deadline_;
  bool may_overwrite_ = false;  // some of the unpaid blocks may turn out to be allocated
};

}  // namespace cairn::client
