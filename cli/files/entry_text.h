// A file's attributes as ls, stat and find print them. Thread-safety: any thread.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "cli/files/location.h"

namespace cairn::cli {

struct EntryFormat {
  bool inode = false;
  bool blocks = false;
  bool details = false;  // mode, links, owner, group, size and time
  bool no_owner = false;
  bool no_group = false;
  bool numeric_ids = false;
  bool human = false;
  bool full_time = false;
  client::TimeSpec client::Attributes::* time = &client::Attributes::mtime;
};

// The columns before the name, each followed by a space.
std::string EntryColumns(const client::Attributes& attr, const EntryFormat& format);
nlohmann::json EntryJson(const std::string& path, const client::Attributes& attr,
                         const std::string& target = {});
// Empty for anything but a symbolic link; "?" if the link cannot be read.
std::string LinkTarget(const ClusterPath& where, const client::Attributes& attr);

}  // namespace cairn::cli
