// What a chunk survives and what it costs. Replicas are the code of which one copy is needed.
//
// Thread-safety: a value.
#pragma once

#include <algorithm>
#include <cstdint>

namespace cairn::master {

struct Survival {
  bool readable() const { return intact >= needed; }
  // How many more copies may go.
  uint32_t losses() const { return intact - std::min(intact, needed); }
  // Too few copies are left, whatever their state.
  bool gone() const { return intact + damaged < needed; }
  // Enough are left, but some block is bad in too many. With copies to spare, only an attempt to heal shows
  // that.
  bool lacks_blocks(bool healing_failed) const {
    return !readable() && !gone() && (intact + damaged == needed || healing_failed);
  }
  // Bytes stored for each byte of data.
  double cost() const { return static_cast<double>(intact + damaged) / needed; }

  uint32_t needed = 1;
  uint32_t intact = 0;
  uint32_t damaged = 0;  // current, but with bad blocks
};

}  // namespace cairn::master
