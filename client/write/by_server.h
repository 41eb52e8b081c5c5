// A value for each of the servers that a file is written to, in one piece of memory: every small file has these for a second, and
// a node of a map that lives so long is a miss of the processor's caches when it is made and another when it goes.
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "common/ids.h"

namespace cairn::client {

template <typename Value>
class ByServer {
 public:
  std::optional<Value> Find(ServerId server) const {
    const auto found = std::ranges::lower_bound(entries_, server, {}, &Entry::first);
    return found == entries_.end() || found->first != server ? std::nullopt : std::optional(found->second);
  }
  // Its value, which is `first` if it had none. Good until the next call.
  Value& Ensure(ServerId server, Value first = {}) {
    entries_.reserve(kUsualServers);
    const auto found = std::ranges::lower_bound(entries_, server, {}, &Entry::first);
    return (found != entries_.end() && found->first == server ? found : entries_.emplace(found, server, first))->second;
  }
  void clear() { entries_.clear(); }
  // In the order of the servers.
  auto begin() const { return entries_.begin(); }
  auto end() const { return entries_.end(); }

 private:
  using Entry = std::pair<ServerId, Value>;
  static constexpr size_t kUsualServers = 3;
  std::vector<Entry> entries_;
};

}  // namespace cairn::client
