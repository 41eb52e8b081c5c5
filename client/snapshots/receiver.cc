#include "client/snapshots/receiver.h"

#include <algorithm>
#include <utility>

#include "client/interrupt.h"
#include "client/snapshots/content_diff.h"
#include "client/snapshots/parallel.h"

namespace cairn::client {
namespace {

constexpr size_t kStageInodes = 256;
constexpr uint64_t kStageImageBytes = 1 << 20;

std::string NewReceiveToken() {
  const Uuid random = Uuid::Random();
  return {reinterpret_cast<const char*>(&random), sizeof(random)};
}

}  // namespace

struct SnapshotReceiver::Pending {
  proto::ReceiveInode inode;
  std::vector<ContentRange> ranges;
};

// The nameless file that takes an inode's content. Each step may be repeated, which resuming relies on.
class SnapshotReceiver::ContentFile {
 public:
  ContentFile(const SnapshotReceiver& receiver, InodeId inode, proto::InodeImage image)
      : client_(*receiver.target_.client),
        options_(receiver.options_),
        inode_(inode),
        image_(std::move(image)) {}
  ~ContentFile() {
    if (handle_ == Handle::kNone) return;
    (void)client_.Close(handle_);  // either synced or given up
    client_.Forget(inode_);
  }
  ContentFile(const ContentFile&) = delete;
  ContentFile& operator=(const ContentFile&) = delete;

  Status Begin(const std::vector<ContentRange>& ranges) {
    CAIRN_RETURN_IF_ERROR(AboutFile(Open(), image_));
    // Shrinking first frees quota for the writes.
    if (size_ > image_.size()) CAIRN_RETURN_IF_ERROR(SetFinalSize());
    for (const ContentRange& range : ranges)
      CAIRN_RETURN_IF_ERROR(range.bytes.empty() ? Punch(range.offset, range.length)
                                                : Write(range.offset, range.bytes));
    return Status::Ok();
  }

  Status Write(uint64_t offset, std::string_view bytes) {
    if (options_.pace) options_.pace(bytes.size());
    if (ThreadInterrupted()) return {StatusCode::kInterrupted, "interrupted"};
    size_ = std::max(size_, offset + bytes.size());
    return AboutFile(client_.Write(handle_, offset, std::as_bytes(std::span(bytes))).status(), image_);
  }

  Status Punch(uint64_t offset, uint64_t length) {
    return AboutFile(client_.Zero(handle_, offset, length, /*keep_size=*/true), image_);
  }

  // Also gives the file its size, since a checkpoint may lie behind its last range.
  Status Sync() {
    if (size_ != image_.size()) CAIRN_RETURN_IF_ERROR(SetFinalSize());
    return AboutFile(client_.Fsync(handle_, /*data_only=*/false), image_);
  }

 private:
  Status Open() {
    CAIRN_ASSIGN_OR_RETURN(handle_, client_.Open(kContentCaller, inode_, {.read = false, .write = true}));
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, client_.GetAttr(kContentCaller, inode_));
    size_ = entry.attr.size;
    return Status::Ok();
  }

  Status SetFinalSize() {
    size_ = image_.size();
    return AboutFile(client_.SetAttr(kContentCaller, inode_, {.size = size_, .by_handle = handle_}).status(),
                     image_);
  }

  Client& client_;
  const ReceiveOptions& options_;
  const InodeId inode_;
  const proto::InodeImage image_;
  Handle handle_ = Handle::kNone;
  uint64_t size_ = 0;
};

SnapshotReceiver::SnapshotReceiver(VolumeSession target, ReceiveOptions options)
    : target_(std::move(target)), options_(std::move(options)), token_(NewReceiveToken()) {}

SnapshotReceiver::~SnapshotReceiver() = default;

Result<proto::ReceiveResult> SnapshotReceiver::Call(proto::ReceiveRequest step) {
  step.set_token(token_);
  proto::SnapshotRequest request;
  *request.mutable_receive() = std::move(step);
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply reply, target_.Complete(std::move(request)));
  return reply.receive();
}

proto::ReceiveRequest SnapshotReceiver::BeginRequest(const proto::StreamHeader& header) const {
  proto::ReceiveRequest step;
  proto::ReceiveBegin* begin = step.mutable_begin();
  begin->set_name(header.name());
  begin->set_guid(header.guid());
  *begin->mutable_created() = header.created();
  begin->set_base_guid(header.base_guid());
  *begin->mutable_former_base_guids() = header.former_base_guids();
  begin->set_base_name(header.base_name());
  begin->set_force(options_.force);
  begin->set_resume(options_.resume);
  begin->set_mirror(options_.mirror);
  return step;
}

Result<proto::ReceiveResult> SnapshotReceiver::Check(const proto::StreamHeader& header) {
  proto::ReceiveRequest step = BeginRequest(header);
  step.mutable_begin()->set_check_only(true);
  return Call(std::move(step));
}

Result<proto::ReceiveResult> SnapshotReceiver::Begin(const proto::StreamHeader& header) {
  return Call(BeginRequest(header));
}

