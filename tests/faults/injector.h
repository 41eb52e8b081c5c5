// Counts the calls of a command by name, and fails the chosen one.
//
// Thread-safety: any thread.
#pragma once

#include <map>
#include <string>
#include <utility>

#include "common/mutex.h"

namespace cairn::fault_test {

struct Fault {
  std::string call;  // empty: none
  int number = 0;    // among the calls of that name, from 1
};

class Injector {
 public:
  struct Record {
    std::map<std::string, int> calls;
    std::string failed;  // with its argument
  };

  // A singleton, since the wrappers of the C library have no other way to it.
  static Injector& Get() {
    static auto* const injector = new Injector;
    return *injector;
  }

  void Arm(Fault fault) {
    const MutexLock lock(mu_);
    fault_ = std::move(fault);
    record_ = {};
  }

  Record Disarm() {
    const MutexLock lock(mu_);
    fault_ = {};
    return record_;
  }

  bool Fails(const std::string& call, const std::string& argument) {
    const MutexLock lock(mu_);
    if (++record_.calls[call] != fault_.number || call != fault_.call) return false;
    record_.failed = call + " #" + std::to_string(fault_.number) + " (" + argument + ")";
    return true;
  }

 private:
  Mutex mu_;
  Fault fault_ CAIRN_GUARDED_BY(mu_);
  Record record_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::fault_test
