#include "common/security/x509.h"

#include <openssl/decoder.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <utility>

#include "common/security/principal_uri.h"

namespace cairn::security::x509 {
namespace {

using Bio = Owned<BIO, BIO_free>;

constexpr size_t kMaxPemBytes = 1u << 20;

Bio Reading(std::string_view pem) {
  InitLibrary();
  Bio bio(
      BIO_new_mem_buf(pem.empty() ? "" : pem.data(), static_cast<int>(std::min(pem.size(), kMaxPemBytes))));
  CAIRN_CHECK(bio != nullptr, "out of memory");
  return bio;
}

// OpenSSL's default would prompt on the terminal.
int NoPassphrase(char*, int, int, void*) { return -1; }

Result<std::string> Written(const auto& write) {
  const Bio bio(BIO_new(BIO_s_mem()));
  if (!bio || write(bio.get()) <= 0) return Failure(StatusCode::kInvalidArgument, "cannot write PEM");
  char* text = nullptr;
  const auto size = static_cast<size_t>(BIO_get_mem_data(bio.get(), &text));
  return std::string(text, size);
}

// Told the type, OpenSSL 3.0 skips setting up every decoder it has, which short-lived commands would feel.
Key ParseEcKey(std::string_view pem, const char* structure, int selection) {
  const Bio bio = Reading(pem);
  EVP_PKEY* key = nullptr;
  const Owned<OSSL_DECODER_CTX, OSSL_DECODER_CTX_free> decoder(
      OSSL_DECODER_CTX_new_for_pkey(&key, "PEM", structure, "EC", selection, nullptr, nullptr));
  if (!decoder || OSSL_DECODER_from_bio(decoder.get(), bio.get()) != 1) ERR_clear_error();
  return Key(key);
}

}  // namespace

void InitLibrary() { OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr); }

Status Failure(StatusCode code, std::string what) {
  if (const char* reason = ERR_reason_error_string(ERR_peek_error()))
    what.append(" (").append(reason).append(")");
  ERR_clear_error();
  return {code, std::move(what)};
}

Result<std::vector<Certificate>> ParseChain(std::string_view pem) {
  constexpr size_t kMaxCertificates = 1024;
  const Bio bio = Reading(pem);
  std::vector<Certificate> chain;
  while (X509* next = PEM_read_bio_X509(bio.get(), nullptr, NoPassphrase, nullptr)) {
    chain.emplace_back(next);
    if (chain.size() > kMaxCertificates)
      return Failure(StatusCode::kInvalidArgument, "more than 1024 certificates");
  }
  if (chain.empty() || ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
    return Failure(StatusCode::kInvalidArgument, "not a certificate in PEM form");
  }
  ERR_clear_error();
  return chain;
}

Result<Key> ParsePrivateKey(std::string_view pem) {
  Key key;
  if (pem.starts_with("-----BEGIN PRIVATE")) key = ParseEcKey(pem, "PrivateKeyInfo", EVP_PKEY_KEYPAIR);
  if (!key) key.reset(PEM_read_bio_PrivateKey(Reading(pem).get(), nullptr, NoPassphrase, nullptr));
  if (!key)
    return Failure(StatusCode::kInvalidArgument, "not a private key in PEM form without a passphrase");
  return key;
}

Result<Key> ParsePublicKey(std::string_view pem) {
  Key key = ParseEcKey(pem, "SubjectPublicKeyInfo", EVP_PKEY_PUBLIC_KEY);
  std::array<char, 32> curve{};
  if (!key || EVP_PKEY_get_group_name(key.get(), curve.data(), curve.size(), nullptr) != 1 ||
      std::string_view(curve.data()) != SN_X9_62_prime256v1) {
    return Failure(StatusCode::kInvalidArgument, "not an ECDSA P-256 public key in PEM form");
  }
  return key;
}

Result<std::string> CertificatePem(const X509* certificate) {
  return Written([&](BIO* bio) { return PEM_write_bio_X509(bio, certificate); });
}

Result<std::string> PrivateKeyPem(const EVP_PKEY* key) {
  return Written(
      [&](BIO* bio) { return PEM_write_bio_PrivateKey(bio, key, nullptr, nullptr, 0, nullptr, nullptr); });
}

Result<std::string> PublicKeyPem(const X509* certificate) {
  return Written([&](BIO* bio) { return PEM_write_bio_X509_PUBKEY(bio, X509_get_X509_PUBKEY(certificate)); });
}

Result<std::string> PublicKeyPem(const EVP_PKEY* key) {
  return Written([&](BIO* bio) { return PEM_write_bio_PUBKEY(bio, key); });
}

bool SignedBy(X509* certificate, X509* authority) {
  const bool good = X509_check_issued(authority, certificate) == X509_V_OK &&
                    X509_verify(certificate, X509_get0_pubkey(authority)) == 1;
  ERR_clear_error();
  return good;
}

Principal PrincipalOf(const X509* certificate) {
  const Owned<GENERAL_NAMES, GENERAL_NAMES_free> names(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_URI) continue;
    const ASN1_STRING* uri = name->d.uniformResourceIdentifier;
    const std::string_view text(reinterpret_cast<const char*>(ASN1_STRING_get0_data(uri)),
                                static_cast<size_t>(ASN1_STRING_length(uri)));
    if (auto principal = ParsePrincipalUri(text)) return *std::move(principal);
  }
  return {};
}

std::string Sha256Of(const X509* certificate) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned size = 0;
  X509_digest(certificate, EVP_sha256(), digest.data(), &size);
  return {reinterpret_cast<const char*>(digest.data()), size};
}

int64_t UnixSeconds(const ASN1_TIME* time) {
  std::tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : 0;
}

}  // namespace cairn::security::x509
