#include "chunkserver/cold/cold_jobs.h"

#include <algorithm>
#include <deque>

#include "common/escape.h"
#include "common/replication/lineage_proto.h"
#include "common/stripes/stripe_coding.h"
#include "common/stripes/stripe_reader.h"

namespace cairn::chunkserver {
namespace {

using proto::ColdCommand;

Stamp StampIn(const proto::Stamp& stamp) { return {Epoch(stamp.epoch()), stamp.seq()}; }

// A sync that replaces all content. What is stored under the id stays until Install.
class Replacement {
 public:
  Replacement(DiskSet& disks, ChunkId id, Stamp stamp, uint64_t length)
      : disks_(disks), id_(id), stamp_(stamp), length_(length) {}
  ~Replacement() {
    if (running_) disks_.SyncAbandon(id_);
  }
  Replacement(const Replacement&) = delete;
  Replacement& operator=(const Replacement&) = delete;

  Status Start(const ColdCommand& command) {
    CAIRN_RETURN_IF_ERROR(disks_.SyncStart(id_, Epoch(command.epoch()), stamp_, length_));
    running_ = true;
    CAIRN_RETURN_IF_ERROR(
        disks_.SyncPrepare(id_, {.lineage = LineageOf(command.lineage()), .zeros_are_holes = true}));
    replication::ReplicaInfo old;
    const Status known = disks_.Query(id_, &old);
    old_length_ = std::min(old.length, length_);
    return known.code() == StatusCode::kUnknownChunk ? Status::Ok() : known;
  }

  Status Write(uint64_t offset, ByteSpan bytes) {
    const bool untouched = offset >= std::max(old_length_, end_);
    end_ = std::max(end_, offset + bytes.size());
    if (untouched && AllZeros(bytes)) return Status::Ok();
    return disks_.SyncWrite(id_, offset, bytes, StoredChecksums(id_, offset, bytes));
  }

  Status Install() {
    while (end_ < old_length_)
      CAIRN_RETURN_IF_ERROR(Write(end_, wire::Bytes(std::min(kColdStepBytes, length_ - end_))));
    replication::ReplicaInfo info;
    CAIRN_RETURN_IF_ERROR(disks_.SyncFinish(id_, stamp_, &info));
    running_ = false;
    return Status::Ok();
  }

 private:
  DiskSet& disks_;
  const ChunkId id_;
  const Stamp stamp_;
  const uint64_t length_;
  uint64_t old_length_ = 0;
  uint64_t end_ = 0;
  bool running_ = false;
};

class ColdJob {
 public:
  ColdJob(DiskSet& disks, FragmentReader& fragments, const ColdCommand& command, CopyStep step,
          proto::ChunkResult* result)
      : disks_(disks), fragments_(fragments), command_(command), step_(std::move(step)), result_(*result) {}

  Status Run() {
    if (command_.kind() == ColdCommand::DESCRIBE) return Describe();
    CAIRN_RETURN_IF_ERROR(CheckShape(stripe_));
    const uint32_t hashes = command_.kind() == ColdCommand::ENCODE ? 0 : FragmentsOf(stripe_);
    if (command_.position() >= FragmentsOf(stripe_) || std::cmp_not_equal(stripe_.hashes_size(), hashes))
      return {StatusCode::kInvalidArgument, "the position or the hashes do not fit the stripe"};
    switch (command_.kind()) {
      case ColdCommand::ENCODE:
        return Encode();
      case ColdCommand::VERIFY:
        return VerifyStripe(fragments_, layout_, Replica());
      case ColdCommand::FETCH:
        return Fetch();

      case ColdCommand::DECODE:
      case ColdCommand::SALVAGE:
        return Decode();
      default:
        return {StatusCode::kNotSupported, "this chunkserver does not know the command; it may be too old"};
    }
  }

 private:
  Result<net::SharedBytes> ReadOwn(ChunkId id, Stamp stamp, uint64_t offset, uint64_t length) {
    CAIRN_RETURN_IF_ERROR(step_(length));
    CAIRN_RETURN_IF_ERROR(disks_.CheckResponsive(id));
    const Result<ReadData> read =
        disks_.Read({id, stamp, /*exact=*/true, offset, static_cast<uint32_t>(length)}, /*verify=*/true);
    if (read.code() == StatusCode::kCorrupt) (void)disks_.MarkCorrupt(id, offset);
    CAIRN_RETURN_IF_ERROR(read.status());
    return read->data;
  }

  ReplicaSource Replica() {
    return [this](uint64_t offset) -> Result<net::SharedBytes> {
      const Stamp stamp = StampIn(command_.replica());
      if (!command_.has_replica_source()) return ReadOwn(chunk_, stamp, offset, kColdStepBytes);
      CAIRN_RETURN_IF_ERROR(step_(kColdStepBytes));
      return fragments_.ReadReplica(command_.replica_source(),
                                    {chunk_, stamp, /*exact=*/true, offset, kColdStepBytes});
    };
  }

  Status Describe() {
    CAIRN_ASSIGN_OR_RETURN(const StripeIndex index, ReadStripeIndex(fragments_, layout_));
    result_.set_data(index.stripe().SerializeAsString());
    return Status::Ok();
  }

