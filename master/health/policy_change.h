// Describes a change of a directory's own policy, for the event log.
//
// Thread-safety: pure function.
#pragma once

#include <string>

#include "proto/cairn/types.pb.h"

namespace cairn::master {

// "replicas=2 (was 3), trash=1d (was inherit)": the keys that differ, as `cairn policy set` takes them.
std::string PolicyChangeText(const proto::Policy& before, const proto::Policy& after);

}  // namespace cairn::master
