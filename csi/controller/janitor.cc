#include "csi/controller/janitor.h"

#include <unistd.h>

#include <cstdint>
#include <string>
#include <utility>

#include "cli/files/walk.h"
#include "common/escape.h"
#include "common/log.h"
#include "csi/controller/cuts.h"

namespace cairn::csi {
namespace {

class Eraser final : public cli::TreeVisitor {
 public:
  explicit Eraser(const cli::ClusterPath* shelf) : shelf_(*shelf) {}

  Result<bool> Enter(const cli::Visited& at) override {
    // Only what Catalog::Discard has named so.
    if (Uuid mark; at.depth == 1 && !Uuid::Parse(at.name.substr(at.name.rfind('.') + 1), &mark)) return false;
    if (at.attr.type != client::FileType::kDirectory) Erase(at);
    return true;
  }
  Status Leave(const cli::Visited& at, const Status& /*listed*/) override {
    if (at.depth > 0) Erase(at);
    return Status::Ok();
  }

  Status failure;

 private:
  void Erase(const cli::Visited& at) {
    const Status removed = cli::RemoveEntry(shelf_, at);
    if (failure.ok()) failure = removed.WithContext(at.path);
    if (removed.ok() && at.depth == 1) CAIRN_LOG(Info, "{} is freed", EscapeLine(at.path));
  }

  const cli::ClusterPath& shelf_;
};

Status TidyVolume(const Catalog& catalog, const std::string& volume) {
  const Result<InodeId> shelf = catalog.Shelf(volume, kDeleted);
  if (!shelf.ok() || !catalog.client().Access({}, *shelf, W_OK).ok())
    return Status::Ok();  // unused, or a mirror
  CAIRN_ASSIGN_OR_RETURN(const client::Entry top, catalog.client().GetAttr({}, *shelf));
  const cli::ClusterPath where{&catalog.client(), {}, Item{volume, kDeleted}.Path()};
  Eraser eraser(&where);
  CAIRN_RETURN_IF_ERROR(cli::WalkTree(where, {}, kDeleted, top.attr, eraser, cli::WalkDetail::kNames));
  CAIRN_RETURN_IF_ERROR(RemoveSpentCuts(catalog, volume));
  return eraser.failure;
}

}  // namespace

Status Tidy(const Catalog& catalog) {
  Status failure;
  for (uint64_t cursor = 0;;) {
    CAIRN_ASSIGN_OR_RETURN(const auto page,
                           catalog.client().ReadDirectory({}, kRootInode, cursor, 1000, false));
    if (page.empty()) return failure;
    for (const client::DirectoryEntry& entry : page) {
      cursor = entry.cursor;
      if (entry.type != client::FileType::kDirectory) continue;
      if (Status tidied = TidyVolume(catalog, entry.name); !tidied.ok()) failure = std::move(tidied);
    }
  }
}

}  // namespace cairn::csi
