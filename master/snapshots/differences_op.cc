#include "master/snapshots/differences_op.h"

#include <algorithm>

#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/snapshots/shown_reader.h"

namespace cairn::master {

Progress DifferencesOp::Run() {
  const InodeId before(call_.differences().old_inode());
  const InodeId after(call_.differences().new_inode());
  const uint64_t offset = call_.differences().offset();
  const ShownReader shown(deps_.meta);
  const auto chunk_bytes_of = [&](InodeId inode) {
    const auto origin = OriginOfShown(deps_.meta, inode);
    const auto file =
        origin && origin->snapshot.volume() == volume() ? InodeRecordOf(shown, inode) : std::nullopt;
    return file ? file->chunk_bytes() : 0;
  };
  const uint64_t chunk_bytes = chunk_bytes_of(after);
  if (chunk_bytes == 0 || chunk_bytes != chunk_bytes_of(before) || offset % chunk_bytes != 0)
    return Fail({StatusCode::kInvalidArgument, "that is no chunk of two files in snapshots of this volume"});
  const ChunkId one = ChunkAtIndex(shown, before, offset / chunk_bytes).value_or(ChunkId{});
  const ChunkId other = ChunkAtIndex(shown, after, offset / chunk_bytes).value_or(ChunkId{});
  if (outcome_ ? !*outcome_ : one != other && Ask(one, other)) return Progress::kWaiting;

  proto::SnapshotReply reply;
  reply.mutable_differences()->set_end(offset + chunk_bytes);
  const auto add = [&](uint64_t begin, uint64_t end) {
    proto::InodeChange::Range* range = reply.mutable_differences()->add_ranges();
    range->set_begin(offset + begin);
    range->set_end(offset + end);
  };
  if (outcome_ && outcome_->value().status.ok() && !outcome_->value().sharing.added_bytes().empty()) {
    const auto& bounds = outcome_->value().sharing.differences();
    for (int i = 0; i + 1 < bounds.size(); i += 2) add(bounds[i], bounds[i + 1]);
  } else if (one != other) {
    add(0, chunk_bytes);
  }
  return Answer(reply);
}

bool DifferencesOp::Ask(ChunkId one, ChunkId other) {
  const auto first = LoadChunk(deps_.meta, one);
  const auto second = LoadChunk(deps_.meta, other);
  if (!first || !second || first->lineage().family() == 0 ||
      first->lineage().family() != second->lineage().family())
    return false;
  if (first->shrink_pending() || second->shrink_pending())
    return false;  // the file shows less than is stored
  proto::ChunkCommand command;
  command.set_chunk(one.value());
  command.mutable_sharing()->set_with_differences(true);
  for (const auto& [chunk, stamp] : {std::pair(one, first->sealed()), std::pair(other, second->sealed())}) {
    proto::SharingCommand::Member* member = command.mutable_sharing()->add_members();
    member->set_chunk(chunk.value());
    *member->mutable_stamp() = stamp;
  }
  for (const uint32_t carrier : first->carriers()) {
    if (!std::ranges::contains(second->carriers(), carrier) || !sharing_.servers.IsUp(ServerId(carrier)))
      continue;
    outcome_ = std::make_shared<std::optional<CommandOutcome>>();
    sharing_.commander.Send(
        ServerId(carrier), std::move(command), deps_.time.now() + 2 * kNanosPerSecond,
        [kept = outcome_, wake = deps_.scheduler.Waker(id)](const CommandOutcome& outcome) {
          *kept = outcome;
          wake();
        });
    return true;
  }
  return false;
}

}  // namespace cairn::master
