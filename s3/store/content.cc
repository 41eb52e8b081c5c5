#include "s3/store/content.h"

#include <optional>
#include <vector>

#include "client/lent_read.h"
#include "client/objects/objects.h"
#include "client/read/slow_reader.h"
#include "common/content_history.h"
#include "common/object_names.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::s3 {
namespace {

constexpr uint64_t kCopyStepBytes = 64 << 20;
constexpr uint64_t kMinClonedBytes = 1 << 20;

Status ChangedWhileRead() {
  return {StatusCode::kStaleHandle, "the file was changed while it was read; try again"};
}

Status TakeEach(const std::vector<iovec>& parts, const std::function<Status(std::string_view)>& take) {
  for (const iovec& part : parts)
    CAIRN_RETURN_IF_ERROR(take({static_cast<const char*>(part.iov_base), part.iov_len}));
  return Status::Ok();
}

}  // namespace

Result<std::unique_ptr<ObjectReader>> ObjectReader::Open(const Volume& volume, const Entry& entry,
                                                         InodeId directory) {
  std::unique_ptr<ObjectReader> reader(new ObjectReader(volume, entry, directory));
  if (SizeOf(entry) == 0) return reader;
  CAIRN_ASSIGN_OR_RETURN(reader->handle_,
                         volume.client().Open(volume.caller(), InodeId(entry.attr().inode()), {}));
  CAIRN_RETURN_IF_ERROR(reader->CheckUnchanged({0, SizeOf(entry)}));
  return reader;
}

ObjectReader::~ObjectReader() {
  if (handle_ != client::Handle::kNone) (void)volume_.client().Close(handle_);  // nothing was written
}

Status ObjectReader::CheckUnchanged(ByteRange range) const {
  if (handle_ == client::Handle::kNone) return Status::Ok();
  // The cached generation is exact, because this session never writes to a file that has a name.
  CAIRN_ASSIGN_OR_RETURN(const client::Entry now,
                         volume_.client().GetAttr(volume_.caller(), InodeId(entry_.attr().inode())));
  const uint64_t lost_names = entry_.attr().nlink() - std::min(entry_.attr().nlink(), now.attr.nlink);
  if (now.attr.generation == entry_.attr().generation() + lost_names) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const Entry fresh, volume_.Refresh(entry_));
  const bool same =
      (!entry_.content_tag().empty() && fresh.content_tag() == entry_.content_tag()) ||
      KeptBytes({entry_.attr().generation(), entry_.history()}, {fresh.attr().generation(), fresh.history()},
                range.offset, range.offset + range.length);
  return same ? Status::Ok() : ChangedWhileRead();
}

Status ObjectReader::Stream(ByteRange range, TransferBuffer& buffer,
                            const std::function<Status(std::string_view)>& take) const {
  for (uint64_t done = 0; done < range.length;) {
    const std::span<char> piece = buffer.Next(range.length - done);
    const client::SlowReaderScope pace(buffer.slow());
    std::optional<client::LentRead> lent;
    if (buffer.MayBorrow()) lent.emplace(std::as_writable_bytes(piece));
    CAIRN_ASSIGN_OR_RETURN(const size_t length, volume_.client().Read(handle_, range.offset + done,
                                                                      std::as_writable_bytes(piece)));
    if (length != piece.size()) return ChangedWhileRead();
    done += length;
    if (done == range.length) CAIRN_RETURN_IF_ERROR(CheckUnchanged(range));
    CAIRN_RETURN_IF_ERROR(buffer.Timed(
        [&] { return lent ? TakeEach(lent->Parts(length), take) : take({piece.data(), length}); }));
  }
  return Status::Ok();
}

client::Staging StagingLike(const Volume& volume, const Entry& source) {
  const uint64_t chunk_bytes = source.attr().chunk_bytes();
  return {.max_chunk_bytes = volume.has_settings() && chunk_bytes >= kMinPartChunkBytes ? chunk_bytes : 0};
}

Result<std::unique_ptr<StagedObject>> StagedObject::Create(const Volume& volume, InodeId directory,
                                                           uint64_t expected_bytes, client::Staging staging) {
  const Result<client::Created> file = volume.client().objects()->Stage(volume.caller(), directory, staging);
  // The directory was pruned into the trash, or the session was lost, and any file with it.
  if (file.code() == StatusCode::kNotFound || file.code() == StatusCode::kMayHaveCommitted)
    return Status(StatusCode::kStaleHandle, file.status().message());
  CAIRN_RETURN_IF_ERROR(file.status());
  std::unique_ptr<StagedObject> staged(new StagedObject(volume, directory, *file));
  if (expected_bytes > kTransferBytes && !staging.uncharged)
    CAIRN_RETURN_IF_ERROR(volume.client().CheckQuota(file->handle, 0, expected_bytes));
  return staged;
}

