#include "cli/rsync/sources.h"

#include <algorithm>
#include <utility>

namespace cairn::cli {
namespace {

using Contents = PathList::Contents;
using Offer = std::optional<RsyncSource>;

// Filters judge listed names, and not the directories that lead to them.
bool LeadsToIncluded(const RsyncRun& run, const RsyncSource& top, const std::string& path) {
  struct Level {
    PathList::Branch branch;
    size_t below_bytes = 0;
    std::string_view name = {};
  };
  std::string below;
  for (std::vector<Level> levels{{top.listed}}; !levels.empty();) {
    Level& level = levels.back();
    level.name = level.branch.After(level.name);
    if (level.name.empty()) {
      levels.pop_back();
      continue;
    }
    below.erase(level.below_bytes).append("/").append(level.name);
    levels.push_back({level.branch.Child(level.name), below.size()});
    if (!levels.back().branch.named()) continue;
    const auto included = [&](bool directory) {
      return !run.options.filter.Excludes(path + below, directory);
    };
    if (included(false) && included(true)) return true;
    if (!included(false) && !included(true)) continue;
    const Result<Info> info = run.from.Stat(top.path + below, run.options.follow_links);
    if (!info.ok() || included(IsDirectoryInfo(*info))) return true;  // the walk will report it
  }
  return false;
}

// `known`: from a listing of the parent, or null.
Result<Offer> OfferOf(const RsyncRun& run, const RsyncSource& parent, const std::string& name,
                      const std::string& path, const Info* known) {
  const PathList::Branch listed = parent.listed.Child(name);
  if (!parent.whole() && listed.empty()) return Offer();
  RsyncSource child{JoinPath(parent.path, name), {}, listed};
  const bool followed = !parent.whole() && listed.followed();
  Result<Info> info =
      known != nullptr ? *known : run.from.Stat(followed ? child.path + "/" : child.path, followed);
  if (info.code() == StatusCode::kNotFound && parent.whole()) return Offer();
  if (run.options.follow_links && info.ok() && info->attr.type == client::FileType::kSymlink)
    info = run.from.Stat(child.path, true);
  const bool is_directory = info.ok() && IsDirectoryInfo(*info);
  const bool included =
      (parent.whole() || listed.named()) && !run.options.filter.Excludes(path, is_directory);
  if (!included && !LeadsToIncluded(run, child, path)) {
    // What cannot be examined may be a directory.
    if (info.ok() || !(parent.whole() || listed.named()) || run.options.filter.Excludes(path, true))
      return Offer();
  }
  CAIRN_ASSIGN_OR_RETURN(child.info, std::move(info));
  if (!is_directory) return included ? Offer(std::move(child)) : Offer();
  const bool crosses = run.options.one_file_system && child.info.device != parent.info.device;
  if (included)
    child.contents =
        parent.contents == Contents::kEverything && !crosses ? parent.contents : listed.contents();
  if (run.options.follow_links && parent.whole())
    child.above =
        std::make_shared<RsyncSource::Ancestor>(RsyncSource::Ancestor{KeyOf(parent.info), parent.above});
  for (const auto* above = child.above.get(); above != nullptr; above = above->parent.get()) {
    if (above->key == KeyOf(child.info))
      return Status(StatusCode::kLoop, run.from.Name(child.path) + ": leads back to a directory above it");
  }
  return Offer(std::move(child));
}

// As in rsync, a directory wins over other files, and of those the first. Returns the one that lost.
Offer MergeOffer(Offer offer, RsyncItem* item) {
  if (!offer) return offer;
  const bool is_directory = IsDirectoryInfo(offer->info);
  if (!item->sources.empty() && !is_directory) return offer;
  if (!item->sources.empty() && !item->is_directory()) return std::exchange(item->sources.front(), *offer);
  item->sources.push_back(*std::move(offer));
  return std::nullopt;
}

// The child that source number `finder` has come across. Without sources if an earlier one has given it.
Result<RsyncItem> FoundChild(const RsyncRun& run, const RsyncItem& directory, size_t finder,
                             const std::string& name, const Info* known) {
  RsyncItem item = directory.Child(name);
  for (size_t i = 0; i < directory.sources.size(); ++i) {
    CAIRN_ASSIGN_OR_RETURN(
        Offer offer, OfferOf(run, directory.sources[i], name, item.path, i == finder ? known : nullptr));
    if (offer ? i < finder : i == finder) break;
    const Offer lost = MergeOffer(std::move(offer), &item);
    if (lost && !SameFile(lost->info, item.sources.front().info))
      run.reporter.Warn(run.from.Name(lost->path) + ": left out, " +
                        run.from.Name(item.sources.front().path) + " gets the same name");
  }
  return item;
}

}  // namespace

CopyTask RsyncItem::Task(const RsyncOptions& options) const {
  const RsyncSource& source =
      path.empty() && whole() ? *std::ranges::find_if(sources, &RsyncSource::whole) : sources.front();
  CopyTask task{source.path, destination, source.info};
  options.Adjust(task.info.attr);
  task.info.attr.mode = mode.value_or(task.info.attr.mode);
  return task;
}

Status ChooseMode(const RsyncRun& run, RsyncItem& item) {
  if (!run.options.keeps_modes) return Status::Ok();
  const client::Attributes wanted = item.Task(run.options).info.attr;
  if (item.present && item.present->attr.type == wanted.type) {
    item.mode = item.present->attr.mode;
  } else {
    CAIRN_ASSIGN_OR_RETURN(item.mode, ModeOfNewEntry(run.to, item.destination, wanted, run.options.umask));
  }
  return Status::Ok();
}

void ForEachChild(RsyncRun& run, TreeWalk::Directory& walked, const RsyncItem& directory,
                  const std::function<void(const std::string&, RsyncItem)>& take) {
  for (size_t i = 0; i < directory.sources.size(); ++i) {
    const RsyncSource& source = directory.sources[i];
    const auto found = [&](const std::string& name, const Info* known) {
      Result<RsyncItem> child = FoundChild(run, directory, i, name, known);
      if (child.ok() && !child->sources.empty())
        take(name, *std::move(child));
      else
        run.Fail(child.status());
    };
    const auto excluded = [&](const Listed& entry) {
      if (entry.status.ok()) return false;
      // Some file systems do not tell the type, so it may be a directory.
      const std::string path = JoinPath(directory.path, entry.name);
      return run.options.filter.Excludes(path, true) &&
             run.options.filter.Excludes(path, IsDirectoryInfo(entry.info));
    };
    if (source.whole()) {
      run.Fail(walked.List(run.from, source.path, excluded,
                           [&](const std::string& name, const Info& info) { found(name, &info); }));
      continue;
    }
    for (auto name = source.listed.After(); !name.empty() && !run.reporter.stopped();
         name = source.listed.After(name))
      found(std::string(name), nullptr);
  }
}

Result<RsyncItem> FindChild(const RsyncRun& run, const RsyncItem& directory, const std::string& name) {
  RsyncItem item = directory.Child(name);
  for (const RsyncSource& source : directory.sources) {
    CAIRN_ASSIGN_OR_RETURN(Offer offer, OfferOf(run, source, name, item.path, nullptr));
    MergeOffer(std::move(offer), &item);
  }
  return item;
}

}  // namespace cairn::cli
