#include "master/repair/replica_patrol.h"

#include "common/clock.h"
#include "common/ids.h"
#include "common/log.h"
#include "master/repair/replica_check.h"
#include "master/runtime/round_clock.h"

namespace cairn::master {
namespace {

constexpr int64_t kPageNanos = kNanosPerSecond;
constexpr int64_t kPassNanos = 600 * kNanosPerSecond;

}  // namespace

void ReplicaPatrol::Tick() {
  const int64_t now = deps_.time.now();
  if (next_pass_ns_ == 0) next_ns_ = next_pass_ns_ = now + kPassNanos;  // every server reports when the master starts
  if (waits_ || now < next_ns_ || deps_.time.overloaded()) return;
  if (cursor_.empty()) next_pass_ns_ = now + kPassNanos;
  waits_ = true;
  proto::FsckReplicasRequest request;
  request.set_cursor(cursor_);
  deps_.replica_checker.CheckReplicas(request, [this](const proto::FsckReplicasResponse& page) { OnPage(page); });
}

void ReplicaPatrol::OnPage(const proto::FsckReplicasResponse& page) {
  waits_ = false;
  if (page.problems_size() != 0) {
    const proto::FsckProblem& first = page.problems(0);
    CAIRN_LOG(Warning, "the replica check found {} copies that are not as recorded; the first is of chunk {}: {}", page.problems_size(),
              ToString(ChunkId(first.chunk())), first.detail());
  }
  cursor_ = page.cursor();
  next_ns_ = cursor_.empty() ? next_pass_ns_ : deps_.time.now() + kPageNanos;
}

}  // namespace cairn::master
