// rsync's --chmod, such as "D750,Fu=rwX,go-w". Unlike in chmod(1), X looks at the source's mode, a number
// sets all twelve bits of a directory too, and "=" leaves the special bits unless it names one.
//
// Thread-safety: constant once built.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "common/status.h"

namespace cairn::cli {

class ModeRules {
 public:
  // `umask` counts where no class is named.
  Status Add(std::string_view text, uint32_t umask);
  uint32_t Apply(uint32_t mode, bool is_directory) const;

 private:
  struct Rule {
    char only = 0;  // 'D' or 'F'
    uint32_t cleared = 0;
    uint32_t set = 0;
    bool executes_if_any = false;
  };
  static bool Parse(std::string_view text, uint32_t umask, Rule* rule);

  std::vector<Rule> rules_;
};

}  // namespace cairn::cli
