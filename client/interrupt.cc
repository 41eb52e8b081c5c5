#include "client/interrupt.h"

#include <utility>
#include <vector>

#include "client/client.h"
#include "common/check.h"

namespace cairn::client {
namespace {
struct Scope {
  std::function<bool()> interrupted;
  std::function<void()> waiting;
};
// Scopes nest (a command inside a command); any of them interrupts.
thread_local std::vector<Scope> scopes;
}  // namespace

InterruptScope::InterruptScope(std::function<bool()> interrupted, std::function<void()> waiting) {
  scopes.push_back({std::move(interrupted), std::move(waiting)});
}

InterruptScope::~InterruptScope() {
  CAIRN_CHECK(!scopes.empty(), "an InterruptScope must be destroyed by the thread that made it");
  scopes.pop_back();
}

bool ThreadInterrupted() {
  for (const Scope& scope : scopes) {
    if (scope.interrupted && scope.interrupted()) return true;
  }
  return false;
}

void AboutToWait() {
  for (const Scope& scope : scopes) {
    if (scope.waiting) scope.waiting();
  }
}

}  // namespace cairn::client
