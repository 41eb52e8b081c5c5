// What the queued changes will make of names and attributes. It lies over the lease cache: whatever it does
// not have is as the master says. An entry goes when the last change that concerns it is done, by which time
// the reply has brought the cache up to date.
//
// Thread-safety: none; guarded by the mutex of its ChangeQueue.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/types.h"
#include "proto/cairn/session.pb.h"

namespace cairn::client {

// A file that was created here. Its bytes wait in memory until the master has its name, and then go through
// the ordinary handle, which gets the same number.
struct QueuedFile {
  enum class State : uint8_t { kBuffered, kAttaching, kAttached, kDiscarded };

  InodeId inode;
  Handle handle = Handle::kNone;
  Caller caller;
  OpenFlags flags;
  State state = State::kBuffered;
  std::string data;
  bool flushed = false;  // a descriptor was closed after the last write
  bool closed = false;
};

// One call of a program. Requests of one change follow each other; only a new inode's attributes add a
// second.
struct QueuedChange {
  enum class Order : uint8_t {
    kAny,
    kAfterCloses,  // the files before it must have their quorum
    kReplaces,     // its source is synced too
  };

  uint64_t number = 0;
  int64_t queued_ns = 0;
  Order order = Order::kAny;
  Caller caller;
  std::vector<proto::Request> requests;
  std::shared_ptr<QueuedFile> file;
  std::vector<InodeId> inodes;  // whose nodes it has changed
  std::vector<std::pair<InodeId, std::string>> names;
  InodeId removed;  // a file that loses its name
};

class Overlay {
 public:
  struct Name {
    InodeId inode;  // zero: absent
    uint64_t last = 0;
  };
  struct Node {
    // Of directories, and of inodes that the master does not have yet. A file that it has may be written
    // meanwhile, so then only nlink and ctime count.
    Attributes attr;
    bool whole = false;
    bool new_rights = false;  // a directory whose mode or owner is queued
    uint64_t made_by = 0;     // the change that creates it, until that is done
    uint64_t last = 0;
    InodeId parent;
    std::string target;
    std::shared_ptr<QueuedFile> file;
    std::unordered_map<std::string, Name> names;
  };

  Node* Find(InodeId inode) {
    const auto found = nodes_.find(inode);
    return found == nodes_.end() ? nullptr : &found->second;
  }
  // Unless it has a node, it begins with `present`. The reference lasts until the change is retired.
  Node& Change(QueuedChange& change, const Attributes& present) {
    const auto [it, fresh] = nodes_.try_emplace(present.inode);
    if (fresh) it->second = {.attr = present, .whole = present.type == FileType::kDirectory};
    it->second.last = change.number;
    change.inodes.push_back(present.inode);
    return it->second;
  }
  static void SetName(QueuedChange& change, Node& directory, const std::string& name, InodeId child) {
    directory.names[name] = {child, change.number};
    change.names.emplace_back(directory.attr.inode, name);
  }
  // Nullopt: no queued change concerns the name.
  std::optional<InodeId> FindName(InodeId parent, const std::string& name) {
    const Node* node = Find(parent);
    if (node == nullptr) return std::nullopt;
    if (const auto found = node->names.find(name); found != node->names.end()) return found->second.inode;
    return node->made_by != 0 ? std::optional(InodeId()) : std::nullopt;
  }

  void Retire(const QueuedChange& change) {
    for (const auto& [parent, name] : change.names) {
      auto& names = nodes_.at(parent).names;
      if (const auto found = names.find(name); found != names.end() && found->second.last == change.number)
        names.erase(found);
    }
    for (const InodeId inode : change.inodes) {
      Node* node = Find(inode);
      if (node != nullptr && node->made_by == change.number) node->made_by = 0;
      if (node != nullptr && node->last == change.number) nodes_.erase(inode);
    }
  }
  std::unordered_map<InodeId, Node> TakeAll() { return std::exchange(nodes_, {}); }

 private:
  std::unordered_map<InodeId, Node> nodes_;
};

}  // namespace cairn::client
