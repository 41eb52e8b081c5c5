// The sources of one `cairn cp`: decides what each copy is called, keeps sources from replacing one another,
// and remembers what --verify has to read.
//
// Thread-safety: one thread.
#pragma once

#include <map>
#include <string>

#include "cli/copy/copier.h"
#include "cli/copy/operands.h"

namespace cairn::cli {

class CopyBatch {
 public:
  CopyBatch(Context& context, const CopyOptions& options, const CopyOperand& to, bool quiet);

  // `several`: more than one source was named, so the destination must be a directory.
  void Run(const std::vector<CopyOperand>& sources, bool several);
  void RunToStandardOutput(const std::vector<CopyOperand>& sources);
  void Verify();
  // By an outage or a signal.
  bool stopped() const;

 private:
  struct Origin {
    const Tree* tree = nullptr;
    std::string path;
  };

  Status CopySource(const CopyOperand& from, bool several);
  // Adds skipped files to copied_ if they were written through another name. Returns how many stay skipped.
  size_t AddOverwritten(Tree& to);
  void CopyStandardInput(const CopyOperand& from);
  Status CopyToStandardOutput(const CopyOperand& from);
  Status RefuseSecondCopy(const CopyOperand& from, const CopyTask& task);

  Context& context_;
  const CopyOptions& options_;
  const CopyOperand& to_;
  const bool quiet_;
  Throttle throttle_;
  Progress progress_;
  CopyReporter reporter_;
  bool into_directory_ = false;
  std::map<const Tree*, Copier> copiers_;
  std::map<const Tree*, std::string> operand_of_;  // to open the tree again
  std::map<std::string, Info> created_;            // for each copied file operand, its source directory
  std::map<std::string, Origin> copied_;           // the last source of each file
};

}  // namespace cairn::cli
