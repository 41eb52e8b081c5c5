// Reads and changes etcd's membership through etcdctl. etcd refuses most changes until its members have been
// connected for five seconds, and a change that timed out may still happen: after an error, list again.
//
// Thread-safety: one thread. Calls block, for a few seconds per member at most.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "common/status.h"

namespace cairn::cli {

struct EtcdPeer {
  uint64_t id = 0;
  std::string name;  // empty for an added member, until it has started
  std::string peer_url;
  std::string client_url;  // empty until it has started
  bool learner = false;
  bool healthy = false;  // it served a linearizable read, which learners never do
};
using EtcdMembership = std::vector<EtcdPeer>;

const EtcdPeer* FindEtcdPeer(const EtcdMembership& members, const std::string& peer_url);
// From the output of `etcdctl member list -w json`, log lines included. Never empty.
Result<EtcdMembership> ParseEtcdMembers(const std::string& output);

// `program` is "etcd" or "etcdctl". An error says how to install it.
Result<std::string> FindEtcdProgram(const std::string& program);
Status CheckEtcdVersion(const std::string& program);
// etcd takes no member whose minor version is below the lowest of its members'.
Status CheckEtcdCanJoin(const std::vector<std::string>& member_versions);

class Etcdctl {
 public:
  explicit Etcdctl(std::vector<std::string> tls_flags) : tls_flags_(std::move(tls_flags)) {}

  // Has every change that was committed before the call. Passes over a cluster in which no member's name ends
  // with `name_suffix`.
  Result<EtcdMembership> List(const std::vector<std::string>& client_urls,
                              const std::string& name_suffix = "") const;
  Status Add(const EtcdMembership& members, const EtcdPeer& added) const;
  Status Promote(const EtcdMembership& members, uint64_t id) const;
  // If the member is etcd's leader, it hands over first.
  Status Remove(const EtcdMembership& members, uint64_t id) const;
  // kAlreadyExists if the member at `client_url` knows of another one than `name` at `peer_url`.
  Status CheckPeerUrlIsFree(const std::string& client_url, const std::string& name,
                            const std::string& peer_url) const;
  // Through the first of `client_urls` that has a quorum. kUnavailable if asking again may help.
  Status SetPeerUrl(const std::vector<std::string>& client_urls, const std::string& name,
                    const std::string& peer_url) const;

 private:
  Result<std::string> Run(const std::string& url, std::vector<std::string> arguments) const;
  // Makes a linearizable read, and returns the id of the member that served it.
  Result<uint64_t> Probe(const std::string& url) const;
  Result<EtcdMembership> ListAt(const std::string& url, const std::string& name_suffix) const;

  std::vector<std::string> tls_flags_;
};

}  // namespace cairn::cli
