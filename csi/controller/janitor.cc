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

Status EraseInVolume(const Catalog& catalog, const std::string& volume) {
  CAIRN_ASSIGN_OR_RETURN(const InodeId shelf, catalog.Shelf(volume, kDeleted));
  CAIRN_ASSIGN_OR_RETURN(const client::Entry top, catalog.client().GetAttr({}, shelf));
  const cli::ClusterPath where{&catalog.client(), {}, Item{volume, kDeleted}.Path()};
  Eraser eraser(&where);
  CAIRN_RETURN_IF_ERROR(cli::WalkTree(where, {}, kDeleted, top.attr, eraser, cli::WalkDetail::kNames));
  return eraser.failure;
}

Status InUsedVolumes(const Catalog& catalog, Status (*tidy)(const Catalog&, const std::string&)) {
  Status failure;
  for (uint64_t cursor = 0;;) {
    CAIRN_ASSIGN_OR_RETURN(const auto page,
                           catalog.client().ReadDirectory({}, kRootInode, cursor, 1000, false));
    if (page.empty()) return failure;
    for (const client::DirectoryEntry& entry : page) {
      cursor = entry.cursor;
      if (entry.type != client::FileType::kDirectory) continue;
      const Result<InodeId> shelf = catalog.Shelf(entry.name, kDeleted);
      if (!shelf.ok() || !catalog.client().Access({}, *shelf, W_OK).ok()) continue;  // unused, or a mirror
      if (Status tidied = tidy(catalog, entry.name); !tidied.ok()) failure = std::move(tidied);
    }
  }
}

}  // namespace

Status TidyDeleted(const Catalog& catalog) { return InUsedVolumes(catalog, EraseInVolume); }
Status TidyCuts(const Catalog& catalog) { return InUsedVolumes(catalog, RemoveSpentCuts); }

}  // namespace cairn::csi
