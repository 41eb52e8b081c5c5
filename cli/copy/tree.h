// One side of a copy: a tree of files, local or in a cluster, behind the few operations that a copy needs.
// Paths are whole paths in that tree. Errors carry the path.
// Thread-safety: all methods may be called from any thread; a Reader or Writer from one thread at a time.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "cli/files/location.h"
#include "client/types.h"
#include "common/status.h"
#include "common/wire/messages.h"

namespace cairn::cli {

struct Info {
  client::Attributes attr;
  uint64_t device = 0;  // with attr.inode: identifies a file, the same through a mount of its cluster
};

// If it could not be examined, `info` has at most its type.
struct Listed {
  const std::string& name;
  Info info;
  Status status;
};

using FileKey = std::pair<uint64_t, InodeId>;
inline FileKey KeyOf(const Info& info) { return {info.device, info.attr.inode}; }
inline bool IsDirectoryInfo(const Info& info) { return info.attr.type == client::FileType::kDirectory; }
inline bool SameFile(const Info& a, const Info& b) { return a.device == b.device && a.attr.inode == b.attr.inode; }

// The operation is not allowed or not possible on this file, as opposed to having failed.
inline bool IsRefusal(const Status& status) {
  const StatusCode code = status.code();
  return code == StatusCode::kAccessDenied || code == StatusCode::kNotPermitted || code == StatusCode::kNotSupported ||
         code == StatusCode::kReadOnly || code == StatusCode::kInvalidArgument;
}

using XattrMap = std::map<std::string, std::string>;
using XattrFilter = bool (*)(const std::string& name);

// Info.device of the files of a cluster: no device of this machine has such a number.
constexpr uint64_t kClusterDevice = 1ull << 63;
inline uint64_t DeviceOfCluster(const std::string& cluster_id) { return kClusterDevice | std::hash<std::string>()(cluster_id); }

class Reader {
 public:
  virtual ~Reader() = default;
  // Fewer bytes than asked for only at the end of the file.
  virtual Result<size_t> Read(uint64_t offset, std::span<std::byte> buffer) = 0;
  // The first offset at or after `offset` that may hold data; the size when only a hole is left.
  virtual Result<uint64_t> NextData(uint64_t offset) = 0;
  // Of the open file, as it is now.
  virtual Result<client::Attributes> Stat() = 0;
  // Whether servers compute digests of it.
  virtual bool HasDigests() const { return false; }
  // As Replicas::Digests. Those that it does not know stay zero.
  virtual Status Digests(uint64_t /*offset*/, std::span<wire::Digest> /*digests*/) { return Status::Ok(); }
};

class Writer {
 public:
  virtual ~Writer() = default;
  virtual Status Write(uint64_t offset, std::span<const std::byte> data) = 0;
  // Copies at most `length` bytes from the same offset of `from` without moving them through this process, holes as holes. Answers
  // how many; 0 at its end. Nothing when the two sides have no such way.
  virtual std::optional<Result<uint64_t>> CopyFrom(Reader& from, uint64_t offset, uint64_t length) {
    (void)from, (void)offset, (void)length;
    return std::nullopt;
  }
  virtual Status SetSize(uint64_t size) = 0;
  // Within the size. After a refusal, zeros have to be written.
  virtual Status PunchHole(uint64_t /*offset*/, uint64_t /*length*/) { return {StatusCode::kNotSupported, "it has no holes"}; }
  // Gives this empty file the content of `from`, which is of the same tree, by sharing its storage.
  virtual Status Clone(Reader& /*from*/) { return {StatusCode::kNotSupported, "it cannot share storage"}; }
  // As O_TRUNC, which also takes privileges from a program.
  virtual Status Clear() { return SetSize(0); }
  // Before Close, if other data is given up for this. Chunkservers may lose power while this process goes on.
  virtual Status SyncInCluster() { return Status::Ok(); }
  // Everything written arrived (for a cluster: on its write quorum). Must be called; destruction without it
  // abandons.
  virtual Status Close() = 0;
};

enum class IfExists : uint8_t { kReplace, kFail };

// Whoever goes on with a part renames it to the copy: nobody else may own it or reach it by another name.
inline Status CheckPart(const client::Attributes& attr, const std::set<uint32_t>& owners, const std::string& name) {
  if (attr.type == client::FileType::kRegular && owners.contains(attr.uid) && attr.nlink <= 1) return Status::Ok();
  return {StatusCode::kNotPermitted, name + ": is not a file that only this user has, so no copy goes on with it; "
                                            "remove it, or leave --resume off"};
}

class Tree {
 public:
  virtual ~Tree() = default;
  virtual Result<Info> Stat(const std::string& path, bool follow) = 0;
  virtual Status ForEach(const std::string& directory, const std::function<Status(const Listed&)>& visit) = 0;
  // At most about `limit`. It disturbs no writer of the files.
  virtual Status ForEachName(const std::string& directory, size_t limit, const std::function<void(const std::string&)>& visit) = 0;
  virtual Result<std::string> ReadLink(const std::string& path) = 0;
  virtual Result<std::unique_ptr<Reader>> Open(const std::string& path) = 0;
  // The name must be free. The umask or a default ACL applies to the mode of everything that is created.
  virtual Result<std::unique_ptr<Writer>> Create(const std::string& path, uint32_t mode) = 0;
  // An existing file, device or pipe, which is not truncated.
  virtual Result<std::unique_ptr<Writer>> OpenForWriting(const std::string& path, bool follow = true) = 0;
  virtual Status CheckWritable(const std::string& path) = 0;
  virtual Result<uint64_t> FreeBytes(const std::string& path) = 0;
  virtual bool IsCluster() const = 0;
  virtual bool AllChunkserversAreDown() { return false; }
  // A copy that may have begun earlier: what is there is kept. It belongs to one of `owners` and has no other name (else kNotPermitted),
  // and no other copy gets it until the Writer is destroyed (kBusy). `mode`: when it is new, or forbids to write it.
  virtual Result<std::unique_ptr<Writer>> OpenPart(const std::string& path, uint32_t mode, const std::set<uint32_t>& owners) = 0;
  // Everything copied so far is on disk. (After Close it may be in memory alone, in a cluster in that of a write quorum.)
  virtual Status Sync(const std::string& destination) = 0;
  // The same for one name with its content, whoever wrote that. Unlike Sync, it passes over no file system, and fails for a file that a power cut has rolled back.
  virtual Status SyncEntry(const std::string& path) = 0;
  virtual Status Rename(const std::string& from, const std::string& to, IfExists if_exists) = 0;
  virtual Status Remove(const std::string& path) = 0;
  virtual Status RemoveDirectory(const std::string& path) = 0;
  virtual Status MakeDirectory(const std::string& path, uint32_t mode) = 0;
  virtual Status MakeSymlink(const std::string& path, const std::string& target) = 0;
  virtual Status MakeLink(const std::string& existing, const std::string& path) = 0;
  virtual Status MakeNode(const std::string& path, client::FileType type, uint32_t mode, uint64_t rdev) = 0;
  // Owner, mode, or both times. A symbolic link is not followed, and must not be given a mode.
  virtual Status SetAttributes(const std::string& path, const client::SetAttributes& change) = 0;
  // Fails if one of them cannot be read.
  virtual Result<XattrMap> Xattrs(const std::string& path, bool follow, XattrFilter wanted) = 0;
  virtual Status SetXattr(const std::string& path, const std::string& name, const std::string& value) = 0;
  virtual Status RemoveXattr(const std::string& path, const std::string& name) = 0;
  // For messages: "cairn:" + path, or the path.
  virtual std::string Name(const std::string& path) const = 0;
};

// Replaces the content of one regular file with that of another, as a clone.
Status ShareChunks(client::Client& client, const client::Caller& caller, InodeId source, InodeId target);

std::unique_ptr<Tree> MakeLocalTree();
std::unique_ptr<Tree> MakeClusterTree(client::Client* client);
// With the rights of `caller`, whatever those of this process are.
std::unique_ptr<Tree> MakeClusterTree(client::Client* client, const client::Caller& caller);

}  // namespace cairn::cli
