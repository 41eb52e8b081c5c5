// The local cluster: starts, awaits and stops its parts. Commands in up.cc, down.cc and status.cc.
//
//   LocalCluster cluster(context, layout);
//   cluster.Lock();
//   cluster.StartPart("master"); cluster.AwaitMaster(...); ...
//
// Thread-safety: one thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "cli/core/context.h"
#include "cli/core/layout.h"

namespace cairn::cli {

struct StartOptions {
  bool joins_etcd = false;  // an etcd member that the others have just admitted
};

class LocalCluster {
 public:
  LocalCluster(Context& context, LocalLayout layout) : context_(context), layout_(std::move(layout)) {}
  ~LocalCluster();
  LocalCluster(const LocalCluster&) = delete;
  LocalCluster& operator=(const LocalCluster&) = delete;

  LocalLayout& layout() { return layout_; }
  // One `cairn up` or `down` at a time per directory: kBusy if another one runs.
  Status Lock();
  // If a daemon of this kind runs, has it check the flags that it will get, and says when they apply.
  Status CheckNewFlags(PartKind kind);

  // The parts of a kind, or that of them which is named `only`.
  std::vector<LocalPart*> Select(PartKind kind, const std::string& only);
  pid_t Running(const LocalPart& part) const;
  // Starts a part that is not running: chooses a port if it has none or lost it, and spawns the daemon.
  Status Start(LocalPart& part, StartOptions options = {});
  // Waits until the part serves; on failure stops it again and quotes its log.
  Status Await(const LocalPart& part);
  // Starts those of `parts` that do not run, all at once, then waits for each.
  Status StartAndAwait(const std::vector<LocalPart*>& parts);
  // Whether this object started the part and has not stopped it since.
  bool Started(const LocalPart& part) const;
  // An error if one of those parts has ended.
  Status CheckStartedParts();
  // Waits until the master counts all running chunkservers as up.
  Status AwaitChunkservers();
  // Ends a part. The mount is unmounted, which flushes it; a mount in use is an error unless `force`.
  Status Stop(const LocalPart& part, bool force);
  // Owner and policy of the root directory, at the first start or when a policy is given.
  Status InitializeRoot(const std::string& policy);

  void Progress(const std::string& name, const std::string& text);
  Result<std::vector<std::string>> CommandLine(const LocalPart& part, StartOptions options) const;
  // The error for a part that did not come up, with the end of what it wrote.
  Status StartFailed(const LocalPart& part, const std::string& what);

 private:
  // Whether the master is started with a console of ours.
  bool ServesConsole() const;
  Status ChooseAddresses(LocalPart& part);
  // A free port for `address`, the one it has if nobody took that.
  Status ChooseAddress(const std::string& whose, std::string& address);
  // Chooses the ports of all etcd members once. They stay, because members and running masters remember them.
  Status ChooseEtcdAddresses();

  Context& context_;
  LocalLayout layout_;
  int lock_fd_ = -1;
  std::vector<std::pair<std::string, pid_t>> started_;  // our children
  std::vector<std::string> started_empty_;  // those of them that had no data
};

}  // namespace cairn::cli
