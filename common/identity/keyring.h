// The identity of a mount, a chunkserver or a command in one cluster (docs/design/security.md). It is one
// that `cairn join` stored, or else a certificate from a master on this machine. Once there is one, every
// connection to a master uses TLS.
//
//   Open -> ForMaster -> greeting -> Told -> ... -> Told -> ForMaster -> ...
//
// Before it dials a master, it takes the first of:
//
//   1. the directory named by --identity or CAIRN_IDENTITY;
//   2. a stored identity for the cluster or a master's address; administration prefers a local admin;
//   3. a stored identity for the cluster that the master names in a plaintext probe;
//   4. a certificate from the master's local socket, kept in memory, if that address is this machine's;
//   5. plaintext, unless security is or was enforced.
//
// A certificate is renewed at half its life, or when a master refuses it. The key stays, so a read-only
// directory costs one renewal per start. While the cluster switches, a peer without an identity looks for one
// every second. A new join into the same directory takes effect once the former identity is refused.
//
// Thread-safety: any thread. No lock is held while a master or a disk is waited for.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/discovery/master_probe.h"
#include "common/identity/store.h"
#include "common/net/link_security.h"

namespace cairn::net {
class MessageSocket;
}

namespace cairn::identity {

struct KeyringOptions {
  Purpose purpose = Purpose::kFiles;
  std::string directory;               // empty: CAIRN_IDENTITY, or else the usual places are searched
  std::vector<std::string> masters;    // as configured
  Uuid cluster;                        // if known
  bool enforced = false;               // as an earlier run knew it
  std::optional<uint32_t> issuer_uid;  // IdentityFacts::issuer_uid of an earlier run
};

struct IdentityFacts {
  security::Principal principal;
  std::string name;
  std::string directory;               // empty for a local certificate
  std::optional<uint32_t> issuer_uid;  // of the master that issued a local certificate
  int64_t expires_unix_seconds = 0;
};

class Keyring : public net::LinkSecurity {
 public:
  // Uses no network and starts no thread. Fails if a directory was named that holds no suitable identity.
  // ForMaster fails with kAccessDenied, saying how to join, if security is enforced and there is no identity.
  static Result<std::shared_ptr<Keyring>> Open(KeyringOptions options);

  // A discovery::Prober that uses TLS whenever ForMaster would.
  virtual Result<proto::MasterProbe> Probe(const std::string& address, int64_t timeout_ms,
                                           const std::function<bool()>& give_up) = 0;
  // The master at `address` stated the mode. Enforcement ends only `over_tls`. From the first mode other than
  // open, a thread looks for an identity and renews it. Never blocks.
  virtual void Told(const std::string& address, security::Mode mode, bool over_tls) = 0;

  // The masters that another process has stored in the identity since it was taken into use, as after a move
  // of the cluster. Once a master has answered it does not wait for the disk, and a later call has the news.
  virtual std::vector<std::string> NewMasters() = 0;

  // Clock::NowNanos when this process saw the mode rise to enforced; 0 if it never knew a lower one.
  virtual int64_t enforced_since_ns() const = 0;
  virtual std::optional<IdentityFacts> facts() const = 0;
  // Adds to a failed handshake which identity was used, and what to do.
  virtual Status Explain(const Status& failure) const = 0;
};

// Probes in plaintext if `keyring` is null.
discovery::Prober ProberOf(const std::shared_ptr<Keyring>& keyring);
// Keyring::NewMasters, for a LeaderFinder. Null if `keyring` is.
std::function<std::vector<std::string>()> NewMastersOf(const std::shared_ptr<Keyring>& keyring);
// For the reader of a master's socket, before each Read. Ends a plaintext stream once there is an identity,
// so that its owner reconnects over TLS. While the cluster switches, it waits a little for either that or
// input.
void EndIfPlaintextIsOver(const Keyring& keyring, net::MessageSocket& socket);

// A mode of a later release counts as enforced.
inline security::Mode ModeFromWire(proto::SecurityMode mode) {
  return proto::SecurityMode_IsValid(mode) ? static_cast<security::Mode>(mode) : security::Mode::kEnforced;
}

}  // namespace cairn::identity
