// The etcd members of a local cluster: their command lines, and the replacement of one that lost its data.
//
// Thread-safety: one thread.
#pragma once

#include <string>
#include <vector>

#include "cli/core/layout.h"

namespace cairn::cli {

inline constexpr int kLocalEtcdMembers = 3;

// Makes the certificate that keeps the machine's other users out of etcd, if it is needed and missing.
// Members and masters share it, and its authority's key is discarded.
Status EnsureEtcdCertificates(const LocalLayout& layout);
// `prefix` is "--" for etcdctl and "--etcd-" for a master.
std::vector<std::string> EtcdClientTlsFlags(const LocalLayout& layout, const std::string& prefix);

// The path of etcd, or an error that says how to install it.
Result<std::string> FindEtcd();
// The value of the masters' --etcd.
std::string EtcdEndpoints(const LocalLayout& layout);
// Precondition: every member has its addresses.
Result<std::vector<std::string>> EtcdCommandLine(const LocalLayout& layout, const LocalPart& member,
                                                 bool joins);
// Nothing is inherited, because etcd obeys ETCD_* and proxy variables that are meant for other clusters.
std::vector<std::string> EtcdEnvironment(const LocalLayout& layout, const std::string& name);

bool HasEtcdData(const LocalLayout& layout, const std::string& name);
// The member without data, if all others have theirs; otherwise empty.
std::string WipedEtcdMember(const LocalLayout& layout);
// Raft cannot take back a member that forgot its votes, so the others must admit it under a new id first.
Status ReadmitEtcdMember(const LocalLayout& layout, const LocalPart& member);

}  // namespace cairn::cli
