// Identities on disk, one per directory: key.pem, certificate.pem, ca.pem and identity.json
// (docs/reference/formats.md).
//
// Thread-safety: any thread. Files are replaced atomically, so processes may share a directory.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/security/certificates.h"

namespace cairn::identity {

inline constexpr char kMachineIdentities[] = "/etc/cairn/identities";

// Chooses among the identities of a machine.
enum class Purpose : uint8_t { kFiles, kAdministration, kChunkserver, kGateway };

struct Identity {
  std::string directory;               // empty for a local certificate
  std::optional<uint32_t> issuer_uid;  // of the master that issued a local certificate
  std::string name;
  std::vector<std::string> masters;
  std::string token_id;  // recognises a repeated join
  std::string authority;
  security::KeyPair own;
  security::CertificateFacts facts;
  // A damaged identity still claims its masters and its cluster, so that they are not dialled in plaintext.
  Status damage;
};

struct FileOwner {
  uint32_t uid = 0;
  uint32_t gid = 0;
};

// `option`, or else CAIRN_IDENTITY, as an absolute path. Empty if neither is set.
std::string NamedDirectory(const std::string& option);
// Empty without a home directory.
std::string UserIdentities();

Result<Identity> LoadIdentity(const std::string& directory);
// The identity in `named`, which must be intact and suit the purpose. If `named` is empty, all suitable ones
// that the caller can read in the usual places, best first.
Result<std::vector<Identity>> FindIdentities(const std::string& named, Purpose purpose);
// The masters of those identities; none if there are none. Fails if they belong to several clusters.
Result<std::vector<std::string>> JoinedMasters(const std::string& named, Purpose purpose);

struct Destination {
  Uuid cluster;  // if known
  std::vector<std::string> masters;
  std::optional<Uuid> probed;  // the cluster that a master named in plaintext
};
// The best identity for the cluster or, while that is unknown, for one of the masters. A probe settles a
// doubt, but never turns an identity into none.
std::optional<Identity> ChooseIdentity(const std::vector<Identity>& identities, const Destination& to);
// Appends those that are valid and new, up to kMaxMasterAddresses in all.
void AddMasters(const std::vector<std::string>& addresses, std::vector<std::string>* masters);

// Atomic, durable, and readable only by `owner`, or else the caller.
Status WritePrivateFile(const std::string& path, const std::string& content, std::optional<FileOwner> owner);
Status SaveIdentity(const Identity& identity, std::optional<FileOwner> owner);
// Puts `masters` first among the addresses in identity.json, unless all are there, and returns whether it
// did. Follows no link, so root may call it for a daemon's directory. Running programs notice by themselves.
Result<bool> StoreMasters(const std::string& directory, const std::vector<std::string>& masters);
// Keeps the files' owner. Does nothing if the directory holds another key by now.
Status SaveRenewal(const Identity& identity);

}  // namespace cairn::identity
