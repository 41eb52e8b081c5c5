#include "common/replication/range_digest.h"

#include <endian.h>
#include <openssl/evp.h>

#include <array>
#include <set>
#include <utility>

#include "common/check.h"

namespace cairn::replication {

std::string RangeDigest(std::span<const ReplicaInfo> replicas) {
  std::vector<uint64_t> words;
  words.reserve(4 * replicas.size());
  for (const ReplicaInfo& replica : replicas) {
    words.push_back(htobe64(replica.chunk.value()));
    words.push_back(htobe64(replica.accepted.epoch.value()));
    words.push_back(htobe64(replica.accepted.seq));
    words.push_back(htobe64((replica.tombstone ? 1U : 0U) | (replica.corrupt ? 2U : 0U)));
  }
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned size = 0;
  const int done =
      EVP_Digest(words.data(), words.size() * sizeof(uint64_t), digest.data(), &size, EVP_sha256(), nullptr);
  CAIRN_CHECK(done == 1, "SHA-256 is not available");
  return {digest.begin(), digest.begin() + size};
}

bool OmitIfDigestMatches(std::string_view digest, std::span<const uint64_t> excluded,
                         std::vector<ReplicaInfo>* held) {
  if (digest.empty()) return false;
  const std::set<uint64_t> to_list(excluded.begin(), excluded.end());
  std::vector<ReplicaInfo> digested;
  std::vector<ReplicaInfo> listed;
  for (const ReplicaInfo& replica : *held)
    (to_list.contains(replica.chunk.value()) ? listed : digested).push_back(replica);
  if (RangeDigest(digested) != digest) return false;
  *held = std::move(listed);
  return true;
}

}  // namespace cairn::replication
