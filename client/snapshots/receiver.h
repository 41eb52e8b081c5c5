// Stages stream records in a volume. Nothing shows there before Commit.
//
//   SnapshotReceiver receiver(target, options);
//   CAIRN_ASSIGN_OR_RETURN(const auto begun, receiver.Begin(HeaderOf(plan)));
//   if (begun.have_snapshot()) return Status::Ok();
//   CAIRN_RETURN_IF_ERROR(SendSnapshot(source, plan, begun.checkpoint(), receiver));
//   return receiver.Commit();
//
// After an error, only Abort may be called. Without it the staging stays as ReceiveBegin.resume says.
//
// Thread-safety: one thread, whose InterruptScope ends the work.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "client/snapshots/stream_sink.h"
#include "client/snapshots/volume_session.h"

namespace cairn::client {

struct ReceiveOptions {
  bool force = false;  // see ReceiveBegin
  bool resume = false;
  bool mirror = false;
  std::chrono::milliseconds checkpoint_interval{2000};  // with `resume`
  // Small files are gathered up to this size, and written in parallel. No checkpoint falls inside a batch.
  uint64_t batch_bytes = 16 << 20;
  // Optional. Called from any thread before so many bytes of data or metadata are sent; may sleep.
  std::function<void(uint64_t bytes)> pace;
};

class SnapshotReceiver final : public StreamSink {
 public:
  SnapshotReceiver(VolumeSession target, ReceiveOptions options);
  ~SnapshotReceiver() override;

  // Answers as Begin would, and changes nothing.
  Result<proto::ReceiveResult> Check(const proto::StreamHeader& header);
  Result<proto::ReceiveResult> Begin(const proto::StreamHeader& header);

  Status Inode(const proto::InodeImage& image, bool with_content) override;
  Status Data(uint64_t offset, std::string_view bytes) override;
  Status Hole(uint64_t offset, uint64_t length) override;
  Status Reached(const std::string& position) override;

  // After the last record: stages what is still buffered.
  Status Flush();
  // Includes Flush. If the wait is interrupted or times out, the master may still complete it.
  Status Commit();
  Status Abort();

  const StreamTotals& totals() const { return totals_; }

 private:
  class ContentFile;
  struct Pending;

  proto::ReceiveRequest BeginRequest(const proto::StreamHeader& header) const;
  Result<proto::ReceiveResult> Call(proto::ReceiveRequest step);
  Status AddToBatch(uint64_t offset, uint64_t length, std::string_view bytes);
  // Stages and writes the batch. With `more_ranges`, its last file stays open.
  Status WriteBatch(bool more_ranges);
  Status FinishOpenFile();

  const VolumeSession target_;
  const ReceiveOptions options_;
  const std::string token_;
  std::vector<Pending> batch_;
  uint64_t batch_image_bytes_ = 0;
  uint64_t batch_range_bytes_ = 0;
  std::unique_ptr<ContentFile> open_;  // the latest inode's, once its batch is written
  std::chrono::steady_clock::time_point checkpointed_ = std::chrono::steady_clock::now();
  // Buffers take in seconds what a slow link carries in minutes, so checkpoints also go by bytes: about as
  // many as the link has shown that it carries in one interval.
  static constexpr uint64_t kLeastCheckpointBytes = 256 << 10;
  uint64_t checkpoint_every_bytes_ = kLeastCheckpointBytes;
  uint64_t checkpointed_bytes_ = 0;
  StreamTotals totals_;
};

}  // namespace cairn::client
