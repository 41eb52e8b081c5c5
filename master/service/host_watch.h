// Watches what a master needs from its machine and cannot repair: certificates that an operator provides, the
// name service, the place of its backups, and the links between etcd's members. It has a thread of its own,
// because it reads files.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "common/mutex.h"
#include "common/periodic_threads.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

struct MasterContext;

// Such as "`what` expires in 12 days"; empty while more than 30 are left.
std::string ExpiryFinding(const std::string& what, int64_t left_seconds);

class HostWatch {
 public:
  explicit HostWatch(const MasterContext& context);

  // Only `warnings` and `unfit` are set.
  proto::MasterStatus Findings() const;

 private:
  proto::MasterStatus Look() const;
  // What Look depends on. Reading certificates is cheap, and parsing them is not.
  std::string Inputs() const;
  void Run();

  const MasterContext& context_;
  mutable Mutex mu_;
  proto::MasterStatus findings_ CAIRN_GUARDED_BY(mu_);
  PeriodicThreads thread_;
};

}  // namespace cairn::master
