#include "client/snapshots/sender.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "client/snapshots/content_diff.h"
#include "client/snapshots/parallel.h"

namespace cairn::client {
namespace {

// Runs of files with this much content together are read in parallel; a larger file is streamed.
constexpr uint64_t kSendBatchBytes = 16 << 20;

bool HasContent(const proto::InodeChange& change) {
  if (change.image().removed() || change.image().type() != proto::REGULAR) return false;
  return change.old_inode() == 0 ? change.image().size() != 0 : change.content_changed();
}

class ChangeSender {
 public:
  ChangeSender(const VolumeSession& source, const SendPlan& plan, const std::string& position,
               StreamSink& sink)
      : source_(source), plan_(plan), sink_(sink) {
    std::string identity = source.client->Stats().cluster_id + "/" + std::to_string(plan.base.id()) + "/" +
                           std::to_string(plan.snapshot.id());
    for (const std::string& guid : plan.other_base_guids) identity += guid;
    if (!position_.ParseFromString(position) || position_.source() != identity) position_.Clear();
    position_.set_source(identity);
  }

  Status Run() {
    proto::SnapshotRequest request;
    request.mutable_changes()->set_from(plan_.base.id());
    request.mutable_changes()->set_to(plan_.snapshot.id());
    request.mutable_changes()->set_cursor(position_.cursor());
    request.mutable_changes()->set_with_altered(!plan_.other_base_guids.empty());
    request.mutable_changes()->mutable_resend()->Add(plan_.resend.begin(), plan_.resend.end());
    for (;;) {
      CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply reply, source_.Complete(request));
      if (request.changes().with_altered() && !reply.changes().with_altered())
        return {StatusCode::kNotSupported, "the master cannot build on an altered snapshot; upgrade it"};
      CAIRN_RETURN_IF_ERROR(SendPage(reply.changes()));
      if (reply.changes().end()) return Status::Ok();
      request.mutable_changes()->set_cursor(reply.changes().cursor());
    }
  }

  const std::string& unreadable_key() const { return unreadable_key_; }

 private:
  struct Batched {
    const proto::InodeChange* change = nullptr;
    std::vector<ContentRange> ranges;
    Status read;
  };

  Status SendPage(const proto::ChangesResult& page) {
    std::vector<Batched> batch;
    uint64_t batch_bytes = 0;
    for (const proto::InodeChange& change : page.changes()) {
      const uint64_t bytes = HasContent(change) ? change.image().size() : 0;
      if (batch_bytes + bytes > kSendBatchBytes) {
        CAIRN_RETURN_IF_ERROR(SendBatch(std::exchange(batch, {})));
        batch_bytes = 0;
      }
      if (bytes > kSendBatchBytes || position_.offset() != 0) {
        CAIRN_RETURN_IF_ERROR(StreamFile(change));
      } else {
        batch.push_back({.change = &change});
        batch_bytes += bytes;
      }
    }
    return SendBatch(std::move(batch));
  }

  Status SendBatch(std::vector<Batched> batch) {
    std::vector<std::function<Status()>> reads;
    for (Batched& item : batch) {
      if (!HasContent(*item.change)) continue;
      reads.emplace_back([this, &item] {
        const auto keep = [&item](std::vector<ContentRange> ranges, uint64_t) {
          std::ranges::move(ranges, std::back_inserter(item.ranges));
          return Status::Ok();
        };
        item.read = AboutFile(DiffContent(source_, *item.change, 0, keep), item.change->image());
        return item.read;
      });
    }
    if (Status read = RunInParallel(reads); !read.ok()) {
      // The first failure interrupts the other reads.
      for (const Batched& item : batch) {
        if (item.read.code() != read.code() || read.code() == StatusCode::kInterrupted) continue;
        unreadable_key_ = item.change->image().key();
        return item.read;
      }
      return read;
    }
    for (const Batched& item : batch) {
      CAIRN_RETURN_IF_ERROR(sink_.Inode(item.change->image(), HasContent(*item.change)));
      CAIRN_RETURN_IF_ERROR(SendRanges(item.ranges));
      CAIRN_RETURN_IF_ERROR(ReachEndOf(*item.change));
    }
    return Status::Ok();
  }

  Status StreamFile(const proto::InodeChange& change) {
    CAIRN_RETURN_IF_ERROR(sink_.Inode(change.image(), /*with_content=*/true));
    Status sent;
    const Status read = DiffContent(source_, change, position_.offset(),
                                    [&](const std::vector<ContentRange>& ranges, uint64_t reached) {
                                      sent = SendRanges(ranges);
                                      if (sent.ok()) sent = Reach(reached);
                                      return sent;
                                    });
    CAIRN_RETURN_IF_ERROR(sent);
    if (!read.ok()) unreadable_key_ = change.image().key();
    CAIRN_RETURN_IF_ERROR(AboutFile(read, change.image()));
    return ReachEndOf(change);
  }

  Status SendRanges(const std::vector<ContentRange>& ranges) {
    for (const ContentRange& range : ranges) {
      CAIRN_RETURN_IF_ERROR(range.bytes.empty() ? sink_.Hole(range.offset, range.length)
                                                : sink_.Data(range.offset, range.bytes));
      CAIRN_RETURN_IF_ERROR(Reach(range.offset + range.length));
    }
    return Status::Ok();
  }

  Status ReachEndOf(const proto::InodeChange& change) {
    position_.set_cursor(change.cursor());
    return Reach(0);
  }

  Status Reach(uint64_t offset) {
    position_.set_offset(offset);
    return sink_.Reached(position_.SerializeAsString());
  }

  const VolumeSession& source_;
  const SendPlan& plan_;
  StreamSink& sink_;
  proto::StreamPosition position_;
  std::string unreadable_key_;
};

}  // namespace

proto::StreamHeader HeaderOf(const SendPlan& plan) {
  proto::StreamHeader header;
  header.set_name(plan.snapshot.name());
  header.set_guid(plan.snapshot.guid());
  *header.mutable_created() = plan.snapshot.created();
  header.set_base_guid(plan.base.guid());
  for (const std::string& guid : plan.other_base_guids) header.add_former_base_guids(guid);
  header.set_base_name(plan.base.name());
  return header;
}

Status SendSnapshot(const VolumeSession& source, const SendPlan& plan, const std::string& position,
                    StreamSink& sink, std::string* unreadable_key) {
  ChangeSender sender(source, plan, position, sink);
  Status status = sender.Run();
  if (unreadable_key != nullptr) *unreadable_key = sender.unreadable_key();
  return status;
}

}  // namespace cairn::client