StagedObject::~StagedObject() {
  if (may_be_published_) {
    (void)volume_.client().Close(file_.handle);  // it is synced
  } else {
    volume_.client().objects()->Discard(file_.handle);
  }
}

Status StagedObject::Append(std::string_view bytes) {
  if (bytes.empty()) return Status::Ok();
  return volume_.client()
      .Write(file_.handle, std::exchange(size_, size_ + bytes.size()), std::as_bytes(std::span(bytes)))
      .status();
}

Status StagedObject::Append(const ObjectReader& source, ByteRange range, const Heartbeat& heartbeat) {
  const uint64_t total = range.offset + range.length;
  for (uint64_t done = range.offset; done < total;) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t copied,
                           volume_.client().CopyRange(source.handle_, done, file_.handle, size_,
                                                      std::min(total - done, kCopyStepBytes)));
    if (copied == 0) return ChangedWhileRead();
    done += copied;
    size_ += copied;
    CAIRN_RETURN_IF_ERROR(heartbeat());
  }
  return source.CheckUnchanged(range);
}

Status StagedObject::CommitShares(Steps steps, uint64_t end) {
  CAIRN_RETURN_IF_ERROR(volume_.Commit(std::move(steps)));
  size_ = end;
  return Status::Ok();
}

bool StagedObject::MayShareChunksOf(const ObjectReader& source) const {
  return SizeOf(source.entry()) >= kMinClonedBytes &&
         source.entry().attr().chunk_bytes() == attr().chunk_bytes && HasPolicyOf(source.directory_);
}

bool StagedObject::HasPolicyOf(InodeId directory) const {
  const auto from = volume_.client().GetPolicy(volume_.caller(), directory);
  const auto to = volume_.client().GetPolicy(volume_.caller(), directory_);
  return from.ok() && to.ok() && from->effective == to->effective;
}

Status StagedObject::CloneOrCopy(const ObjectReader& source, const Heartbeat& heartbeat) {
  const ByteRange range{0, SizeOf(source.entry())};
  if (!MayShareChunksOf(source)) return Append(source, range, heartbeat);
  proto::SnapshotRequest request;
  request.mutable_clone()->set_source(source.entry().attr().inode());
  request.mutable_clone()->set_target(file_.entry.attr.inode.value());
  proto::SnapshotReply reply;
  const Status cloned = volume_.client().SnapshotCall(volume_.caller(), request, &reply);
  if (cloned.code() == StatusCode::kTooManyLinks) return Append(source, range, heartbeat);
  CAIRN_RETURN_IF_ERROR(cloned);
  size_ = range.length;
  CAIRN_ASSIGN_OR_RETURN(const client::Entry clone, volume_.client().GetAttr(volume_.caller(), attr().inode));
  if (clone.attr.size > size_)  // a mount has appended to the source
    CAIRN_RETURN_IF_ERROR(
        volume_.client()
            .SetAttr(volume_.caller(), attr().inode, {.size = size_, .by_handle = file_.handle})
            .status());
  CAIRN_RETURN_IF_ERROR(
      volume_.client().Fsync(source.handle_, /*data_only=*/true));  // a mount may only have closed it
  return source.CheckUnchanged(range);
}

Status StagedObject::Finish(const proto::ContentTag& tag) {
  tag_ = tag;
  if (size_ == part_offset_) PlaceAt(0);
  return size_ == 0 ? Status::Ok() : volume_.client().objects()->Sync(file_.handle);
}

Steps::Step& StagedObject::AddPut(const std::string& path, const Fields& attributes, Steps* steps) const {
  Steps::Step& put = steps->Add(Steps::Step::PUT, path, attributes);
  put.set_inode(file_.entry.attr.inode.value());
  put.set_offset(size_);
  proto::ContentTag stored = tag_;
  stored.set_part_offset(part_offset_);
  if (part_offset_ != 0) stored.mutable_part_md5()->swap(*stored.mutable_md5());
  put.set_content_tag(stored.SerializeAsString());
  if (std::ranges::any_of(attributes, [](const auto& field) { return DescribesContent(field.first); })) {
    proto::ObjectAttribute* uploaded = put.add_attributes();
    uploaded->set_name(kUploadedAttribute);
    uploaded->set_value("");  // the master fills it in
  }
  return put;
}

Status StagedObject::Commit(Steps steps) {
  Status committed = volume_.Commit(std::move(steps));
  may_be_published_ |= committed.ok() || committed.code() == StatusCode::kMayHaveCommitted;
  return committed;
}

}  // namespace cairn::s3
