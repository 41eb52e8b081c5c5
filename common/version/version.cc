#include "common/version/version.h"

namespace cairn {

const char* BuildVersion() { return CAIRN_VERSION; }

const char* BuildInfo() { return CAIRN_VERSION " (commit " CAIRN_COMMIT ")"; }

}  // namespace cairn
