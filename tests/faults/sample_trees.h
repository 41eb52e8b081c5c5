// The trees that the commands work on, and their state as plain values.
//
// Thread-safety: one thread.
#pragma once

#include <fmt/format.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <unistd.h>

#include <array>
#include <cstring>
#include <ostream>

#include "cli/copy/tree.h"

namespace cairn::fault_test {

using client::FileType;

inline constexpr const char* kAcl = "system.posix_acl_access";

struct Node {
  FileType type = FileType::kRegular;
  uint32_t mode = 0;
  std::string content = {};  // or a link's target
  cli::XattrMap xattrs = {};
  int64_t mtime_seconds = 1000;  // not compared for directories
  uint32_t gid = 0;
  uint32_t links = 1;

  bool operator==(const Node&) const = default;
};

using Nodes = std::map<std::string, Node>;

inline std::string Shown(const Nodes& nodes, const std::string& path) {
  if (!nodes.contains(path)) return "absent";
  const Node& node = nodes.at(path);
  std::string text = fmt::format("'{}' mode {:o} group {} time {} links {}", node.content, node.mode,
                                 node.gid, node.mtime_seconds, node.links);
  for (const auto& [name, value] : node.xattrs) text += " " + name;
  return text;
}

// Gives `user` the mode's group bits and the group nothing, so that losing the ACL widens the group's rights.
inline std::string AclFor(uint32_t user, uint32_t mode) {
  const auto bits = [mode](int shift) { return static_cast<uint16_t>(mode >> shift & 7); };
  const std::array<posix_acl_xattr_entry, 5> entries{{{ACL_USER_OBJ, bits(6), UINT32_MAX},
                                                      {ACL_USER, bits(3), user},
                                                      {ACL_GROUP_OBJ, 0, UINT32_MAX},
                                                      {ACL_MASK, bits(3), UINT32_MAX},
                                                      {ACL_OTHER, bits(0), UINT32_MAX}}};
  return std::string("\2\0\0\0", 4).append(reinterpret_cast<const char*>(entries.data()), sizeof entries);
}

// The effective rights of everybody but the owner.
inline std::map<std::string, uint32_t> RightsAt(const Nodes& nodes, const std::string& path) {
  if (!nodes.contains(path) || nodes.at(path).type == FileType::kSymlink) return {};
  const Node& node = nodes.at(path);
  const uint32_t mask = node.mode >> 3 & 7;
  const std::string group = fmt::format("group {}", node.gid);
  std::map<std::string, uint32_t> rights{{"others", node.mode & 7}, {group, mask}};
  const std::string acl = node.xattrs.contains(kAcl) ? node.xattrs.at(kAcl) : "";
  posix_acl_xattr_entry entry{};
  for (size_t at = 4; at < acl.size(); at += sizeof entry) {
    std::memcpy(&entry, &acl[at], sizeof entry);
    if (entry.e_tag == ACL_GROUP_OBJ) rights[group] = entry.e_perm & mask;
    if (entry.e_tag == ACL_USER) rights[fmt::format("user {}", entry.e_id)] = entry.e_perm & mask;
  }
  return rights;
}

// No name is part of another or of a message. The twins are hard links.
inline Nodes SourceNodes() {
  using enum FileType;
  return {{"/top", {kDirectory, 0755}},
          {"/top/acl.txt", {kRegular, 0660, "secret", {{kAcl, AclFor(1234, 0660)}, {"user.note", "new"}}}},
          {"/top/arrow", {kSymlink, 0777, "acl.txt"}},
          {"/top/blank.txt", {kRegular, 0644}},
          {"/top/cellar",
           {kDirectory,
            0770,
            "",
            {{kAcl, AclFor(1234, 0770)}, {"system.posix_acl_default", AclFor(1234, 0770)}}}},
          {"/top/cellar/twin1", {kRegular, 0640, "shared"}},
          {"/top/hollow", {kDirectory, 0750}},
          {"/top/plain.txt", {kRegular, 0600, "equal"}},
          {"/top/regrouped.txt", {kRegular, 0640, "alike", {{kAcl, AclFor(1234, 0640)}}, 1000, 77}},
          {"/top/tube", {kFifo, 0640}},
          {"/top/twin2", {.content = "/top/cellar/twin1", .links = 2}}};
}

// An outdated copy of them.
inline Nodes OutdatedNodes() {
  using enum FileType;
  return {{"/top", {kDirectory, 0750}},
          {"/top/acl.txt", {kRegular, 0660, "outdated", {{kAcl, AclFor(4321, 0660)}}, 500}},
          {"/top/arrow", {kSymlink, 0777, "plain.txt"}},
          {"/top/plain.txt", {kRegular, 0660, "equal", {{kAcl, AclFor(4321, 0660)}, {"user.note", "old"}}}},
          {"/top/regrouped.txt", {kRegular, 0640, "alike"}},
          {"/top/surplus", {kDirectory, 0755}},
          {"/top/surplus/relic", {kRegular, 0644, "obsolete"}}};
}

inline Status MakeSampleNode(cli::Tree& tree, const std::string& path, const Node& node) {
  if (node.type == FileType::kDirectory) return tree.MakeDirectory(path, 0700);
  if (node.type == FileType::kSymlink) return tree.MakeSymlink(path, node.content);
  if (node.content.empty()) return tree.MakeNode(path, node.type, 0600, 0);
  CAIRN_ASSIGN_OR_RETURN(const auto writer, tree.Create(path, 0600));
  CAIRN_RETURN_IF_ERROR(writer->Write(0, std::as_bytes(std::span(node.content))));
  return writer->Close();
}

inline Status WriteNodes(cli::Tree& tree, const std::string& root, const Nodes& nodes) {
  for (const auto& [name, node] : nodes) {
    const std::string path = root + name;
    if (node.links > 1) {
      CAIRN_RETURN_IF_ERROR(tree.MakeLink(root + node.content, path));
      continue;
    }
    CAIRN_RETURN_IF_ERROR(MakeSampleNode(tree, path, node));
    client::SetAttributes change;
    change.atime = change.mtime = client::TimeSpec{node.mtime_seconds, 0};
    if (node.type != FileType::kSymlink) change.mode = node.mode;
    change.gid = node.gid;
    CAIRN_RETURN_IF_ERROR(tree.SetAttributes(path, change));
    for (const auto& [key, value] : node.xattrs) CAIRN_RETURN_IF_ERROR(tree.SetXattr(path, key, value));
  }
  return Status::Ok();
}

// Adds what is below `directory`, with `key` in place of that path.
inline Status ReadNodes(cli::Tree& tree, const std::string& directory, const std::string& key, Nodes& nodes) {
  std::vector<std::string> names;
  CAIRN_RETURN_IF_ERROR(
      tree.ForEachName(directory, SIZE_MAX, [&](const std::string& name) { names.push_back("/" + name); }));
  const auto all = [](const std::string&) { return true; };
  for (const std::string& name : names) {
    const std::string path = directory + name;
    CAIRN_ASSIGN_OR_RETURN(const cli::Info info, tree.Stat(path, false));
    Node& node = nodes[key + name] = {.type = info.attr.type, .mode = info.attr.mode, .gid = info.attr.gid};
    CAIRN_ASSIGN_OR_RETURN(node.xattrs, tree.Xattrs(path, false, all));
    if (node.type == FileType::kDirectory) {
      CAIRN_RETURN_IF_ERROR(ReadNodes(tree, path, key + name, nodes));
      continue;
    }
    node.mtime_seconds = std::min<int64_t>(info.attr.mtime.seconds, 9999);  // "now" differs between runs
    node.links = info.attr.nlink;
    if (node.type == FileType::kSymlink) {
      CAIRN_ASSIGN_OR_RETURN(node.content, tree.ReadLink(path));
    } else if (info.attr.size != 0) {
      node.content.resize(info.attr.size);
      CAIRN_ASSIGN_OR_RETURN(const auto reader, tree.Open(path));
      CAIRN_RETURN_IF_ERROR(reader->Read(0, std::as_writable_bytes(std::span(node.content))).status());
    }
  }
  return Status::Ok();
}

}  // namespace cairn::fault_test
