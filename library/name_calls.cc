// The functions of cairn.h about names and attributes.
#include <cairn/cairn.h>
#include <unistd.h>

#include <cstdio>  // RENAME_NOREPLACE
#include <map>
#include <optional>
#include <string>

#include "library/attributes.h"
#include "library/block.h"
#include "library/connection.h"

namespace cairn::library {
namespace {

using Listing = std::map<std::string, cairn_attributes>;

Result<Listing> ListDirectory(Connection& c, InodeId directory) {
  CAIRN_RETURN_IF_ERROR(c.client().Access(c.caller(), directory, R_OK));
  const Status searchable = c.client().Access(c.caller(), directory, X_OK);
  if (searchable.code() != StatusCode::kAccessDenied) CAIRN_RETURN_IF_ERROR(searchable);
  Listing listing;
  for (uint64_t cursor = 0;;) {
    CAIRN_ASSIGN_OR_RETURN(const auto page,
                           c.client().ReadDirectory(c.caller(), directory, cursor, 1024, searchable.ok()));
    if (page.empty()) return listing;
    cursor = page.back().cursor;
    for (const client::DirectoryEntry& item : page) {
      if (!searchable.ok()) {
        listing[item.name] = {.inode = item.inode.value(), .mode = TypeBits(item.type)};
        continue;
      }
      // By name: a file that was replaced meanwhile must not drop out of the listing.
      const auto entry = RetryIfStale([&]() -> Result<client::Entry> {
        if (item.entry) return *item.entry;
        return c.client().Lookup(c.caller(), directory, item.name);
      });
      if (entry.code() == StatusCode::kNotFound) continue;
      CAIRN_RETURN_IF_ERROR(entry.status());
      listing[item.name] = Export(entry->attr);
    }
  }
}

// For a path with a trailing slash, which ResolveParent ignores.
Status RequireDirectory(Connection& c, const client::ParentAndName& at) {
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, c.client().Lookup(c.caller(), at.parent, at.name));
  if (entry.attr.type != client::FileType::kDirectory) return {StatusCode::kNotDirectory, "not a directory"};
  return Status::Ok();
}

// "/" and paths that end in "." or ".." have no parent to create them in, but they exist.
Result<client::ParentAndName> NewName(Connection& c, const std::string& path) {
  auto at = c.Parent(path);
  if (at.code() != StatusCode::kBusy && at.code() != StatusCode::kInvalidArgument) return at;
  CAIRN_RETURN_IF_ERROR(c.Resolve(path).status());
  return Status(StatusCode::kAlreadyExists, "already exists");
}

Status ChangeAttributes(Connection& c, const std::string& path, const client::SetAttributes& change) {
  CAIRN_ASSIGN_OR_RETURN(const auto attr, c.Resolve(path));
  return c.client().SetAttr(c.caller(), attr.inode, change).status();
}

Status ImportTime(const cairn_time* given, std::optional<client::TimeSpec>& time) {
  if (given == nullptr) return Status::Ok();
  if (given->nanoseconds < 0 || given->nanoseconds >= kNanosPerSecond) {
    return {StatusCode::kInvalidArgument, "nanoseconds must be 0 to 999999999"};
  }
  time = client::TimeSpec{given->seconds, static_cast<uint32_t>(given->nanoseconds)};
  return Status::Ok();
}

}  // namespace

extern "C" {

int cairn_stat(cairn_handle cluster, const char* path, uint32_t flags, cairn_attributes* attributes) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckFlags(flags, CAIRN_NOFOLLOW));
    CAIRN_RETURN_IF_ERROR(CheckPointer(attributes, "attributes"));
    CAIRN_ASSIGN_OR_RETURN(const auto attr, c.Resolve(name, (flags & CAIRN_NOFOLLOW) == 0));
    *attributes = Export(attr);
    return Status::Ok();
  });
}

