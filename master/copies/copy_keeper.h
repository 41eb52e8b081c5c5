// Keeps copies of the metadata on the disks of a few chunkservers, so that the cluster outlives its masters
// (docs/design/metadata-copies.md). It chooses the holders, begins and removes copies, and keeps the journal
// that they follow. No commit waits for any of that.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "master/copies/copy_sender.h"
#include "master/copies/copy_table.h"
#include "master/runtime/slices.h"

namespace cairn::master {

class RestoreReport;
struct ServerInfo;

class CopyKeeper {
 public:
  CopyKeeper(const CopySender::Deps& deps, const RestoreReport& restore_report);

  // Call before the term's first commit.
  void Start();
  // The last change to a batch.
  void BeforeAppend();
  void Tick();

  // A copy that is being kept up to date may lack that committed command.
  bool Lacks(uint64_t log_index) const;
  // It is leaving, and another server is about to have its copy.
  bool AwaitsSuccessor(ServerId server) const;
  // That disk has the server's only complete copy, and the server can still write another.
  bool AwaitsSuccessor(ServerId server, const std::string& disk) const;

  const CopyTable& table() const { return table_; }
  const CopySender::Deps& deps() const { return deps_; }
  int64_t started_ns() const { return started_ns_; }

 private:
  bool Wanted() const;
  void SwitchHistory();
  void SaveHistory();
  void Watch(const ServerInfo& server);
  bool IsHolder(ServerId server) const;
  // A holder that does not work is not replaced at once, because a checkpoint is large.
  bool IsAwaited(ServerId server) const;
  void ChooseServers();
  bool HoldersReady() const;
  void BeginCopyIfNeeded(ServerId server);
  void RemoveOneIfUnneeded(const ServerInfo& server);
  uint64_t OldestNeededChange() const;
  bool TrimStep();

  const CopySender::Deps deps_;
  const RestoreReport& restore_report_;
  CopyTable table_;
  CopySender sender_{deps_, &table_};
  int64_t started_ns_ = 0;
  uint64_t next_number_ = 0;  // of a journal entry
  uint64_t trim_below_ = 0;
  Slices trimming_;
};

}  // namespace cairn::master
