// Memory that the tenants of a gateway share. A tenant gets more only while it holds less than is free. The
// size asked for does not count, so that the largest request is served too: one request may exceed the limit.
//
// Thread-safety: a budget from any thread, a reservation from one.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>

#include "common/mutex.h"
#include "common/status.h"

namespace cairn::s3 {

class MemoryBudget {
 public:
  // At most `limit_bytes`, and one of so many `parts` of the process's memory.
  MemoryBudget(uint64_t limit_bytes, uint64_t parts);

 private:
  friend class Reservation;

  const uint64_t limit_bytes_;
  Mutex mu_;
  CondVar freed_;
  uint64_t used_bytes_ CAIRN_GUARDED_BY(mu_) = 0;
  std::map<uint64_t, uint64_t> bytes_by_tenant_ CAIRN_GUARDED_BY(mu_);
};

// Its first 32 KiB are part of what a connection costs, so small requests always have room.
class Reservation {
 public:
  // `tenant` is the root of a volume, or 0 before authentication.
  Reservation(MemoryBudget* budget, uint64_t tenant) : budget_(*budget), tenant_(tenant) {}
  ~Reservation();
  Reservation(const Reservation&) = delete;
  Reservation& operator=(const Reservation&) = delete;

  // SlowDown if there is no room.
  Status Add(uint64_t bytes) { return AddWithin(bytes, {}); }
  // Waits for room first. Only for an empty reservation, or two could wait for each other.
  Status Await(uint64_t bytes) { return AddWithin(bytes, std::chrono::seconds(20)); }

 private:
  Status AddWithin(uint64_t bytes, std::chrono::seconds timeout);

  MemoryBudget& budget_;
  const uint64_t tenant_;
  uint64_t bytes_ = 0;
  uint64_t charged_bytes_ = 0;
};

// For the XML, JSON and forms of requests. These are two, because a request keeps its text while it waits
// for room to parse it.
struct DocumentBudgets {
  MemoryBudget received{uint64_t{2} << 30, 8};
  MemoryBudget parsed{uint64_t{4} << 30, 6};
};

}  // namespace cairn::s3
