// The parsers of tokens, certificates, identities, the sealed authority, capabilities, TLS and copies of the
// metadata, each with an input that it accepts. Shared by the coverage-guided fuzzer and the seeded test.
#pragma once

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <string_view>
#include <vector>

#include "common/identity/store.h"
#include "common/identity/token.h"
#include "common/net/address.h"
#include "common/security/principal_uri.h"
#include "common/wire/capabilities.h"
#include "master/access/seal.h"
#include "master/copies/copy_restore.h"
#include "master/copies/piece_format.h"
#include "master/feed/feed_cursor.h"
#include "master/store/memory_store.h"
#include "tests/net/test_authority.h"

namespace cairn::fuzz {

struct SecurityTarget {
  const char* name;
  bool (*accepts)(std::string_view input);  // aborts if a property does not hold
  std::string example;
};

inline std::string TextOf(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

inline const net::TestAuthority& FuzzAuthority() {
  static const net::TestAuthority authority{};
  return authority;
}

inline const std::shared_ptr<const net::TlsContext>& FuzzContext() {
  static const auto context = FuzzAuthority().Context(security::Role::kMaster);
  return context;
}

inline bool AcceptsToken(std::string_view input) {
  const auto token = identity::DecodeToken(input);
  if (!token.ok()) return false;
  const std::string text = identity::EncodeToken(*token);
  CAIRN_CHECK(identity::EncodeToken(*identity::DecodeToken(text)) == text, "a token changes");
  return true;
}

// Reaches what lies behind the checksum.
inline bool AcceptsTokenFields(std::string_view input) {
  proto::JoinToken token;
  return token.ParseFromString(std::string(input)) && AcceptsToken(identity::EncodeToken(token));
}

inline bool AcceptsFeedCursor(std::string_view input) { return master::FeedCursor::Parse(input).ok(); }
inline bool AcceptsUri(std::string_view input) { return security::ParsePrincipalUri(input).has_value(); }
inline bool AcceptsCertificate(std::string_view input) { return security::ReadCertificate(input).ok(); }
inline bool AcceptsPrivateKey(std::string_view input) { return security::PublicKeyOf(input).ok(); }

inline bool Certifies(const std::string& public_key, const std::string& host) {
  const security::Principal principal{{1, 2}, security::Role::kChunkserver, 3};
  const auto issued =
      security::IssueCertificate(FuzzAuthority().keys, {principal, public_key, 1'800'000'000, 1, {host}});
  CAIRN_CHECK(!issued.ok() || security::ReadCertificate(*issued)->principal == principal,
              "another principal");
  return issued.ok();
}
inline bool AcceptsPublicKey(std::string_view input) { return Certifies(std::string(input), "host"); }
inline bool AcceptsHost(std::string_view input) {
  static const std::string key = *security::PublicKeyOf(FuzzAuthority().keys.key);
  CAIRN_CHECK(Certifies(key, std::string(input)), "a strange host name prevents a certificate");
  return true;
}

inline constexpr char kFuzzClusterKey[] = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

inline const proto::SecurityRecord& FuzzSecurityRecord() {
  static const auto record =
      *master::SealNewAuthority({}, std::string(32, '1'), kFuzzClusterKey, 1'800'000'000);
  return record;
}

inline bool AcceptsSecurityRecord(std::string_view input) {
  proto::SecurityRecord record;
  if (!record.ParseFromString(std::string(input)) || !master::UnsealAuthority(record, kFuzzClusterKey).ok())
    return false;
  const proto::SecurityRecord& genuine = FuzzSecurityRecord();
  CAIRN_CHECK(record.sealed() == genuine.sealed() && record.cluster() == genuine.cluster() &&
                  record.ca_certificate() == genuine.ca_certificate(),
              "an altered authority opens");
  return true;
}

inline std::string ExampleCopy(const std::string& key) {
  proto::CopyPieceHeader header;
  header.set_key_id(master::CopyKeyId(key));
  header.set_whole(true);
  return *master::SealPiece(header, header.SerializeAsString(), *master::CompressChanges("\1\1k\2vv"), key);
}

// A copy of the metadata that has this one piece.
inline bool RestoresCopy(std::string_view input, const std::string& key) {
  const auto pieces = [input] {
    return [input, given = false]() mutable -> Result<std::string> {
      if (std::exchange(given, true)) return Status(StatusCode::kNotFound, "the end");
      return std::string(input);
    };
  };
  const auto store = master::NewMemoryStore({1, 2});
  if (!master::ApplyCopy(pieces(), key, master::CheckCopy(pieces(), key), store.get()).ok()) return false;
  CAIRN_CHECK(key.empty() || store->Latest()->Get(master::Family::kInodes, "k") == "vv", "a forged copy");
  return true;
}
inline bool AcceptsOpenCopy(std::string_view input) { return RestoresCopy(input, ""); }
inline bool AcceptsSealedCopy(std::string_view input) { return RestoresCopy(input, kFuzzClusterKey); }

// A stored identity, whose identity.json each input replaces.
struct FuzzIdentity {
  FuzzIdentity() {
    CAIRN_CHECK(mkdtemp(directory.data()) != nullptr, "no temporary directory");
    identity::Identity stored;
    stored.directory = directory;
    stored.authority = FuzzAuthority().keys.certificate;
    stored.own = FuzzAuthority().Issue(principal);
    CAIRN_CHECK(identity::SaveIdentity(stored, std::nullopt).ok(), "the identity is not saved");
  }
  ~FuzzIdentity() {
    std::error_code ignored;
    std::filesystem::remove_all(directory, ignored);
  }
  const security::Principal principal{{1, 2}, security::Role::kHost, 3};
  std::string directory = std::filesystem::temp_directory_path() / "cairn-fuzz-XXXXXX";
};

inline bool AcceptsIdentityJson(std::string_view input) {
  static const FuzzIdentity stored;
  std::ofstream(stored.directory + "/identity.json") << input;
  const auto loaded = identity::LoadIdentity(stored.directory);
  CAIRN_CHECK(loaded.ok(), "a damaged identity counts as none, which allows plaintext");
  CAIRN_CHECK(loaded->facts.principal == stored.principal, "identity.json overrides the certificate");
  for (const std::string& address : loaded->masters)
    CAIRN_CHECK(net::ParseHostPort(address).ok(), "a master's address is invalid");
  return loaded->damage.ok();
}

inline bool AcceptsEnvelope(std::string_view input) {
  const auto envelope = wire::UnwrapCapabilities(std::as_bytes(std::span(input)));
  if (!envelope.ok()) return false;
  CAIRN_CHECK(TextOf(wire::Encode(*envelope)) == input, "an envelope changes");
  bool understood = false;
  for (uint8_t type = 0; type < wire::kCapabilityBit; ++type) {
    if (wire::NeedsOf(static_cast<wire::MessageType>(type), envelope->meta).ok()) understood = true;
  }
  return understood;
}

inline bool AcceptsClientHello(std::string_view input) {
  auto ends = net::SocketPair();
  send(ends[0].fd(), input.data(), input.size(), 0);
  net::TlsHandshake server(net::MakeTcpStream(std::move(ends[1])), net::TlsAccept{FuzzContext()});
  const auto next = server.Step();
  CAIRN_CHECK(!next.ok() || *next != net::TlsHandshake::Next::kDone, "a handshake without a key");
  return next.ok();
}

inline std::string ExampleClientHello() {
  auto ends = net::SocketPair();
  net::TlsHandshake client(net::MakeTcpStream(std::move(ends[0])), net::TlsDial{FuzzContext()});
  CAIRN_CHECK(client.Step().ok(), "no greeting");
  std::string hello(4096, 0);
  hello.resize(static_cast<size_t>(recv(ends[1].fd(), hello.data(), hello.size(), 0)));
  return hello;
}

inline std::vector<SecurityTarget> SecurityTargets() {
  const security::Principal user{{1, 2}, security::Role::kUser, 3, {4, 5}};
  const security::KeyPair own = FuzzAuthority().Issue(user);
  proto::JoinToken token;
  token.set_authority_fingerprint(std::string(32, 'f'));
  token.set_secret("secret");
  token.set_cluster_id(user.cluster.ToString());
  token.set_role(proto::ROLE_HOST);
  token.add_masters("[::1]:9400");
  const wire::Bytes read = wire::Encode(wire::ReadRequest{});
  return {
      {"token", AcceptsToken, identity::EncodeToken(token)},
      {"token fields", AcceptsTokenFields, token.SerializeAsString()},
      {"principal", AcceptsUri, security::PrincipalUri(user)},
      {"certificate", AcceptsCertificate, own.certificate},
      {"private key", AcceptsPrivateKey, own.key},
      {"public key", AcceptsPublicKey, *security::PublicKeyOf(own.key)},
      {"host", AcceptsHost, "::ffff:10.0.0.1"},
      {"capabilities", AcceptsEnvelope, TextOf(wire::Encode(wire::Envelope{1, {wire::Capability{}}, read}))},
      {"client hello", AcceptsClientHello, ExampleClientHello()},
      {"feed cursor", AcceptsFeedCursor, master::FeedCursor{1, 2, 3}.Text()},
      {"authority", AcceptsSecurityRecord, FuzzSecurityRecord().SerializeAsString()},
      {"identity.json", AcceptsIdentityJson,
       R"({"name": "web", "role": "admin", "token_id": "ab", "masters": ["m1:9400", "[::1]:9400"], )"
       R"("cluster": "11111111111111111111111111111111"})"},
      {"open copy of the metadata", AcceptsOpenCopy, ExampleCopy("")},
      {"sealed copy of the metadata", AcceptsSealedCopy, ExampleCopy(kFuzzClusterKey)},
  };
}

}  // namespace cairn::fuzz
