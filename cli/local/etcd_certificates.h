// The certificates that keep other users of the machine out of a local cluster's etcd. Its members and the
// masters share one, from an authority of their own whose key is discarded.
//
// Thread-safety: one thread.
#pragma once

#include <string>
#include <vector>

#include "cli/core/layout.h"

namespace cairn::cli {

// Makes them if etcd needs them and they are missing.
Status EnsureEtcdCertificates(const LocalLayout& layout);
std::string EtcdUrl(const LocalLayout& layout, const std::string& address);
std::vector<std::string> EtcdServerTlsFlags(const LocalLayout& layout);
// `prefix` is "--" for etcdctl and "--etcd-" for a master.
std::vector<std::string> EtcdClientTlsFlags(const LocalLayout& layout, const std::string& prefix);

}  // namespace cairn::cli