int64_t cairn_list(cairn_handle cluster, const char* path, cairn_entry** entries) {
  const void* const out = ClearResult(entries);
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Result<int64_t> {
    CAIRN_RETURN_IF_ERROR(CheckPointer(out, "entries"));
    CAIRN_ASSIGN_OR_RETURN(const auto attr, c.Resolve(name));
    if (attr.type != client::FileType::kDirectory)
      return Status(StatusCode::kNotDirectory, "not a directory");
    CAIRN_ASSIGN_OR_RETURN(const Listing listing, ListDirectory(c, attr.inode));
    size_t bytes = 0;
    for (const auto& item : listing) bytes += sizeof(cairn_entry) + item.first.size() + 1;
    Block block(bytes);
    cairn_entry* next = *entries = block.Array<cairn_entry>(listing.size());
    for (const auto& item : listing) *next++ = {block.Text(item.first), item.second};
    block.Release();
    return std::ssize(listing);
  });
}

int cairn_mkdir(cairn_handle cluster, const char* path, uint32_t mode) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckMode(mode));
    CAIRN_ASSIGN_OR_RETURN(const auto at, NewName(c, name));
    return c.client().Mkdir(c.caller(), at.parent, at.name, mode).status();
  });
}

int cairn_rmdir(cairn_handle cluster, const char* path) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const auto at, c.Parent(name));
    return c.client().Rmdir(c.caller(), at.parent, at.name);
  });
}

int cairn_unlink(cairn_handle cluster, const char* path) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const auto at, c.Parent(name));
    if (name.ends_with('/')) CAIRN_RETURN_IF_ERROR(RequireDirectory(c, at));
    return c.client().Unlink(c.caller(), at.parent, at.name);
  });
}

int cairn_rename(cairn_handle cluster, const char* from, const char* to, uint32_t flags) {
  return CallOnPath(cluster, from, [&](Connection& c, const std::string& name) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckFlags(flags, CAIRN_EXCLUSIVE));
    CAIRN_ASSIGN_OR_RETURN(const std::string new_name, PathArgument(to, "to"));
    CAIRN_ASSIGN_OR_RETURN(const auto source, c.Parent(name));
    CAIRN_ASSIGN_OR_RETURN(const auto target, c.Parent(new_name));
    if (name.ends_with('/') || new_name.ends_with('/')) CAIRN_RETURN_IF_ERROR(RequireDirectory(c, source));
    const uint32_t how = (flags & CAIRN_EXCLUSIVE) != 0 ? RENAME_NOREPLACE : 0;
    return c.client()
        .Rename(c.caller(), source.parent, source.name, target.parent, target.name, how)
        .WithContext("rename to " + new_name);
  });
}

int cairn_symlink(cairn_handle cluster, const char* target, const char* path) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const std::string text, TextArgument(target, "target"));
    CAIRN_ASSIGN_OR_RETURN(const auto at, NewName(c, name));
    if (name.ends_with('/'))
      CAIRN_RETURN_IF_ERROR(c.client().Lookup(c.caller(), at.parent, at.name).status());
    return c.client().Symlink(c.caller(), at.parent, at.name, text).status();
  });
}

int cairn_readlink(cairn_handle cluster, const char* path, char** target) {
  const void* const out = ClearResult(target);
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckPointer(out, "target"));
    CAIRN_ASSIGN_OR_RETURN(const auto attr, c.Resolve(name, /*follow_last=*/false));
    if (attr.type != client::FileType::kSymlink) return {StatusCode::kInvalidArgument, "not a symbolic link"};
    CAIRN_ASSIGN_OR_RETURN(const std::string text, c.client().ReadLink(c.caller(), attr.inode));
    *target = CopyForProgram(text);
    return Status::Ok();
  });
}

int cairn_chmod(cairn_handle cluster, const char* path, uint32_t mode) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckMode(mode));
    return ChangeAttributes(c, name, {.mode = mode});
  });
}

int cairn_set_times(cairn_handle cluster, const char* path, const cairn_time* atime,
                    const cairn_time* mtime) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Status {
    client::SetAttributes change{.atime_now = atime == nullptr, .mtime_now = mtime == nullptr};
    CAIRN_RETURN_IF_ERROR(ImportTime(atime, change.atime));
    CAIRN_RETURN_IF_ERROR(ImportTime(mtime, change.mtime));
    return ChangeAttributes(c, name, change);
  });
}

}  // extern "C"
}  // namespace cairn::library
