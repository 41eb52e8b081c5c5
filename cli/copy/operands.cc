#include "cli/copy/operands.h"

#include "cli/files/glob.h"

namespace cairn::cli {

Result<CopyOperand> CopyOperands::Open(const std::string& text) {
  if (text.empty()) return Status(StatusCode::kNotFound, "a path is empty");
  CopyOperand operand{text};
  CAIRN_ASSIGN_OR_RETURN(operand.location, ParseLocation(text, plain_is_cluster_));
  client::Client* client = nullptr;
  if (operand.location.cluster) {
    CAIRN_ASSIGN_OR_RETURN(client, sessions_.Get(operand.location));
  }
  auto& tree = trees_[client];
  if (tree == nullptr) tree = client != nullptr ? MakeClusterTree(client) : MakeLocalTree();
  operand.tree = tree.get();
  return operand;
}

Result<CopyOperand> CopyOperands::OpenSource(const std::string& text, bool stays) {
  sessions_.set_reading(stays);
  Result<CopyOperand> source = Open(text);
  if (source.ok() && source->location.cluster) {
    if (const auto client = sessions_.Get(source->location); client.ok())
      sessions_.WarnOfLackedVolumes(source->location, **client);
  }
  sessions_.set_reading(false);
  return source;
}

std::vector<CopyOperand> CopyOperands::OpenSources(std::span<const std::string> texts, Globs globs,
                                                   const std::string& command) {
  std::vector<CopyOperand> sources;
  const auto add = [&](const std::string& text) -> Status {
    std::vector<std::string> matches{text};
    if (globs == Globs::kExpand) {
      CAIRN_RETURN_IF_ERROR(OpenSource(text).status());  // warns of what a pattern cannot match
      sessions_.set_reading(true);
      CAIRN_ASSIGN_OR_RETURN(matches, ExpandGlob(sessions_, text, plain_is_cluster_));
    }
    for (const std::string& match : matches) {
      CAIRN_ASSIGN_OR_RETURN(CopyOperand source, OpenSource(match));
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
