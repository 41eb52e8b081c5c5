// The addresses of the masters that go into a join token.
//
// Thread-safety: any thread. No name is resolved.
#pragma once

#include <string>
#include <vector>

#include "common/status.h"

namespace cairn::master {

struct TokenAddresses {
  std::vector<std::string> addresses;
  bool only_loopback = true;
};

// `given` by the administrator, with the first advertised port as the default; if none, those `advertised`.
// An advertised wildcard becomes the addresses of this machine's interfaces.
Result<TokenAddresses> ChooseTokenAddresses(const std::vector<std::string>& given,
                                            const std::vector<std::string>& advertised);

}  // namespace cairn::master
