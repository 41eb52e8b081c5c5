// Starts the masters of a local cluster with their etcd, and changes their number.
//
//   one -> several   `master` becomes `master1` and founds the log in a new etcd; then the others are added
//   several -> one   the others are removed; `master1` leaves etcd and becomes `master`; etcd is deleted
//
// cluster.json describes a cluster that can start after every step, so an interrupted change can be repeated.
//
// Thread-safety: one thread.
#pragma once

#include <string>

#include "cli/local/cluster.h"

namespace cairn::cli {

inline constexpr int kMaxLocalMasters = 7;

// Adds the masters, and etcd if there are several, to a layout that has none.
void AddFirstMasters(LocalLayout& layout, int count);

class LocalMasters {
 public:
  LocalMasters(Context& context, LocalCluster& cluster)
      : context_(context), cluster_(cluster), layout_(cluster.layout()) {}

  // Starts the etcd members and masters that do not run, or the one named `only`. Waits for a leader if there
  // can be one.
  Status Start(const std::string& only);
  // Added masters are left to Start. Unless `only` names one of them, the existing ones are started first.
  Status Resize(int count, const std::string& only);
  // Whether enough parts run to have a leader.
  bool CanServe() const;
  // If the masters turn out to have only copies of their tails, those are accepted.
  void AllowCopiedTails() { may_accept_copies_ = true; }

 private:
  Status StartEtcd(const std::string& only);
  Status AwaitLeader();
  bool AllWaitWithCopiedTails() const;
  Status AcceptCopiedTails();
  Status StopFollowers();
  Status JoinEtcd();
  Status LeaveEtcd();
  Status RemoveMaster(const std::string& name);
  // Also saves the layout.
  Status RenameMaster(const std::string& from, const std::string& to);
  Status DeleteData(const std::string& name);
  int Count() const;

  Context& context_;
  LocalCluster& cluster_;
  LocalLayout& layout_;
  bool may_accept_copies_ = false;
};

}  // namespace cairn::cli
