// The functions of cairn.h about the content of files.
#include <cairn/cairn.h>

#include <memory>
#include <span>
#include <string>
#include <utility>

#include "client/replicas/replicas.h"
#include "library/attributes.h"
#include "library/block.h"
#include "library/file.h"

namespace cairn::library {
namespace {

template <typename Body>
auto CallOnFile(cairn_handle handle, const Body& body) {
  return CallOn<File>(handle, [&](File& file) { return AtPath(body(file), file.path()); });
}

// A sync of the whole file, unlike synchronous writes, also covers an empty one.
Status FinishWriting(File& file, uint32_t flags) {
  if ((flags & CAIRN_SYNC) != 0) CAIRN_RETURN_IF_ERROR(file.Sync());
  return file.Finish();
}

cairn_chunk* ExportChunks(std::span<const client::ChunkLocation> located) {
  size_t replica_count = 0, text_bytes = 0;
  for (const client::ChunkLocation& chunk : located) {
    replica_count += chunk.replicas.size();
    for (const client::ReplicaLocation& at : chunk.replicas) {
      text_bytes += ToString(at.server).size() + at.address.size() + at.host.size() + at.rack.size() +
                    at.zone.size() + 5;
    }
  }
  Block block(located.size() * sizeof(cairn_chunk) + replica_count * sizeof(cairn_replica) + text_bytes);
  auto* const chunks = block.Array<cairn_chunk>(located.size());
  auto* replica = block.Array<cairn_replica>(replica_count);
  cairn_chunk* next = chunks;
  for (const client::ChunkLocation& chunk : located) {
    *next++ = {chunk.offset, chunk.length, chunk.chunk.value(), chunk.replicas.size(), replica};
    for (const client::ReplicaLocation& at : chunk.replicas) {
      *replica++ = {.server = block.Text(ToString(at.server)),
                    .address = block.Text(at.address),
                    .host = block.Text(at.host),
                    .rack = block.Text(at.rack),
                    .zone = block.Text(at.zone),
                    .up = at.alive};
    }
  }
  block.Release();
  return chunks;
}

}  // namespace

extern "C" {

cairn_handle cairn_open(cairn_handle cluster, const char* path, uint32_t flags, uint32_t mode) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Result<int64_t> {
    CAIRN_ASSIGN_OR_RETURN(auto file, File::Open(c, name, flags, mode));
    return HandleTable::Get().Add(std::move(file));
  });
}

int64_t cairn_pread(cairn_handle file, void* buffer, size_t size, uint64_t offset) {
  return CallOnFile(file, [&](File& open) -> Result<int64_t> {
    CAIRN_RETURN_IF_ERROR(CheckBuffer(buffer, size, "buffer"));
    CAIRN_ASSIGN_OR_RETURN(const size_t got, open.Read(offset, {static_cast<std::byte*>(buffer), size}));
    return static_cast<int64_t>(got);
  });
}

int64_t cairn_pwrite(cairn_handle file, const void* data, size_t size, uint64_t offset) {
  return CallOnFile(file, [&](File& open) -> Result<int64_t> {
    CAIRN_RETURN_IF_ERROR(CheckBuffer(data, size, "data"));
    CAIRN_RETURN_IF_ERROR(open.Write(offset, {static_cast<const std::byte*>(data), size}));
    return static_cast<int64_t>(size);
  });
}

int cairn_fstat(cairn_handle file, cairn_attributes* attributes) {
  return CallOnFile(file, [&](File& open) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckPointer(attributes, "attributes"));
    CAIRN_ASSIGN_OR_RETURN(const auto attr, open.Stat());
    *attributes = Export(attr);
    return Status::Ok();
  });
}

int cairn_truncate(cairn_handle file, uint64_t size) {
  return CallOnFile(file, [&](File& open) { return open.Truncate(size); });
}

int cairn_flush(cairn_handle file) {
  return CallOnFile(file, [](File& open) { return open.Flush(); });
}

int cairn_fsync(cairn_handle file) {
  return CallOnFile(file, [](File& open) { return open.Sync(); });
}

