#include "common/wire/content_digest.h"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <memory>

#include "common/check.h"

namespace cairn::wire {

Digest DigestOfRange(std::span<const std::byte> bytes) {
  static const std::array<std::byte, kDigestRangeBytes> zeros{};
  CAIRN_CHECK(bytes.size() <= zeros.size(), "more than one range");
  const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  std::array<uint8_t, EVP_MAX_MD_SIZE> full{};
  const bool done = context && EVP_DigestInit_ex(context.get(), EVP_sha256(), nullptr) == 1 &&
                    EVP_DigestUpdate(context.get(), bytes.data(), bytes.size()) == 1 &&
                    EVP_DigestUpdate(context.get(), zeros.data(), zeros.size() - bytes.size()) == 1 &&
                    EVP_DigestFinal_ex(context.get(), full.data(), nullptr) == 1;
  CAIRN_CHECK(done, "SHA-256 is not available");
  Digest digest;
  std::copy_n(full.begin(), digest.size(), digest.begin());
  return digest;
}

const Digest& DigestOfHole() {
  static const Digest digest = DigestOfRange({});
  return digest;
}

}  // namespace cairn::wire
