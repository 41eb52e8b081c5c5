// Lists the directories that a walk is about to enter, so that it finds them in the session's cache.
//
// Thread-safety: one thread.
#pragma once

#include <atomic>
#include <future>
#include <memory>

#include "cli/core/context.h"
#include "cli/files/location.h"
#include "client/interrupt.h"
#include "common/worker_pool.h"

namespace cairn::cli {

class ListingsAhead {
 public:
  static constexpr size_t kWindow = 16;  // per level of the walk

  ListingsAhead(const ClusterPath& where, bool with_attributes)
      : where_(where), with_attributes_(with_attributes) {}
  ~ListingsAhead() { stopping_ = true; }
  ListingsAhead(const ListingsAhead&) = delete;
  ListingsAhead& operator=(const ListingsAhead&) = delete;

  // The future is invalid if too many are waiting. Errors are left for the walk to meet.
  std::future<void> Start(InodeId directory) {
    if (threads_.queued() >= kWindow) return {};
    const auto list = std::make_shared<std::packaged_task<void()>>([this, directory] {
      const client::InterruptScope scope([this] { return stopping_ || Interrupted(); });
      if (!stopping_) (void)where_.client->ReadDirectory(where_.caller, directory, 0, 1, with_attributes_);
    });
    std::future<void> listed = list->get_future();
    return threads_.Submit([list] { (*list)(); }) ? std::move(listed) : std::future<void>();
  }

 private:
  const ClusterPath& where_;
  const bool with_attributes_;
  std::atomic<bool> stopping_{false};
  WorkerPool threads_{"list", WorkerPool::OnDemand{kWindow}};
};

}  // namespace cairn::cli
