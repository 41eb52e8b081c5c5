// The keys of one log in etcd. Values: proto/cairn/replicated_log.proto.
//
//   PREFIX/identity           LogIdentity
//   PREFIX/claim              LogClaim
//   PREFIX/term               LogTerm
//   PREFIX/head               LogHead
//   PREFIX/log/SEQUENCE.PART  LogRecord; 16 and 6 hexadecimal digits
//   PREFIX/members/NAME       LogMember
//
// Thread-safety: immutable.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "master/replication/kv_service.h"

namespace cairn::master {

class LogKeys {
 public:
  // A trailing slash is optional.
  explicit LogKeys(std::string prefix);

  const std::string& prefix() const { return prefix_; }
  std::string Identity() const { return prefix_ + "identity"; }
  std::string Claim() const { return prefix_ + "claim"; }
  std::string Term() const { return prefix_ + "term"; }
  std::string Head() const { return prefix_ + "head"; }
  std::string Member(const std::string& name) const { return prefix_ + "members/" + name; }
  KvRange Members() const { return {prefix_ + "members/", prefix_ + "members0"}; }
  std::string Record(uint64_t sequence, uint32_t part) const;
  // All parts of the batches in [first, end).
  KvRange Records(uint64_t first, uint64_t end = UINT64_MAX) const {
    return {Record(first, 0), Record(end, 0)};
  }
  // nullopt: not the key of a record.
  std::optional<uint64_t> SequenceOf(std::string_view key) const;

 private:
  std::string prefix_;
};

inline KvRange SingleKey(std::string key) { return {std::move(key), ""}; }

}  // namespace cairn::master
