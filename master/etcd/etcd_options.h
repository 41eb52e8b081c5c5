// Where etcd is, and how a master and etcd prove their identities to one another.
//
// Thread-safety: values and stateless functions.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/net/address.h"
#include "common/status.h"

namespace cairn::master {

inline constexpr uint16_t kDefaultEtcdPort = 2379;

struct EtcdOptions {
  // Each is [http://|https://]HOST[:PORT], or several of those with commas between them.
  std::vector<std::string> endpoints;
  // PEM files. Any of them, or https://, turns TLS on. Without `ca_file`, the system's authorities are
  // trusted.
  std::string ca_file;
  std::string cert_file;
  std::string key_file;
};

struct EtcdEndpoints {
  std::vector<net::HostPort> addresses;  // distinct, and at least one
  bool tls = false;
};

// The contents of the PEM files; empty where none is named.
struct EtcdCredentials {
  std::string ca;
  std::string cert;
  std::string key;
};

// These three fail with kInvalidArgument, naming the flag. None uses the network.
Result<EtcdEndpoints> ParseEtcdEndpoints(const EtcdOptions& options);
Result<EtcdCredentials> ReadEtcdCredentials(const EtcdOptions& options);
Status CheckEtcdOptions(const EtcdOptions& options);

}  // namespace cairn::master
