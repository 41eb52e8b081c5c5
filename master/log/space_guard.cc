#include "master/log/space_guard.h"

#include "master/log/metadata_log.h"
#include "master/runtime/options.h"

namespace cairn::master {

void SpaceGuard::Measure() { free_bytes_ = deps_.log.store().free_bytes(); }

Status SpaceGuard::MutationsAllowed() const {
  if (free_bytes_ >= deps_.options.min_free_bytes) return Status::Ok();
  return Status(StatusCode::kNoSpace,
                "the master's disk has " + std::to_string(free_bytes_ >> 20) + " MiB left, changes need " +
                    std::to_string(deps_.options.min_free_bytes >> 20) +
                    " MiB; make room in its data directory" +
                    (free_bytes_ == 0 ? ", and check that it is still there and mounted" : ""));
}

}  // namespace cairn::master
