#include "client/records/record_client.h"

#include <random>
#include <string>
#include <utility>

#include "client/records/record_appender.h"
#include "client/records/record_follower.h"

namespace cairn::client {
namespace {

Result<Handle> OpenRecordFile(Client& client, const Caller& caller, const std::string& path,
                              OpenFlags flags) {
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, ResolvePath(client, caller, path, /*follow_last=*/true));
  Result<Handle> handle = client.Open(caller, entry.attr.inode, flags);
  if (!handle.ok()) return handle.status().WithContext(path);
  return handle;
}

Result<Handle> CreateRecordFile(Client& client, const Caller& caller, const std::string& path,
                                uint32_t mode) {
  CAIRN_ASSIGN_OR_RETURN(const ParentAndName place, ResolveParent(client, caller, path));
  const Result<Created> created =
      client.Create(caller, place.parent, place.name, {.mode = mode}, {.write = true});
  // The name is a symbolic link, which may lead nowhere.
  if (created.code() == StatusCode::kAlreadyExists)
    return OpenRecordFile(client, caller, path, {.write = true});
  if (!created.ok()) return created.status().WithContext(path);
  return created->handle;
}

uint64_t NewProducerId() {
  std::random_device source;
  return std::uniform_int_distribution<uint64_t>()(source);
}

}  // namespace

Result<std::unique_ptr<RecordWriter>> RecordClient::OpenWriter(const Caller& caller, std::string_view path,
                                                               const RecordWriterOptions& options) {
  const std::string name(path);
  Result<Handle> handle = OpenRecordFile(*parts_.client, caller, name, {.write = true});
  if (handle.code() == StatusCode::kNotFound && options.create && !path.ends_with('/'))
    handle = CreateRecordFile(*parts_.client, caller, name, options.mode);
  CAIRN_RETURN_IF_ERROR(handle.status());
  auto writer = std::make_unique<RecordAppender>(std::make_unique<LeasedStorage>(parts_, *handle), name,
                                                 NewProducerId(), options, parts_.rules);
  CAIRN_RETURN_IF_ERROR(writer->Start());
  return std::unique_ptr<RecordWriter>(std::move(writer));
}

Result<std::unique_ptr<RecordReader>> RecordClient::OpenReader(const Caller& caller, std::string_view path,
                                                               uint64_t offset) {
  const std::string name(path);
  CAIRN_ASSIGN_OR_RETURN(const Handle handle, OpenRecordFile(*parts_.client, caller, name, {}));
  auto reader =
      std::make_unique<RecordFollower>(std::make_unique<LeasedStorage>(parts_, handle), name, offset);
  CAIRN_RETURN_IF_ERROR(reader->Start());
  return std::unique_ptr<RecordReader>(std::move(reader));
}

}  // namespace cairn::client
