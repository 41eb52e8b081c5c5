#include "library/file.h"

#include <cairn/cairn.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "client/replicas/replicas.h"
#include "common/capabilities.h"
#include "common/escape.h"

namespace cairn::library {
namespace {

constexpr uint32_t kQuorumFlags = CAIRN_QUORUM | CAIRN_QUORUM_ALL;
constexpr int kMaxLinks = 40;
constexpr size_t kMaxDifferences = 1024;
// A recall of the lease waits for one call of the client, so a huge call is split.
constexpr size_t kPieceBytes = size_t{4} << 20;

Status CheckOpenFlags(uint32_t flags) {
  constexpr uint32_t kOfWriters = CAIRN_TRUNCATE | CAIRN_APPEND | CAIRN_SYNC;
  CAIRN_RETURN_IF_ERROR(CheckFlags(flags, CAIRN_READ | CAIRN_WRITE | CAIRN_CREATE | CAIRN_EXCLUSIVE |
                                              CAIRN_NOFOLLOW | kOfWriters | kQuorumFlags));
  const auto has = [flags](uint32_t any) { return (flags & any) != 0; };
  const auto refuse = [](const char* why) { return Status(StatusCode::kInvalidArgument, why); };
  if (!has(CAIRN_READ | CAIRN_WRITE)) return refuse("give CAIRN_READ, CAIRN_WRITE or both");
  if (has(CAIRN_EXCLUSIVE) && !has(CAIRN_CREATE)) return refuse("CAIRN_EXCLUSIVE needs CAIRN_CREATE");
  if (has(kQuorumFlags) && has(CAIRN_WRITE)) return refuse("quorum reads need a handle without CAIRN_WRITE");
  if (has(kOfWriters) && !has(CAIRN_WRITE))
    return refuse("CAIRN_TRUNCATE, CAIRN_APPEND and CAIRN_SYNC need CAIRN_WRITE");
  return Status::Ok();
}

Status CheckRange(uint64_t offset, uint64_t length) {
  if (offset <= INT64_MAX && length <= INT64_MAX - offset) return Status::Ok();
  return {StatusCode::kInvalidArgument, "the offset or size is negative, or the range ends beyond 2^63"};
}

Status UnwantedLink() { return {StatusCode::kLoop, "is a symbolic link, and CAIRN_NOFOLLOW was given"}; }

}  // namespace

File::File(Connection& connection, std::string path, uint32_t flags)
    : Object(kKind, &connection),
      connection_(connection),
      client_(connection.client()),
      caller_(connection.caller()),
      path_(std::move(path)),
      flags_(flags) {}

// Without Finish, nothing was written or an earlier error is being reported.
File::~File() {
  if (handle_ != client::Handle::kNone) (void)client_.Close(handle_);
}

Result<std::unique_ptr<File>> File::Open(Connection& connection, const std::string& path, uint32_t flags,
                                         uint32_t mode) {
  CAIRN_RETURN_IF_ERROR(CheckOpenFlags(flags));
  CAIRN_RETURN_IF_ERROR(CheckMode(mode));
  auto file = std::make_unique<File>(connection, path, flags);
  CAIRN_RETURN_IF_ERROR(file->Has(CAIRN_CREATE) ? file->Create(mode) : file->OpenExisting());
  if (file->Has(CAIRN_TRUNCATE)) CAIRN_RETURN_IF_ERROR(file->PrepareChange());
  return file;
}

client::OpenFlags File::ClientFlags() const {
  return {.read = Has(CAIRN_READ),
          .write = Has(CAIRN_WRITE),
          .append = Has(CAIRN_APPEND),
          .truncate = Has(CAIRN_TRUNCATE),
          .sync = Has(CAIRN_SYNC)};
}

Status File::OpenExisting() {
  CAIRN_ASSIGN_OR_RETURN(opened_, connection_.Resolve(path_, !Has(CAIRN_NOFOLLOW)));
  if (opened_.type == client::FileType::kSymlink) return UnwantedLink();
  CAIRN_ASSIGN_OR_RETURN(handle_, client_.Open(caller_, opened_.inode, ClientFlags()));
  return Status::Ok();
}

// Without a lookup first, so a new file costs one round trip.
Status File::Create(uint32_t mode) {
  std::string path = path_;
  for (int links = 0; links <= kMaxLinks; ++links) {
    if (path.ends_with('/') || path.ends_with("/.") || path.ends_with("/..")) {
      return {StatusCode::kIsDirectory, "names a directory"};
    }
    CAIRN_ASSIGN_OR_RETURN(const auto at, connection_.Parent(path));
    const auto created =
        client_.Create(caller_, at.parent, at.name, {mode, Has(CAIRN_EXCLUSIVE)}, ClientFlags());
    if (created.ok()) {
      opened_ = created->entry.attr;
      handle_ = created->handle;
    }
    if (created.code() != StatusCode::kAlreadyExists || Has(CAIRN_EXCLUSIVE)) return created.status();
    const auto found = client_.Lookup(caller_, at.parent, at.name);
    if (found.code() != StatusCode::kNotFound) CAIRN_RETURN_IF_ERROR(found.status());
    if (!found.ok() || found->attr.type != client::FileType::kSymlink) {
      return {StatusCode::kStaleHandle, "other clients keep replacing it"};
    }
    if (Has(CAIRN_NOFOLLOW)) return UnwantedLink();
    CAIRN_ASSIGN_OR_RETURN(const std::string target, client_.ReadLink(caller_, found->attr.inode));
    path.resize(target.starts_with('/') ? 0 : path.rfind('/') + 1);
    path += target;
  }
  return {StatusCode::kLoop, "too many symbolic links"};
}

Status File::PrepareChange() {
  if (!Has(CAIRN_WRITE)) return {StatusCode::kBadHandle, "was opened without CAIRN_WRITE"};
  if (privileges_dropped_) return Status::Ok();
  const bool capable = client_.GetXattr(caller_, opened_.inode, client::kCapability).ok();
  const bool set_id = (opened_.mode & (S_ISUID | S_ISGID)) != 0;
  const bool keeps_set_id =
      (caller_.capabilities.value_or(DefaultCapabilities(caller_.uid)) & kCapFsetid) != 0;
  bool drop = capable || set_id;
  if (keeps_set_id) drop = capable && !client_.RemoveXattr(caller_, opened_.inode, client::kCapability).ok();
  if (drop) CAIRN_RETURN_IF_ERROR(client_.SetAttr(caller_, opened_.inode, {.kill_priv = true}).status());
  privileges_dropped_ = true;
  return Status::Ok();
}

Result<size_t> File::Read(uint64_t offset, std::span<std::byte> buffer) {
  if (!Has(CAIRN_READ)) return Status(StatusCode::kBadHandle, "was opened without CAIRN_READ");
  CAIRN_RETURN_IF_ERROR(CheckRange(offset, buffer.size()));
  size_t done = 0;
  while (done < buffer.size()) {
    if (done != 0) CAIRN_RETURN_IF_ERROR(CheckNotCancelled());
    const auto piece = buffer.subspan(done, std::min(buffer.size() - done, kPieceBytes));
    CAIRN_ASSIGN_OR_RETURN(const size_t got, Has(kQuorumFlags) ? ReadByQuorum(offset + done, piece)
                                                               : client_.Read(handle_, offset + done, piece));
    done += got;
    if (got < piece.size()) break;
  }
  return done;
}

Result<size_t> File::ReadByQuorum(uint64_t offset, std::span<std::byte> buffer) {
  const auto quorum = Has(CAIRN_QUORUM_ALL) ? client::ReadQuorum::kAll : client::ReadQuorum::kQuorum;
  std::vector<client::ReplicaDifference> found;
  Result<size_t> got = client_.replicas()->Read(handle_, offset, buffer, quorum, &found);
  const MutexLock lock(mu_);
  for (const client::ReplicaDifference& difference : found) {
    if (differences_.size() == kMaxDifferences) break;
    differences_.emplace(std::pair(difference.chunk, difference.server), EscapeLine(difference.message));
  }
  return got;
}

File::Differences File::TakeDifferences() {
  const MutexLock lock(mu_);
  return std::exchange(differences_, {});
}

Status File::Write(uint64_t offset, std::span<const std::byte> data) {
  if (Has(CAIRN_APPEND)) offset = 0;
  CAIRN_RETURN_IF_ERROR(CheckRange(offset, data.size()));
  CAIRN_RETURN_IF_ERROR(PrepareChange());
  while (!data.empty()) {
    const auto piece = data.first(std::min(data.size(), kPieceBytes));
    CAIRN_RETURN_IF_ERROR(client_.Write(handle_, offset, piece).status());
    offset += piece.size();
    data = data.subspan(piece.size());
    if (!data.empty()) CAIRN_RETURN_IF_ERROR(CheckNotCancelled());
  }
  return Status::Ok();
}

Status File::Truncate(uint64_t size) {
  CAIRN_RETURN_IF_ERROR(CheckRange(0, size));
  CAIRN_RETURN_IF_ERROR(PrepareChange());
  return client_.SetAttr(caller_, opened_.inode, {.size = size, .by_handle = handle_}).status();
}

Result<int64_t> File::CopyFrom(File& source) {
  if (source.opened_.inode == opened_.inode) return Status(StatusCode::kInvalidArgument, "is the same file");
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes attr, source.Stat());
  CAIRN_RETURN_IF_ERROR(Truncate(0));
  uint64_t done = 0;
  while (done < attr.size) {
    if (done != 0) CAIRN_RETURN_IF_ERROR(CheckNotCancelled());
    CAIRN_ASSIGN_OR_RETURN(const uint64_t copied,
                           client_.CopyRange(source.handle_, done, handle_, done, attr.size - done));
    if (copied == 0) break;
    done += copied;
  }
  return static_cast<int64_t>(done);
}

Status File::Flush() { return client_.Flush(handle_); }

Status File::Sync() { return client_.Fsync(handle_, /*data_only=*/false); }

Result<client::Attributes> File::Stat() {
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, client_.GetAttr(caller_, opened_.inode));
  return entry.attr;
}

Status File::Finish() { return AtPath(client_.Close(std::exchange(handle_, client::Handle::kNone)), path_); }

}  // namespace cairn::library
