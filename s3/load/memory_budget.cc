#include "s3/load/memory_budget.h"

#include "common/memory_limit.h"
#include "s3/wire/errors.h"

// Of tcmalloc, which tests and sanitizer builds lack.
extern "C" [[gnu::weak]] void MallocExtension_MarkThreadIdle();  // NOLINT(readability-identifier-naming)

namespace cairn::s3 {

MemoryBudget::MemoryBudget(uint64_t limit_bytes, uint64_t parts)
    : limit_bytes_(WithinMemory(limit_bytes, parts)) {}

Reservation::~Reservation() {
  if (charged_bytes_ == 0) return;
  // Otherwise the allocator keeps some 300 KiB of what was freed for each connection's thread.
  if (MallocExtension_MarkThreadIdle != nullptr) MallocExtension_MarkThreadIdle();
  const MutexLock lock(budget_.mu_);
  budget_.used_bytes_ -= charged_bytes_;
  budget_.bytes_by_tenant_[tenant_] -= charged_bytes_;
  budget_.freed_.NotifyAll();
}

Status Reservation::AddWithin(uint64_t bytes, std::chrono::seconds timeout) {
  constexpr uint64_t kUnchargedBytes = 32 << 10;
  if (bytes_ + bytes > kUnchargedBytes) {
    const auto deadline = std::chrono::steady_clock::now() + timeout;
    const MutexLock lock(budget_.mu_);
    uint64_t& of_tenant = budget_.bytes_by_tenant_[tenant_];
    while (of_tenant + budget_.used_bytes_ - 2 * charged_bytes_ >= budget_.limit_bytes_) {
      const auto now = std::chrono::steady_clock::now();
      if (now >= deadline)
        return Refuse(kSlowDown, "the gateway has no memory for another large request; try again");
      budget_.freed_.WaitFor(budget_.mu_, deadline - now);
    }
    const uint64_t more = bytes_ + bytes - kUnchargedBytes - charged_bytes_;
    of_tenant += more;
    budget_.used_bytes_ += more;
    charged_bytes_ += more;
  }
  bytes_ += bytes;
  return Status::Ok();
}

}  // namespace cairn::s3
