// Adds the metadata that this machine can read to a recovery's facts. `cairn-master` does the reading, so a
// share that hangs costs only a timeout. Nothing is changed.
//
//   finder.AddStore(...); finder.AddBackups(...); finder.AddCopies(...);
//   finder.AddGiven(...);
//   finder.ExamineChoice();
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <string>
#include <vector>

#include "cli/core/system.h"
#include "cli/recovery/recovery_plan.h"
#include "common/status.h"

namespace cairn::cli {

// For work that grows with the metadata.
inline constexpr int64_t kWholeStoreTimeoutMs = 86'400'000;

class SourceFinder {
 public:
  // `key_file` must be this user's, with mode 600.
  SourceFinder(std::string key_file, RecoveryFacts* facts) : key_file_(std::move(key_file)), facts_(*facts) {}

  // `etcd_flags` tell cairn-master where the store's log is; they are dropped if it refuses them.
  void AddStore(const std::string& directory, const std::vector<std::string>& etcd_flags);
  void AddBackups(const std::string& directory);
  void AddCopies(const std::string& disk);
  // A store, a backup, a directory of them, or a copy.
  Status AddGiven(const std::string& path);
  // Reads all of the best source, and of the next one if that is damaged. Only then does a copy tell which
  // masters there were.
  Status ExamineChoice();

 private:
  Result<std::string> AskMasterProgram(std::vector<std::string> flags, int64_t timeout_ms) const;
  // A failure becomes an unreadable entry.
  std::vector<proto::StoreSurvey> Survey(const std::string& path, const std::vector<std::string>& flags,
                                         int64_t timeout_ms) const;
  Status ListCopies(const std::string& disk);

  const std::string key_file_;
  RecoveryFacts& facts_;
};

// The last thing that a failed cairn-master said, without its log's prefix.
std::string MasterComplaint(const std::string& errors);
// Tells on standard error how far a cairn-master that takes long has come.
ProgramWatch MasterProgress();

}  // namespace cairn::cli
