#include "common/stripes/erasure_code.h"

#include <isa-l/erasure_code.h>

#include <algorithm>
#include <vector>

#include "common/check.h"

namespace cairn {

void ComputePieces(size_t k, const KnownPieces& known, const WantedPieces& wanted, size_t length) {
  const int width = static_cast<int>(k);
  std::vector<uint8_t> code(kMaxFragments * k);  // a row does not depend on m
  gf_gen_cauchy1_matrix(code.data(), kMaxFragments, width);
  std::vector<uint8_t> chosen;
  std::vector<uint8_t*> inputs;
  for (size_t position = 0; position < kMaxFragments && inputs.size() < k; ++position) {
    if (known[position] == nullptr) continue;
    inputs.push_back(reinterpret_cast<uint8_t*>(const_cast<std::byte*>(known[position])));
    std::copy_n(&code[position * k], k, std::back_inserter(chosen));
  }
  std::vector<uint8_t> inverse(k * k);
  const bool solved = inputs.size() == k && gf_invert_matrix(chosen.data(), inverse.data(), width) == 0;
  CAIRN_CHECK(solved, "too few fragments to decode");

  std::vector<uint8_t> factors;
  std::vector<uint8_t*> outputs;
  for (size_t position = 0; position < kMaxFragments; ++position) {
    if (wanted[position] == nullptr) continue;
    outputs.push_back(reinterpret_cast<uint8_t*>(wanted[position]));
    for (size_t input = 0; input < k; ++input) {
      uint8_t& factor = factors.emplace_back();
      for (size_t i = 0; i < k; ++i) factor ^= gf_mul(code[position * k + i], inverse[i * k + input]);
    }
  }
  if (outputs.empty()) return;
  const int rows = static_cast<int>(outputs.size());
  std::vector<uint8_t> tables(32 * factors.size());
  ec_init_tables(width, rows, factors.data(), tables.data());
  ec_encode_data(static_cast<int>(length), width, rows, tables.data(), inputs.data(), outputs.data());
}

}  // namespace cairn
