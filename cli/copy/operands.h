// Turns the operands of cp and cat into paths in Trees, with one Tree and one session per cluster.
//
// Thread-safety: one thread; the Trees may be used from any.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "cli/copy/tree.h"

namespace cairn::cli {

struct CopyOperand {
  std::string text;  // as typed, or as a glob expanded to
  Location location = {};
  Tree* tree = nullptr;

  bool is_stream() const { return !location.cluster && text == "-"; }
  std::string Name() const { return tree->Name(location.path); }
};

enum class Globs : uint8_t { kExpand, kLiteral };

class CopyOperands {
 public:
  // `plain_is_cluster`: see ParseLocation.
  CopyOperands(Context& context, bool plain_is_cluster)
      : context_(context), plain_is_cluster_(plain_is_cluster), sessions_(context) {}

  Result<CopyOperand> Open(const std::string& text);
  // `stays`: the command neither changes nor removes it.
  Result<CopyOperand> OpenSource(const std::string& text, bool stays = true);
  // Reports operands that fail as errors of `command`, and leaves them out.
  std::vector<CopyOperand> OpenSources(std::span<const std::string> texts, Globs globs,
                                       const std::string& command);

 private:
  Context& context_;
  const bool plain_is_cluster_;
  Sessions sessions_;
  std::map<client::Client*, std::unique_ptr<Tree>> trees_;  // null: this machine
};

}  // namespace cairn::cli
