// Gets a certificate from a master on this machine, for which the kernel vouches
// (proto/cairn/identity.proto).
//
// Thread-safety: any thread. The call blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "common/identity/store.h"

namespace cairn::identity {

// kNotFound if `address` is another machine's, or its master has no authority. `give_up` may be null.
Result<Identity> FetchLocalIdentity(const std::string& address, Purpose purpose, int64_t timeout_ms,
                                    const std::function<bool()>& give_up);

}  // namespace cairn::identity
