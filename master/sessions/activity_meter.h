// What each session has done lately. The master counts requests; clients report their data with each renewal,
// because chunkservers know neither files nor users and do not see local reads. A period ends at a renewal,
// so both cover the same time.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "common/use_table.h"
#include "master/sessions/inode_access.h"
#include "master/sessions/session_registry.h"

namespace cairn::master {

class ActivityMeter {
 public:
  struct Period {
    std::string client_name;
    security::Principal principal;
    Rights rights;
    UseTable::Rows rows;
    double seconds = 0;
    int64_t shown_until_ns = 0;
  };

  // Of a request that is authorized.
  void CountRequest(SessionId session, const proto::Request& request, int64_t now_ns);
  // For a renewal or a goodbye.
  void TakeReport(const InodeAccess& access, const proto::ClientMessage& message, int64_t now_ns);
  void Expire(int64_t now_ns);
  // The latest period of each session that is busy.
  const std::map<SessionId, Period>& periods() const { return ended_; }

 private:
  struct OpenPeriod {
    int64_t since_ns = 0;
    UseTable table;
  };

  OpenPeriod& PeriodOf(SessionId session, int64_t now_ns) {
    return open_.try_emplace(session, OpenPeriod{.since_ns = now_ns}).first->second;
  }

  std::map<SessionId, OpenPeriod> open_;
  std::map<SessionId, Period> ended_;
};

}  // namespace cairn::master
