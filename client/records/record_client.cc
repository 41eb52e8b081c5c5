#include "client/records/record_client.h"

#include <random>
#include <string>
#include <utility>

#include "client/records/record_appender.h"
#include "client/records/record_follower.h"
#include "common/queue_attributes.h"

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

template <typename T>
Result<T> NamingFile(const std::string& path, Result<T> result) {
  if (result.ok()) return result;
  return result.status().WithContextOnce(path);
}

// A consumer or a trimmer may move between the look at the file and the change.
auto RetryIfOvertaken(const auto& attempt) {
  for (int left = 20;; --left) {
    auto result = attempt();
    if (result.code() != StatusCode::kConflict || left == 0) return result;
  }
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
  if (const auto queue = OpenQueue(caller, name, {}); queue.ok())
    CAIRN_RETURN_IF_ERROR((*queue)->CheckConsumersAreWithin());
  return std::unique_ptr<RecordWriter>(std::move(writer));
}

Result<std::unique_ptr<RecordReader>> RecordClient::OpenReader(const Caller& caller, std::string_view path,
                                                               uint64_t offset) {
  const std::string name(path);
  CAIRN_ASSIGN_OR_RETURN(const Handle handle, OpenRecordFile(*parts_.client, caller, name, {}));
  auto reader =
      std::make_unique<RecordFollower>(std::make_unique<LeasedStorage>(parts_, handle), name, offset);
  const Status started = reader->Start();
  if (started.code() == StatusCode::kInvalidArgument) {
    CAIRN_ASSIGN_OR_RETURN(const auto queue, OpenQueue(caller, name, {}));
    return queue->ExplainHole(reader->offset(), started);
  }
  CAIRN_RETURN_IF_ERROR(started);
  return std::unique_ptr<RecordReader>(std::move(reader));
}

Result<std::unique_ptr<QueueFile>> RecordClient::OpenQueue(const Caller& caller, const std::string& path,
                                                           OpenFlags flags) {
  CAIRN_ASSIGN_OR_RETURN(const Handle handle, OpenRecordFile(*parts_.client, caller, path, flags));
  return std::make_unique<QueueFile>(*parts_.client, caller, path,
                                     std::make_unique<LeasedStorage>(parts_, handle));
}

Result<QueueState> RecordClient::Describe(const Caller& caller, const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(const auto queue, OpenQueue(caller, path, {}));
  return NamingFile(path, queue->Describe());
}

Result<Trimmed> RecordClient::Trim(const Caller& caller, const std::string& path,
                                   const TrimOptions& options) {
  if (!options.before && !options.older_than_seconds && !options.keep_bytes && !options.consumed)
    return Status(StatusCode::kInvalidArgument,
                  "say what to trim: by offset, age or size, or what was consumed");
  CAIRN_ASSIGN_OR_RETURN(const auto queue, OpenQueue(caller, path, {.write = true}));
  return NamingFile(path,
                    RetryIfOvertaken([&] { return queue->Trim(options, WallTime(*parts_.clock).seconds); }));
}

Result<uint64_t> RecordClient::Seal(const Caller& caller, const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(const Handle handle, OpenRecordFile(*parts_.client, caller, path, {.write = true}));
  LeasedStorage storage(parts_, handle);
  return NamingFile(path, SealRecordFile(storage));
}

Result<Consumer> RecordClient::OpenConsumer(const Caller& caller, const std::string& path,
                                            const std::string& name, uint64_t first) {
  CAIRN_RETURN_IF_ERROR(CheckConsumerName(name));
  return NamingFile(path, RetryIfOvertaken([&]() -> Result<Consumer> {
                      CAIRN_ASSIGN_OR_RETURN(const auto queue, OpenQueue(caller, path, {}));
                      CAIRN_ASSIGN_OR_RETURN(const std::optional<uint64_t> stored, queue->OffsetOf(name));
                      if (!stored && first == kExistingConsumer)
                        return Status(StatusCode::kNotFound,
                                      "there is no consumer " + name + "; see `cairn record consumer set`");
                      CAIRN_ASSIGN_OR_RETURN(const uint64_t offset,
                                             stored ? Result<uint64_t>(*stored)
                                                    : queue->MoveConsumer(name, kNewConsumer, first));
                      auto reader = OpenReader(caller, path, offset);
                      if (reader.ok()) return Consumer{queue->inode(), *std::move(reader)};
                      if (reader.code() != StatusCode::kTrimmed) return reader.status();
                      CAIRN_ASSIGN_OR_RETURN(const std::optional<uint64_t> now, queue->OffsetOf(name));
                      if (now != offset)
                        return Status(StatusCode::kConflict, "another process keeps moving consumer " + name);
                      return Status(StatusCode::kTrimmed, reader.status().message() + "; move consumer " +
                                                              name + " with `cairn record consumer set`");
                    }));
}

Result<uint64_t> RecordClient::SetConsumer(const Caller& caller, const std::string& path,
                                           const std::string& name, uint64_t offset) {
  CAIRN_RETURN_IF_ERROR(CheckConsumerName(name));
  CAIRN_ASSIGN_OR_RETURN(const auto queue, OpenQueue(caller, path, {}));
  return NamingFile(path,
                    RetryIfOvertaken([&] { return queue->MoveConsumer(name, kAnyConsumerOffset, offset); }));
}

Status RecordClient::RemoveConsumer(const Caller& caller, const std::string& path, const std::string& name) {
  CAIRN_RETURN_IF_ERROR(CheckConsumerName(name));
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, ResolvePath(*parts_.client, caller, path, /*follow_last=*/true));
  const Status removed = parts_.client->RemoveXattr(caller, entry.attr.inode, ConsumerXattr(name));
  if (removed.code() != StatusCode::kNoAttribute) return removed.WithContext(path);
  return {StatusCode::kNotFound, path + ": there is no consumer " + name + "; see `cairn record status`"};
}

}  // namespace cairn::client
