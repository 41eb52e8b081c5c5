// The objects behind a program's handles. A number is never used twice, so a stale handle is always noticed.
//
//   Add -> (Enter -> Leave)* -> Close
//
// Thread-safety: any thread. Close interrupts the calls that use the object, and waits for them.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "common/mutex.h"
#include "common/status.h"

namespace cairn::library {

class Object {
 public:
  // `owner` is the connection, or null for a connection itself. `kind` is a constant such as "a file".
  Object(std::string_view kind, Object* owner) : kind_(kind), owner_(owner) {}
  virtual ~Object() = default;

  // Whether the calls that use it should give up.
  bool closing() const { return closing_ || (owner_ != nullptr && owner_->closing_); }

 private:
  friend class HandleTable;
  // Called once, when no call uses the object and all that it owned is gone.
  virtual Status Finish() { return Status::Ok(); }

  const std::string_view kind_;
  Object* const owner_;
  std::atomic<bool> closing_{false};
  int calls_ = 0;  // guarded by the table's mutex; includes the calls on what it owns
};

class HandleTable {
 public:
  // The table of this process. Never destroyed.
  static HandleTable& Get();
  // In the child of a fork. Abandons the parent's objects, whose threads do not exist here.
  static void StartOver();

  // Precondition: the caller has entered the object's owner.
  int64_t Add(std::unique_ptr<Object> object);
  // kBadHandle, saying why, unless the handle is open and of this kind.
  Result<Object*> Enter(int64_t handle, std::string_view kind);
  void Leave(Object* object);
  // Also closes what the object owns. Returns the first error, but closes everything.
  Status Close(int64_t handle);
  std::vector<int64_t> Connections();

 private:
  explicit HandleTable(int64_t first) : first_(first), next_(first) {}
  static HandleTable*& Current();
  Result<Object*> Find(int64_t handle) CAIRN_REQUIRES(mu_);
  std::vector<int64_t> OwnedBy(const Object* owner) CAIRN_REQUIRES(mu_);

  const int64_t first_;        // lower numbers belong to a parent process
  std::atomic<int64_t> next_;  // a child reads it without the mutex

  Mutex mu_;
  CondVar left_;
  std::map<int64_t, std::unique_ptr<Object>> objects_ CAIRN_GUARDED_BY(mu_);
};

struct LeaveObject {
  void operator()(Object* object) const { HandleTable::Get().Leave(object); }
};
// Leaves the object at the end of a scope.
using Entered = std::unique_ptr<Object, LeaveObject>;

}  // namespace cairn::library
