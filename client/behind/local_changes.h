// Decides changes in directories whose write lease the mount has, by the master's rules, and queues them.
// Wherever the master's answer is not certain, the result is empty, and the caller asks the master as usual.
//
// Thread-safety: any thread.
#pragma once

#include <functional>
#include <initializer_list>
#include <optional>
#include <string>
#include <unordered_set>
#include <vector>

#include "client/behind/change_queue.h"
#include "client/behind/directory_leases.h"
#include "client/files/handle_table.h"
#include "client/io/server_directory.h"
#include "client/ops/attribute_reader.h"
#include "client/ops/removed_inodes.h"

namespace cairn::client {

class LocalChanges {
 public:
  struct Ports {
    ChangeQueue* queue;
    DirectoryLeases* leases;
    Session* session;
    LeaseCache* cache;
    HandleTable* handles;
    AttributeReader* attributes;
    RemovedInodes* removed;
    const ServerDirectory* servers;  // may be null
    Client* client;                  // for lookups
    const Clock* clock;
  };
  template <typename T>
  using Decided = std::optional<T>;

  explicit LocalChanges(const Ports& ports) : ports_(ports), queue_(*ports.queue) {}

  // As in Client. A regular file needs `flags`, and a symbolic link its `target`.
  struct NewInode {
    FileType type = FileType::kRegular;
    uint32_t mode = 0777;
    bool exclusive = true;
    OpenFlags flags = {};
    std::string target = {};
  };
  Decided<Result<Created>> Make(const Caller& caller, InodeId parent, const std::string& name,
                                const NewInode& wanted);
  enum class Removal : bool { kFile, kDirectory };
  Decided<Status> Remove(const Caller& caller, InodeId parent, const std::string& name, Removal kind);
  Decided<Status> Rename(const Caller& caller, InodeId parent, const std::string& name, InodeId new_parent,
                         const std::string& new_name, uint32_t flags);
  Decided<Result<Entry>> SetAttr(const Caller& caller, InodeId inode, const SetAttributes& change);
  // An ACL that says no more than a mode. Without `rights`, an absent one is removed.
  Decided<Status> SetPlainAcl(const Caller& caller, InodeId inode, std::optional<uint32_t> rights);

  // While it lives, nothing is queued that concerns these inodes, since the master is about to change them.
  class Bypass {
   public:
    Bypass(LocalChanges& changes, std::vector<InodeId> inodes);
    ~Bypass();
    Bypass(const Bypass&) = delete;
    Bypass& operator=(const Bypass&) = delete;

   private:
    LocalChanges& changes_;
    const std::vector<InodeId> inodes_;
  };

  // For a node that has all attributes.
  Entry EntryOf(const Overlay::Node& node) CAIRN_REQUIRES(queue_.mu);
  int64_t ExposeNames(const Overlay::Node& directory) CAIRN_REQUIRES(queue_.mu);
  // The time of a change, which is also the inode's new ctime.
  TimeSpec Touch(Attributes& attr) const;

 private:
  // What an attempt lacks. It is fetched without the lock, and the attempt repeated.
  struct Lack {
    InodeId lease;
    InodeId inodes_in;
    InodeId name_in;
    std::string name;
    bool groups = false;
  };
  struct Known {
    Attributes attr;
    bool has_xattrs = false;
  };
  struct Directory : Known {
    DirectoryLeases::Held held;
  };
  // Empty `Known`: the name is absent.
  using Child = std::optional<Known>;

  template <typename T>
  Decided<T> Attempt(const Caller& caller, const std::function<Decided<T>(const Caller&, Lack&)>& attempt);
  bool Supply(Caller& caller, const Lack& lack) CAIRN_EXCLUDES(queue_.mu);

  std::optional<Known> Find(InodeId inode) CAIRN_REQUIRES(queue_.mu);
  std::optional<Directory> Held(InodeId inode, Lack& lack) CAIRN_REQUIRES(queue_.mu);
  std::optional<Child> ChildOf(InodeId parent, const std::string& name, Lack& lack) CAIRN_REQUIRES(queue_.mu);
  // Empty if only the master knows.
  Decided<Status> MayChange(const Caller& caller, const Attributes& directory, Lack& lack) const;
  bool SurelyRemovable(const Caller& caller, const Attributes& directory, const Known& victim) const;
  bool DoubtsQuorum(const Attributes& victim) const;

  QueuedChange& Add(const Caller& caller, proto::Request request, std::initializer_list<InodeId> directories,
                    TimeSpec time) CAIRN_REQUIRES(queue_.mu);
  void ChangeEntry(QueuedChange& change, const Attributes& directory, const std::string& name,
                   const Child& before, const Attributes* after, TimeSpec time) CAIRN_REQUIRES(queue_.mu);
  void DropName(QueuedChange& change, const Attributes& victim, TimeSpec time) CAIRN_REQUIRES(queue_.mu);
  Decided<Result<Entry>> ChangeAttributes(const Caller& caller, const Known& present,
                                          const SetAttributes& change, Lack& lack) CAIRN_REQUIRES(queue_.mu);
  // So that descriptors of it still work.
  void KeepRemoved(const Attributes& victim, const std::string& target) CAIRN_EXCLUDES(queue_.mu);
  std::optional<std::string> TargetOf(const Attributes& victim) CAIRN_REQUIRES(queue_.mu);

  const Ports ports_;
  ChangeQueue& queue_;
  std::unordered_multiset<InodeId> bypassed_ CAIRN_GUARDED_BY(queue_.mu);
};

}  // namespace cairn::client
