#include "cli/copy/operands.h"

#include "cli/files/glob.h"

namespace cairn::cli {

Result<CopyOperand> CopyOperands::Open(const std::string& text) {
  if (text.empty()) return Status(StatusCode::kNotFound, "a path is empty");
  CopyOperand operand{text};
  CAIRN_ASSIGN_OR_RETURN(operand.location, ParseLocation(text, plain_is_cluster_));
  auto& tree = trees_[operand.location.cluster ? "cairn:" + operand.location.masters : "local"];
  if (tree == nullptr && operand.location.cluster) {
    CAIRN_ASSIGN_OR_RETURN(client::Client * client, sessions_.Get(operand.location));
    tree = MakeClusterTree(client);
  } else if (tree == nullptr) {
    tree = MakeLocalTree();
  }
  operand.tree = tree.get();
  return operand;
}

std::vector<CopyOperand> CopyOperands::OpenSources(std::span<const std::string> texts, Globs globs,
                                                   const std::string& command) {
  std::vector<CopyOperand> sources;
  const auto add = [&](const std::string& text) -> Status {
    std::vector<std::string> matches{text};
    if (globs == Globs::kExpand) {
      CAIRN_ASSIGN_OR_RETURN(matches, ExpandGlob(sessions_, text, plain_is_cluster_));
    }
    for (const std::string& match : matches) {
      CAIRN_ASSIGN_OR_RETURN(CopyOperand source, Open(match));
      sources.push_back(std::move(source));
    }
    return Status::Ok();
  };
  for (const std::string& text : texts) {
    if (const Status status = add(text); !status.ok()) context_.Fail(status.WithContext(command));
    if (Interrupted()) break;
  }
  return sources;
}

}  // namespace cairn::cli
