// A flag as a daemon was started with it.
#pragma once

#include <string>

namespace cairn {

struct FlagValue {
  std::string name;  // without dashes in front
  std::string value;
  std::string source;  // "default", "command line" or "FILE:LINE"
};

}  // namespace cairn