Status SnapshotReceiver::Inode(const proto::InodeImage& image, bool with_content) {
  CAIRN_RETURN_IF_ERROR(FinishOpenFile());
  const uint64_t bytes = image.ByteSizeLong();
  if (batch_.size() == kStageInodes || batch_image_bytes_ + bytes > kStageImageBytes)
    CAIRN_RETURN_IF_ERROR(WriteBatch(/*more_ranges=*/false));
  proto::ReceiveInode& inode = batch_.emplace_back().inode;
  *inode.mutable_image() = image;
  inode.set_with_content(with_content);
  batch_image_bytes_ += bytes;
  ++totals_.inodes;
  return Status::Ok();
}

Status SnapshotReceiver::Data(uint64_t offset, std::string_view bytes) {
  totals_.data_bytes += bytes.size();
  return open_ ? open_->Write(offset, bytes) : AddToBatch(offset, bytes.size(), bytes);
}

Status SnapshotReceiver::Hole(uint64_t offset, uint64_t length) {
  return open_ ? open_->Punch(offset, length) : AddToBatch(offset, length, {});
}

Status SnapshotReceiver::AddToBatch(uint64_t offset, uint64_t length, std::string_view bytes) {
  CAIRN_CHECK(!batch_.empty() && batch_.back().inode.with_content(), "a range follows an inode with content");
  batch_.back().ranges.push_back({offset, length, std::string(bytes)});
  batch_range_bytes_ += sizeof(ContentRange) + bytes.size();
  return batch_range_bytes_ < options_.batch_bytes ? Status::Ok() : WriteBatch(/*more_ranges=*/true);
}

Status SnapshotReceiver::WriteBatch(bool more_ranges) {
  if (batch_.empty()) return Status::Ok();
  if (options_.pace) options_.pace(batch_image_bytes_);
  const std::vector<Pending> batch = std::exchange(batch_, {});
  batch_image_bytes_ = batch_range_bytes_ = 0;
  proto::ReceiveRequest step;
  for (const Pending& pending : batch) *step.mutable_stage()->add_inodes() = pending.inode;
  CAIRN_ASSIGN_OR_RETURN(const proto::ReceiveResult staged, Call(std::move(step)));
  if (std::cmp_not_equal(staged.content_size(), batch.size()))
    return {StatusCode::kMalformed, "the master did not answer for every staged inode"};

  std::vector<std::function<Status()>> writes;
  for (size_t i = 0; i < batch.size(); ++i) {
    if (!batch[i].inode.with_content()) continue;
    writes.emplace_back([&, i]() -> Status {
      auto file = std::make_unique<ContentFile>(*this, InodeId(staged.content(static_cast<int>(i))),
                                                batch[i].inode.image());
      CAIRN_RETURN_IF_ERROR(file->Begin(batch[i].ranges));
      if (!more_ranges || i + 1 < batch.size()) return file->Sync();
      open_ = std::move(file);
      return Status::Ok();
    });
  }
  return RunInParallel(writes);
}

Status SnapshotReceiver::FinishOpenFile() {
  const std::unique_ptr<ContentFile> file = std::move(open_);
  return file ? file->Sync() : Status::Ok();
}

Status SnapshotReceiver::Reached(const std::string& position) {
  const uint64_t bytes = totals_.data_bytes - checkpointed_bytes_;
  const auto elapsed = [this] { return std::chrono::steady_clock::now() - checkpointed_; };
  if (!options_.resume || (bytes < checkpoint_every_bytes_ && elapsed() < options_.checkpoint_interval))
    return Status::Ok();
  CAIRN_RETURN_IF_ERROR(WriteBatch(/*more_ranges=*/true));
  if (open_) CAIRN_RETURN_IF_ERROR(open_->Sync());
  proto::ReceiveRequest step;
  step.set_checkpoint(position);
  CAIRN_RETURN_IF_ERROR(Call(std::move(step)).status());
  if (elapsed() < options_.checkpoint_interval / 2) {
    checkpoint_every_bytes_ *= 2;
  } else if (elapsed() > options_.checkpoint_interval) {
    checkpoint_every_bytes_ = std::max(bytes / 2, kLeastCheckpointBytes);
  }
  checkpointed_bytes_ = totals_.data_bytes;
  checkpointed_ = std::chrono::steady_clock::now();
  return Status::Ok();
}

Status SnapshotReceiver::Flush() {
  CAIRN_RETURN_IF_ERROR(FinishOpenFile());
  return WriteBatch(/*more_ranges=*/false);
}

Status SnapshotReceiver::Commit() {
  CAIRN_RETURN_IF_ERROR(Flush());
  proto::ReceiveRequest step;
  step.set_commit(true);
  return Call(std::move(step)).status();
}

Status SnapshotReceiver::Abort() {
  open_.reset();
  proto::ReceiveRequest step;
  step.set_abort(true);
  return Call(std::move(step)).status();
}

}  // namespace cairn::client
