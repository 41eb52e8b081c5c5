// What the operands mean to rsync. Each source becomes a directory with a list of the paths wanted below it.
//
// Thread-safety: one thread.
#pragma once

#include <deque>

#include "cli/copy/operands.h"
#include "cli/rsync/sources.h"

namespace cairn::cli {

// Refuses USER@HOST:PATH, and warns of HOST:PATH, unless there is such a local name.
Status CheckNamesNoHost(const CopyOperand& operand, std::ostream& warnings);

class RsyncOperands {
 public:
  struct Options {
    bool relative = false;
    bool makes_path = false;
    std::optional<PathList> files_from;
  };
  RsyncOperands(RsyncRun& run, Options options) : run_(run), options_(std::move(options)) {}

  // Makes the destination's directory. The result is valid while this lives, and has no sources if there is
  // nothing to copy.
  Result<RsyncItem> Top(const std::vector<CopyOperand>& sources, const std::string& destination);

 private:
  struct Base {
    RsyncSource directory;
    PathList list = {};
  };

  Result<Info> Add(const std::string& source);

  RsyncRun& run_;
  Options options_;
  std::deque<Base> bases_;
};

}  // namespace cairn::cli
