#include "s3/wire/digests.h"

#include <isa-l/crc.h>
#include <openssl/evp.h>

#include <boost/crc.hpp>

#include "common/checksum.h"
#include "common/input_text.h"
#include "s3/wire/errors.h"

namespace cairn::s3 {
namespace {

struct Algorithm {
  const char* name;
  uint64_t polynomial = 0;  // of a CRC, reflected
  int bits = 0;
};
// In the order of ChecksumKind.
constexpr std::array<Algorithm, 7> kAlgorithms{{{""},
                                                {"CRC32", 0xedb88320, 32},
                                                {"CRC32C", 0x82f63b78, 32},
                                                {"CRC64NVME", 0x9a6c9329ac4bc9b5, 64},
                                                {"SHA1"},
                                                {"SHA256"},
                                                {"MD5"}}};

// A stored tag may hold any number.
const Algorithm& AlgorithmOf(ChecksumKind kind) {
  return kAlgorithms.at(proto::ChecksumKind_IsValid(kind) ? kind : 0);
}

// Fetched once: OpenSSL would search its providers for each digest.
const EVP_MD* HashOf(ChecksumKind kind) {
  static const EVP_MD* const kMd5 = EVP_MD_fetch(nullptr, "MD5", "-fips");
  static const EVP_MD* const kSha1 = EVP_MD_fetch(nullptr, "SHA1", nullptr);
  static const EVP_MD* const kSha256 = EVP_MD_fetch(nullptr, "SHA256", nullptr);
  if (kind == proto::CHECKSUM_MD5) return kMd5;
  return kind == proto::CHECKSUM_SHA1 ? kSha1 : kSha256;
}

std::string CrcBytes(uint64_t crc, int bits) {
  std::string bytes;
  for (int shift = bits - 8; shift >= 0; shift -= 8) bytes += static_cast<char>(crc >> shift);
  return bytes;
}

uint64_t CrcNumber(std::string_view bytes) {
  uint64_t crc = 0;
  for (const unsigned char byte : bytes) crc = crc << 8 | byte;
  return crc;
}

// Multiplies a CRC by x^(8 bytes) modulo its polynomial, by squaring.
uint64_t ShiftCrc(const Algorithm& algorithm, uint64_t crc, uint64_t bytes) {
  const uint64_t one = uint64_t{1} << (algorithm.bits - 1);
  const auto multiply = [&](uint64_t left, uint64_t right) {
    uint64_t product = 0;
    for (uint64_t bit = one; bit != 0; bit >>= 1) {
      if ((left & bit) != 0) product ^= right;
      right = right >> 1 ^ ((right & 1) != 0 ? algorithm.polynomial : 0);
    }
    return product;
  };
  for (uint64_t power = one >> 8; bytes != 0; bytes >>= 1, power = multiply(power, power)) {
    if ((bytes & 1) != 0) crc = multiply(crc, power);
  }
  return crc;
}

}  // namespace

std::string ChecksumName(ChecksumKind kind) { return AlgorithmOf(kind).name; }
std::string ChecksumHeader(ChecksumKind kind) { return "x-amz-checksum-" + AsciiLower(ChecksumName(kind)); }
bool IsCrc(ChecksumKind kind) { return AlgorithmOf(kind).bits != 0; }

Result<ChecksumKind> ParseChecksumName(std::string_view name) {
  for (size_t kind = 0; kind < kAlgorithms.size(); ++kind) {
    if (AsciiLower(kAlgorithms.at(kind).name) == AsciiLower(name)) return static_cast<ChecksumKind>(kind);
  }
  return Refuse(kNotImplemented, "the checksum " + QuoteInput(name) +
                                     " is not supported: use CRC32, CRC32C, CRC64NVME, MD5, SHA1 or SHA256");
}

Digest::Digest(ChecksumKind kind) : kind_(kind) {
  if (kind == proto::CHECKSUM_NONE || IsCrc(kind)) return;
  hash_.reset(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  const bool begun = hash_ != nullptr && EVP_DigestInit_ex(hash_.get(), HashOf(kind), nullptr) == 1;
  CAIRN_CHECK(begun, "OpenSSL lacks MD5, SHA-1 or SHA-256");
}

void Digest::Add(std::string_view bytes) {
  if (hash_ != nullptr) {
    AddToHash(bytes);
  } else if (kind_ == proto::CHECKSUM_CRC32) {
    crc_ = crc32_gzip_refl(static_cast<uint32_t>(crc_), reinterpret_cast<const unsigned char*>(bytes.data()),
                           bytes.size());
  } else if (kind_ == proto::CHECKSUM_CRC32C) {
    crc_ = ExtendCrc32c(static_cast<uint32_t>(crc_), std::as_bytes(std::span(bytes)));
  } else if (kind_ == proto::CHECKSUM_CRC64NVME) {
    boost::crc_optimal<64, 0xad93d23594c93659, UINT64_MAX, UINT64_MAX, true, true> piece;
    piece.process_bytes(bytes.data(), bytes.size());
    crc_ = ShiftCrc(AlgorithmOf(kind_), crc_, bytes.size()) ^ piece.checksum();
  }
}

void Digest::AddToHash(std::string_view bytes) {
  constexpr uint64_t kLongBodyBytes = 1 << 20;
  const auto update = [hash = hash_](std::string_view piece) {
    EVP_DigestUpdate(hash.get(), piece.data(), piece.size());
  };
  if (own_bytes_ >= kLongBodyBytes && !bytes.empty()) {
    own_bytes_ = 0;
    thread_ = HashThread::TryStart(update);
  }
  if (thread_ != nullptr) return thread_->Add(bytes);
  update(bytes);
  own_bytes_ += bytes.size();
}

std::string Digest::Finish() {
  thread_.reset();
  if (hash_ == nullptr) return CrcBytes(crc_, AlgorithmOf(kind_).bits);
  std::string digest(EVP_MD_CTX_get_size(hash_.get()), '\0');
  EVP_DigestFinal_ex(hash_.get(), reinterpret_cast<unsigned char*>(digest.data()), nullptr);
  return digest;
}

std::string DigestOf(ChecksumKind kind, std::string_view bytes) {
  Digest digest(kind);
  digest.Add(bytes);
  return digest.Finish();
}

std::string CombineCrcs(ChecksumKind kind, std::string_view first, std::string_view second,
                        uint64_t second_bytes) {
  if (!IsCrc(kind)) return "";
  return CrcBytes(ShiftCrc(AlgorithmOf(kind), CrcNumber(first), second_bytes) ^ CrcNumber(second),
                  AlgorithmOf(kind).bits);
}

}  // namespace cairn::s3
