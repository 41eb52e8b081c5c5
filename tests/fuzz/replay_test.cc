// Runs a libFuzzer entry point without libFuzzer, over the inputs that scripts/fuzz --merge has kept.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include "tests/fuzz/mutator.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size);

namespace cairn::fuzz {
namespace {

void Replay(std::span<const std::byte> input) {
  LLVMFuzzerTestOneInput(reinterpret_cast<const uint8_t*>(input.data()), input.size());
}

TEST(Corpus, KeptInputsAndTheirMutationsBreakNothing) {
  ASSERT_FALSE(std::filesystem::is_empty(CAIRN_CORPUS));
  for (const auto& entry : std::filesystem::directory_iterator(CAIRN_CORPUS)) {
    std::cout << entry.path().filename().string() << '\n' << std::flush;  // a finding ends the process
    std::ifstream file(entry.path(), std::ios::binary);
    const std::vector<char> content(std::istreambuf_iterator<char>(file), {});
    const auto input = std::as_bytes(std::span(content));
    Replay(input);
    Mutator mutator(Seed() + input.size());
    for (uint64_t round = Rounds(CAIRN_MUTATIONS); round > 0; --round) {
      Replay(mutator.Mutate({input.begin(), input.end()}, input));
    }
  }
}

}  // namespace
}  // namespace cairn::fuzz
