// Identifies this build, as scripts/version described its sources.
//
// Thread-safety: any thread.
#pragma once

namespace cairn {

// Such as "0.2.1230". Scripts parse it, so it stays three numbers.
const char* BuildVersion();

// Such as "0.2.1230 (commit 1a2b3c4d5e6f)".
const char* BuildInfo();

}  // namespace cairn
