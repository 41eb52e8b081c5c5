#include "common/security/hmac.h"

#include <openssl/core_names.h>
#include <openssl/evp.h>

#include "common/check.h"

namespace cairn::security {
namespace {

const unsigned char* HmacInput(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

}  // namespace

HmacSha256::HmacSha256(std::string_view key) : context_(nullptr, EVP_MAC_CTX_free) {
  const std::unique_ptr<EVP_MAC, decltype(&EVP_MAC_free)> hmac(EVP_MAC_fetch(nullptr, "HMAC", nullptr),
                                                               EVP_MAC_free);
  if (hmac) context_.reset(EVP_MAC_CTX_new(hmac.get()));
  char digest[] = "SHA256";
  const OSSL_PARAM parameters[] = {OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, digest, 0),
                                   OSSL_PARAM_construct_end()};
  CAIRN_CHECK(context_ && EVP_MAC_init(context_.get(), HmacInput(key), key.size(), parameters) == 1,
              "OpenSSL has no HMAC with SHA-256");
}

std::string HmacSha256::Of(std::string_view text) {
  unsigned char mac[EVP_MAX_MD_SIZE];
  size_t size = 0;
  // Without a key it begins anew under the one that it has.
  CAIRN_CHECK(EVP_MAC_init(context_.get(), nullptr, 0, nullptr) == 1 &&
              EVP_MAC_update(context_.get(), HmacInput(text), text.size()) == 1 &&
              EVP_MAC_final(context_.get(), mac, &size, sizeof mac) == 1);
  return {reinterpret_cast<const char*>(mac), size};
}

}  // namespace cairn::security
