#include "master/replication/log_position.h"

#include <algorithm>
#include <span>
#include <string>

#include "common/checksum.h"
#include "master/state/keys.h"

namespace cairn::master {
namespace {

// For the key and etcd's own fields, so that a limit in bytes also bounds the number of batches.
constexpr uint64_t kOverheadBytes = 256;

}  // namespace

Result<proto::LogPosition> ReadLogPosition(const MetaReader& reader) {
  const auto stored = reader.Get(Family::kMeta, kLogPositionKey);
  CAIRN_RETURN_IF_ERROR(reader.status());
  proto::LogPosition position;
  if (stored && (!position.ParseFromString(*stored) || position.log_id() == 0)) {
    return Status(StatusCode::kCorrupt,
                  "the log position in the metadata store is damaged; move the store aside, and this master "
                  "copies the metadata from another");
  }
  return position;
}

proto::LogPosition PositionAfter(const proto::LogPosition& before, uint64_t epoch, std::string_view batch) {
  proto::LogPosition after = before;
  after.set_sequence(before.sequence() + 1);
  after.set_bytes(before.bytes() + batch.size() + kOverheadBytes);
  const std::string header = keys::Key(after.log_id(), epoch, after.sequence());
  const uint32_t checksum = ExtendCrc32c(before.checksum(), std::as_bytes(std::span(header)));
  after.set_checksum(ExtendCrc32c(checksum, std::as_bytes(std::span(batch))));
  return after;
}

uint64_t LogOffset(const proto::LogPosition& position) {
  return position.bytes() - position.sequence() * kOverheadBytes + position.ahead_bytes();
}

void SetAhead(proto::LogPosition* position, uint64_t bytes, uint64_t epoch) {
  position->set_ahead_bytes(bytes);
  position->set_ahead_epoch(bytes == 0 ? 0 : epoch);
}

uint64_t BatchesBehind(const proto::LogPosition& at, const proto::LogPosition& end) {
  return end.sequence() - (at.log_id() == end.log_id() ? std::min(at.sequence(), end.sequence()) : 0);
}

}  // namespace cairn::master
