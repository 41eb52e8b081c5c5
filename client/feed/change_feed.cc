#include "client/feed/change_feed.h"

namespace cairn::client {

const char* ChangeKindName(ChangeKind kind) {
  switch (kind) {
    case ChangeKind::kCreated:
      return "created";
    case ChangeKind::kRemoved:
      return "removed";
    case ChangeKind::kRenamed:
      return "renamed";
    case ChangeKind::kModified:
      return "modified";
    case ChangeKind::kAttributes:
      return "attributes";
  }
  return "unknown";
}

}  // namespace cairn::client
