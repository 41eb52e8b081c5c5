// rename(2) on a small tree, with Linux's order of errors.
//
// A tree is a string with one character for each of the three names in each of four parent directories.
// Parent '0' is the top. Parents '1' to '3' move, and also hold a file that never does, so nothing can
// replace them. A lower-case letter is a file, an upper-case one an empty directory, and '.' an absent name.
//
// Thread-safety: pure functions.
#pragma once

#include <cctype>
#include <cstdint>
#include <cstdio>
#include <string>
#include <utility>

#include "common/status.h"

namespace cairn::sim::service::tree_model {

inline constexpr size_t kNames = 3;
inline constexpr size_t kParents = 4;
inline constexpr char kInitial[] = "123.........";
inline constexpr char kAbsent = '.';

inline bool IsFile(char node) { return std::islower(node) != 0; }
inline bool IsParent(char node) { return std::isdigit(node) != 0; }
inline char ParentOf(size_t slot) { return static_cast<char>('0' + slot / kNames); }

inline bool IsBelow(const std::string& tree, size_t slot, char node) {
  return ParentOf(slot) == node || (slot >= kNames && IsBelow(tree, tree.find(ParentOf(slot)), node));
}

struct Totals {
  uint64_t inodes() const { return files + directories; }

  uint64_t files = 0;
  uint64_t directories = 0;
};

// Of a parent that moves, itself included.
inline Totals TotalsOf(const std::string& tree, char parent) {
  Totals totals{1, 1};
  for (size_t slot = 0; slot < tree.size(); ++slot) {
    if (tree[slot] == kAbsent || !IsBelow(tree, slot, parent)) continue;
    ++(IsFile(tree[slot]) ? totals.files : totals.directories);
    if (IsParent(tree[slot])) ++totals.files;
  }
  return totals;
}

inline StatusCode Rename(std::string& tree, size_t from, size_t to, uint32_t flags) {
  using enum StatusCode;
  const bool exchange = flags == RENAME_EXCHANGE;
  if (tree[from] == kAbsent || (exchange && tree[to] == kAbsent)) return kNotFound;
  if (flags == RENAME_NOREPLACE && tree[to] != kAbsent) return kAlreadyExists;
  if (IsBelow(tree, to, tree[from])) return kInvalidArgument;
  if (IsBelow(tree, from, tree[to])) return exchange ? kInvalidArgument : kNotEmpty;
  if (!exchange && from != to && tree[to] != kAbsent) {
    if (IsFile(tree[from]) != IsFile(tree[to])) return IsFile(tree[to]) ? kNotDirectory : kIsDirectory;
    if (IsParent(tree[to])) return kNotEmpty;
    tree[to] = kAbsent;
  }
  std::swap(tree[from], tree[to]);
  return kOk;
}

}  // namespace cairn::sim::service::tree_model
