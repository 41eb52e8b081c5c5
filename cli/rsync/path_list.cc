#include "cli/rsync/path_list.h"

#include <algorithm>

#include "cli/rsync/path_filter.h"

namespace cairn::cli {

Status PathList::Add(std::string_view path, bool recursive) {
  if (path.size() > kLongestRsyncPath) return {StatusCode::kNameTooLong, "it has more than 4096 bytes"};
  if (const size_t dot = path.find("/./");
      dot != std::string_view::npos && dot > path.find_first_not_of("./"))
    return {StatusCode::kInvalidArgument,
            "rsync's '/./' is not supported; make what is before it the source"};
  Path added{.offset = static_cast<uint32_t>(text_.size())};
  added.final_slash = path.ends_with('/') || path.ends_with("/.") || path == ".";
  if (added.final_slash || recursive) added.contents = recursive ? Contents::kEverything : Contents::kEntries;
  while (!path.empty()) {
    const std::string_view name = TakeUntil(&path, '/');
    if (name == "..") return {StatusCode::kInvalidArgument, "it has a '..'; list paths below the source"};
    if (!name.empty() && name != ".") text_.append(name).push_back('\0');
  }
  added.length = static_cast<uint16_t>(text_.size() - added.offset);
  paths_.push_back(added);
  return Status::Ok();
}

void PathList::Sort() {
  const auto text = [this](const Path& path) { return std::string_view(&text_[path.offset], path.length); };
  std::ranges::sort(paths_, [&](const Path& a, const Path& b) {
    const int order = text(a).compare(text(b));
    return order != 0 ? order < 0 : a.final_slash && !b.final_slash;
  });
}

Result<PathList> PathList::Parse(std::string_view text, char separator, bool recursive) {
  PathList list;
  list.text_.reserve(text.size() + 1);
  list.paths_.reserve(std::ranges::count(text, separator) + 1);
  CAIRN_RETURN_IF_ERROR(
      ForEachListed(text, separator, [&](std::string_view path) { return list.Add(path, recursive); }));
  list.Sort();
  return list;
}

PathList::Branch PathList::top() const {
  Branch branch;
  branch.text_ = text_.data();
  branch.paths_ = paths_;
  return branch;
}

std::string_view PathList::Branch::NextName(const Path& path) const {
  return path.length == length_ ? "" : text_ + path.offset + length_;
}

PathList::Branch PathList::Branch::Child(std::string_view name) const {
  const auto next = [this](const Path& path) { return NextName(path); };
  Branch child = *this;
  child.paths_ = {std::ranges::lower_bound(paths_, name, {}, next),
                  std::ranges::upper_bound(paths_, name, {}, next)};
  child.length_ += name.size() + 1;
  return child;
}

std::string_view PathList::Branch::After(std::string_view name) const {
  const auto found =
      std::ranges::upper_bound(paths_, name, {}, [this](const Path& path) { return NextName(path); });
  return found == paths_.end() ? "" : NextName(*found);
}

}  // namespace cairn::cli
