// Gives a new connection the event loop that serves the fewest of its host, and among those the fewest in
// all. Plain turns could put all lanes of a client on one loop when several clients connect at once.
//
// Thread-safety: all methods may be called from any thread. Places may outlive the chooser.
#pragma once

#include <algorithm>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/mutex.h"

namespace cairn::chunkserver {

class LoopChooser {
 public:
  using Place = std::shared_ptr<const size_t>;  // the loop's number; counts until it is dropped

  explicit LoopChooser(size_t loops) : counts_(std::make_shared<Counts>(loops)) {}

  Place Choose(const std::string& host) {
    const auto seat = std::make_shared<const Seat>(counts_, host);
    return {seat, &seat->loop};
  }

 private:
  class Counts {
   public:
    explicit Counts(size_t loops) : all_(loops) {}

    size_t Add(const std::string& host) {
      const MutexLock lock(mu_);
      std::vector<size_t>& own = by_host_.try_emplace(host, all_.size()).first->second;
      size_t best = 0;
      for (size_t loop = 1; loop < all_.size(); ++loop) {
        if (std::pair(own[loop], all_[loop]) < std::pair(own[best], all_[best])) best = loop;
      }
      ++own[best];
      ++all_[best];
      return best;
    }
    void Remove(const std::string& host, size_t loop) {
      const MutexLock lock(mu_);
      const auto own = by_host_.find(host);
      --own->second[loop];
      --all_[loop];
      if (std::ranges::max(own->second) == 0) by_host_.erase(own);
    }

   private:
    Mutex mu_;
    std::vector<size_t> all_ CAIRN_GUARDED_BY(mu_);
    std::map<std::string, std::vector<size_t>> by_host_ CAIRN_GUARDED_BY(mu_);
  };
  struct Seat {
    Seat(std::shared_ptr<Counts> among, std::string of)
        : counts(std::move(among)), host(std::move(of)), loop(counts->Add(host)) {}
    ~Seat() { counts->Remove(host, loop); }
    Seat(const Seat&) = delete;
    Seat& operator=(const Seat&) = delete;

    const std::shared_ptr<Counts> counts;
    const std::string host;
    const size_t loop;
  };

  const std::shared_ptr<Counts> counts_;
};

}  // namespace cairn::chunkserver
