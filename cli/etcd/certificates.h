// The certificate that a machine's etcd member, its master and etcdctl share. Its authority is not the
// cluster's, so no identity of a client or chunkserver can use etcd.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "common/status.h"

namespace cairn::cli {

struct EtcdPems {
  std::string authority;
  std::string certificate;
  std::string key;

  bool operator==(const EtcdPems&) const = default;
};

struct EtcdCertificateOrder {
  std::string seed;                // of the authority
  std::vector<std::string> hosts;  // not empty
  int64_t now_unix_seconds = 0;
  int64_t lifetime_seconds = 0;
};

// Replaces what is missing, damaged or of another authority, and a certificate that lacks a host or is past
// half of its life. A renewal keeps the key: etcd reads both files at each handshake, and two files cannot be
// swapped at once.
Result<EtcdPems> RenewedEtcdPems(EtcdPems present, const EtcdCertificateOrder& order);

// Names of flags, without leading dashes, and their values.
using EtcdSettings = std::vector<std::pair<std::string, std::string>>;
std::vector<std::string> EtcdFlags(const std::string& prefix, const EtcdSettings& settings);

struct EtcdTlsFiles {
  std::string authority;
  std::string certificate;
  std::string key;

  EtcdSettings ForMember() const;
  // For etcdctl; a master's flags have "etcd-" before them.
  EtcdSettings ForClient() const;
};

}  // namespace cairn::cli