int64_t cairn_differences(cairn_handle file, char** report) {
  ClearResult(report);
  return CallOnFile(file, [&](File& open) -> Result<int64_t> {
    const auto lines = open.TakeDifferences();
    std::string text;
    for (const auto& [replica, line] : lines) text += line + "\n";
    if (report != nullptr) *report = CopyForProgram(text);
    return std::ssize(lines);
  });
}

int64_t cairn_read_file(cairn_handle cluster, const char* path, uint32_t flags, void** data) {
  const void* const out = ClearResult(data);
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Result<int64_t> {
    CAIRN_RETURN_IF_ERROR(CheckFlags(flags, CAIRN_QUORUM | CAIRN_QUORUM_ALL | CAIRN_NOFOLLOW));
    CAIRN_RETURN_IF_ERROR(CheckPointer(out, "data"));
    CAIRN_ASSIGN_OR_RETURN(const auto file, File::Open(c, name, flags | CAIRN_READ, 0));
    Block block(file->opened().size + 1);  // the spare byte shows whether the file has grown
    for (size_t size = 0;; block.Resize(size + size / 2 + 4096)) {
      const auto room = std::as_writable_bytes(std::span(block.data(), block.size())).subspan(size);
      CAIRN_ASSIGN_OR_RETURN(const size_t got, file->Read(size, room));
      size += got;
      if (got == room.size()) continue;
      block.data()[size] = '\0';
      *data = block.Release();
      return static_cast<int64_t>(size);
    }
  });
}

int cairn_write_file(cairn_handle cluster, const char* path, const void* data, size_t size, uint32_t flags,
                     uint32_t mode) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckFlags(flags, CAIRN_EXCLUSIVE | CAIRN_APPEND | CAIRN_SYNC | CAIRN_NOFOLLOW));
    CAIRN_RETURN_IF_ERROR(CheckBuffer(data, size, "data"));
    const uint32_t implied = CAIRN_WRITE | CAIRN_CREATE | ((flags & CAIRN_APPEND) != 0 ? 0 : CAIRN_TRUNCATE);
    CAIRN_ASSIGN_OR_RETURN(const auto file, File::Open(c, name, (flags & ~CAIRN_SYNC) | implied, mode));
    CAIRN_RETURN_IF_ERROR(file->Write(0, {static_cast<const std::byte*>(data), size}));
    return FinishWriting(*file, flags);
  });
}

int64_t cairn_copy(cairn_handle cluster, const char* from, const char* to, uint32_t flags) {
  return CallOnPath(cluster, from, [&](Connection& c, const std::string& name) -> Result<int64_t> {
    CAIRN_RETURN_IF_ERROR(CheckFlags(flags, CAIRN_EXCLUSIVE | CAIRN_SYNC));
    CAIRN_ASSIGN_OR_RETURN(const std::string new_name, PathArgument(to, "to"));
    CAIRN_ASSIGN_OR_RETURN(const auto source, File::Open(c, name, CAIRN_READ, 0));
    const uint32_t how = CAIRN_WRITE | CAIRN_CREATE | (flags & CAIRN_EXCLUSIVE);
    const uint32_t mode = source->opened().mode & 0777;
    const std::string action = "copy to " + new_name;
    CAIRN_ASSIGN_OR_RETURN(const auto target, AtPath(File::Open(c, new_name, how, mode), action));
    CAIRN_ASSIGN_OR_RETURN(const int64_t size, AtPath(target->CopyFrom(*source), action));
    CAIRN_RETURN_IF_ERROR(AtPath(FinishWriting(*target, flags), action));
    return size;
  });
}

int64_t cairn_locate(cairn_handle cluster, const char* path, cairn_chunk** chunks) {
  const void* const out = ClearResult(chunks);
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Result<int64_t> {
    CAIRN_RETURN_IF_ERROR(CheckPointer(out, "chunks"));
    CAIRN_ASSIGN_OR_RETURN(const auto file, File::Open(c, name, CAIRN_READ, 0));
    CAIRN_ASSIGN_OR_RETURN(const auto located, c.client().replicas()->Locate(file->handle()));
    *chunks = ExportChunks(located);
    return std::ssize(located);
  });
}

}  // extern "C"
}  // namespace cairn::library
