// libFuzzer over security_targets.h. The first byte chooses the parser. If it is odd, the rest is XORed onto
// that parser's example, so valid inputs are reached without a corpus of keys.
#include <algorithm>
#include <cstdint>

#include "tests/fuzz/security_targets.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static const auto targets = cairn::fuzz::SecurityTargets();
  if (size == 0) return 0;
  const auto& target = targets[data[0] / 2 % targets.size()];
  const std::string base = data[0] % 2 == 1 ? target.example : "";
  std::vector<char> input(std::max(base.size(), size - 1));  // exactly, so that a read beyond it is found
  std::copy(base.begin(), base.end(), input.begin());
  for (size_t i = 1; i < size; ++i) input[i - 1] = static_cast<char>(input[i - 1] ^ data[i]);
  target.accepts({input.data(), input.size()});
  return 0;
}