  Status Encode() {
    std::deque<Replacement> made;
    for (size_t position = 0; position < FragmentsOf(stripe_); ++position)
      CAIRN_RETURN_IF_ERROR(
          made.emplace_back(disks_, FragmentId(chunk_, position), stamp_, FragmentLength(stripe_))
              .Start(command_));
    const auto write = [&](size_t position, uint64_t offset, ByteSpan bytes) {
      return made[position].Write(offset, bytes);
    };
    CAIRN_ASSIGN_OR_RETURN(const proto::Stripe stripe, EncodeStripe(layout_, Replica(), write));
    for (Replacement& fragment : made) CAIRN_RETURN_IF_ERROR(fragment.Install());
    result_.set_data(stripe.SerializeAsString());
    return Status::Ok();
  }

  // The fence comes first, against an erase that is still under way.
  bool HasIntactFragment() {
    replication::ReplicaInfo info;
    if (!disks_.Query(fragment_, &info).ok() ||
        !disks_.Fence(fragment_, Epoch(command_.epoch()), &info).ok() || info.corrupt)
      return false;
    const auto header = ReadOwn(fragment_, stamp_, 0, OffsetOfRow(stripe_, 0));
    if (!header.ok() || !StripeIndex::Parse(header->bytes).ok()) return false;
    ShortHash hash;
    const uint64_t end = OffsetOfRow(stripe_, RowsOf(stripe_));
    for (uint64_t at = header->size(); at < end; at += kColdStepBytes) {
      const auto cells = ReadOwn(fragment_, stamp_, at, std::min(kColdStepBytes, end - at));
      if (!cells.ok()) return false;
      hash.Add(cells->bytes);
    }
    if (hash.Finish() == stripe_.hashes(static_cast<int>(command_.position()))) return true;
    (void)disks_.MarkCorrupt(fragment_, 0);
    return false;
  }

  Status Fetch() {
    if (HasIntactFragment()) return Status::Ok();

    Replacement fragment(disks_, fragment_, stamp_, FragmentLength(stripe_));
    CAIRN_RETURN_IF_ERROR(fragment.Start(command_));
    CAIRN_RETURN_IF_ERROR(disks_.SyncRoom(fragment_, RowsOf(stripe_) * kCellBytes, CopyUrgency::kBackground));
    const auto write = [&](size_t, uint64_t offset, ByteSpan bytes) {
      CAIRN_RETURN_IF_ERROR(step_(bytes.size()));
      result_.set_bytes_transferred(result_.bytes_transferred() + bytes.size());
      return fragment.Write(offset, bytes);
    };
    CAIRN_RETURN_IF_ERROR(RebuildFragment(fragments_, layout_, command_.position(), write));
    return fragment.Install();
  }

  Result<wire::Bytes> FramesOrZeros(const Result<StripeIndex>& index, uint64_t offset, uint64_t length) {
    Result<wire::Bytes> read =
        index.ok() ? ReadFrames(fragments_, layout_, *index, offset / kFrameBytes, FramesIn(offset + length))
                   : index.status();
    if (read.code() == StatusCode::kCorrupt && command_.kind() == ColdCommand::SALVAGE)
      return wire::Bytes(length);
    return read;
  }

  Status Decode() {
    Replacement replica(disks_, chunk_, {Epoch(command_.epoch()), stamp_.seq}, stripe_.length());
    CAIRN_RETURN_IF_ERROR(replica.Start(command_));
    CAIRN_RETURN_IF_ERROR(disks_.SyncRoom(chunk_, stripe_.data_bytes(), CopyUrgency::kBackground));
    const Result<StripeIndex> index = ReadStripeIndex(fragments_, layout_);
    const uint64_t step = command_.kind() == ColdCommand::SALVAGE ? kFrameBytes : kColdStepBytes;
    for (uint64_t at = 0; at < stripe_.length(); at += step) {
      CAIRN_RETURN_IF_ERROR(step_(step));
      CAIRN_ASSIGN_OR_RETURN(const wire::Bytes bytes,
                             FramesOrZeros(index, at, std::min(step, stripe_.length() - at)));
      CAIRN_RETURN_IF_ERROR(replica.Write(at, bytes));
    }
    return replica.Install();
  }

  DiskSet& disks_;
  FragmentReader& fragments_;
  const ColdCommand& command_;
  const CopyStep step_;
  proto::ChunkResult& result_;
  const proto::StripeLayout& layout_ = command_.layout();
  const proto::Stripe& stripe_ = layout_.stripe();
  const Stamp stamp_ = StampIn(layout_.stamp());
  const ChunkId chunk_{layout_.chunk()};
  const ChunkId fragment_ = FragmentId(chunk_, command_.position());
};

}  // namespace

proto::ChunkResult ColdJobs::Run(const proto::ChunkCommand& command) const {
  const ColdCommand& cold = command.cold();
  SyncTask task{.chunk = ChunkId(command.chunk()),
                .length = cold.layout().stripe().length(),
                .rate_bytes_per_second = cold.rate_bytes_per_s()};
  if (cold.urgency() == proto::COPY_BACKGROUND) task.urgency = CopyUrgency::kBackground;
  if (cold.urgency() == proto::COPY_ENDANGERED) task.urgency = CopyUrgency::kLastCopy;
  proto::ChunkResult result;
  task.work = [&](const CopyStep& step) { return ColdJob(disks_, fragments_, cold, step, &result).Run(); };
  const SyncOutcome outcome = copier_.Sync(task);
  result.mutable_status()->set_code(static_cast<uint32_t>(outcome.status.code()));
  result.mutable_status()->set_message(EscapeInvalidUtf8(outcome.status.message()));
  result.set_refused_here(outcome.refused_here);
  return result;
}

}  // namespace cairn::chunkserver
