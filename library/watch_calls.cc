// The functions of cairn.h about the change feed.
#include <cairn/cairn.h>

#include <memory>
#include <string>
#include <utility>

#include "client/feed/change_feed.h"
#include "library/attributes.h"
#include "library/block.h"
#include "library/connection.h"
#include "library/exclusive.h"

namespace cairn::library {
namespace {

static_assert(CAIRN_CURSOR_BYTES > client::kMaxCursorBytes);
static_assert(CAIRN_CREATED == static_cast<int>(client::ChangeKind::kCreated));
static_assert(CAIRN_ATTRIBUTES == static_cast<int>(client::ChangeKind::kAttributes));

struct Watch final : Object {
  static constexpr std::string_view kKind = "a watch";
  Watch(Connection& connection, std::unique_ptr<client::Watcher> opened)
      : Object(kKind, &connection), watcher(std::move(opened)) {}

  Exclusive<client::Watcher> watcher;
};

cairn_change* ExportChange(const client::Change& change) {
  Block block(sizeof(cairn_change) + change.path.size() + change.old_path.size() + change.cursor.size() + 3);
  auto* const exported = block.Array<cairn_change>(1);
  *exported = {.kind = static_cast<uint32_t>(change.kind),
               .rescan = change.rescan,
               .path = block.Text(change.path),
               .old_path = change.old_path.empty() ? nullptr : block.Text(change.old_path),
               .cursor = block.Text(change.cursor),
               .inode = change.inode.value(),
               .size = change.size,
               .time = Export(change.time),
               .mode = TypeBits(change.type) | change.mode,
               .uid = change.uid,
               .gid = change.gid};
  block.Release();
  return exported;
}

}  // namespace

extern "C" {

cairn_handle cairn_watch_open(cairn_handle cluster, const char* path, const char* since) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Result<int64_t> {
    std::string cursor;
    if (since != nullptr) {
      CAIRN_ASSIGN_OR_RETURN(cursor, TextArgument(since, "since"));
    }
    CAIRN_ASSIGN_OR_RETURN(auto watcher, c.client().feed()->Watch(c.caller(), name, cursor));
    return HandleTable::Get().Add(std::make_unique<Watch>(c, std::move(watcher)));
  });
}

int cairn_watch_next(cairn_handle watch, int64_t timeout_ms, cairn_change** change) {
  const void* const out = ClearResult(change);
  return CallOn<Watch>(watch, [&](Watch& open) -> Result<int> {
    CAIRN_RETURN_IF_ERROR(CheckPointer(out, "change"));
    CAIRN_ASSIGN_OR_RETURN(const auto watcher, open.watcher.Borrow());
    CAIRN_ASSIGN_OR_RETURN(const auto next, watcher->Next(TimeoutArgument(timeout_ms)));
    if (!next) return 0;
    *change = ExportChange(*next);
    return 1;
  });
}

int cairn_watch_cursor(cairn_handle watch, char cursor[CAIRN_CURSOR_BYTES]) {
  return CallOn<Watch>(watch, [&](Watch& open) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckPointer(cursor, "cursor"));
    CAIRN_ASSIGN_OR_RETURN(const auto watcher, open.watcher.Borrow());
    cursor[watcher->cursor().copy(cursor, CAIRN_CURSOR_BYTES - 1)] = '\0';
    return Status::Ok();
  });
}

}  // extern "C"
}  // namespace cairn::library
