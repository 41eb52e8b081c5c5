// Lets other threads use an object that its owner replaces now and then.
//
//   owner:   lent.Publish(object); ... lent.Withdraw().wait(); destroy the object
//   others:  if (const auto object = lent.Borrow()) object->...
//
// Unlike with shared ownership, the destructor never runs on a borrower's thread.
//
// Thread-safety: any thread.
#pragma once

#include <future>
#include <memory>
#include <utility>

#include "common/mutex.h"

namespace cairn::master {

template <typename T>
class Lent {
 public:
  Lent() { Publish(nullptr); }

  // Precondition: nothing is published.
  void Publish(T* object) {
    auto returned = std::make_shared<std::promise<void>>();
    MutexLock lock(mu_);
    returned_ = returned->get_future();
    object_ = std::shared_ptr<T>(object, [returned](T*) { returned->set_value(); });
  }
  // Null while nothing is published.
  std::shared_ptr<T> Borrow() const {
    MutexLock lock(mu_);
    return object_;
  }
  // The future is ready when the last borrower is done.
  [[nodiscard]] std::shared_future<void> Withdraw() {
    MutexLock lock(mu_);
    object_.reset();
    return returned_;
  }

 private:
  mutable Mutex mu_;
  std::shared_ptr<T> object_ CAIRN_GUARDED_BY(mu_);
  std::shared_future<void> returned_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::master
