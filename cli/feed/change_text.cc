#include "cli/feed/change_text.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <utility>

#include "cli/core/format.h"
#include "cli/core/json_text.h"

namespace cairn::cli {
namespace {

std::string ActorText(const client::Actor& actor) {
  std::string text = actor.uid ? fmt::format("  by uid {}", *actor.uid) : "  by an unknown uid";
  if (!actor.identity.empty()) text += " of identity " + actor.identity;
  return actor.client.empty() ? text : fmt::format("{} at {} ({})", text, actor.address, actor.client);
}

}  // namespace

std::string FeedChangeJson(const client::Change& change) {
  nlohmann::json row = {{"kind", client::ChangeKindName(change.kind)},
                        {"path", change.path},
                        {"inode", change.inode.value()},
                        {"type", TypeWord(change.type)},
                        {"size", change.size},
                        {"mode", change.mode},
                        {"uid", change.uid},
                        {"gid", change.gid},
                        {"time", {{"seconds", change.time.seconds}, {"nanos", change.time.nanos}}},
                        {"rescan", change.rescan},
                        {"cursor", change.cursor}};
  if (change.kind == client::ChangeKind::kRenamed) row["old_path"] = change.old_path;
  if (const auto& actor = change.actor) {
    row["actor"] = {{"identity", actor->identity}, {"address", actor->address}, {"client", actor->client}};
    if (actor->uid) row["actor"]["uid"] = *actor->uid;
  }
  return JsonText(std::move(row), -1);
}

std::string FeedChangeText(const client::Change& change) {
  return fmt::format("{} {:<10} {}{}{}{}", IsoTime(change.time), client::ChangeKindName(change.kind),
                     change.old_path.empty() ? "" : Printable(change.old_path) + " -> ",
                     Printable(change.path), change.rescan ? " (rescan)" : "",
                     change.actor ? Printable(ActorText(*change.actor)) : "");
}

}  // namespace cairn::cli
