#include "master/state/pending_shrinks.h"

#include <algorithm>

#include "proto/cairn/state.pb.h"

namespace cairn::master {
namespace {

// Beyond that the oldest is forgotten, which never hides a write. It shows what that truncation cut off only if none of so many reached the replicas.
constexpr int kMaxLaterShrinks = 32;

}  // namespace

void AddShrink(proto::ChunkRecord* record, Epoch lease, uint64_t length, uint64_t seq) {
  AdoptShrinks(record, lease);
  record->set_shrink_lease(lease.value());
  // One that cuts as much or more, and later, stands for the earlier one.
  auto& later = *record->mutable_later_shrinks();
  while (!later.empty() && later.rbegin()->length() >= length) later.RemoveLast();
  if (!record->shrink_pending() || length <= record->shrink_length()) {
    record->set_shrink_pending(true);
    record->set_shrink_length(length);
    record->set_shrink_seq(seq);
    return;
  }
  if (later.size() >= kMaxLaterShrinks) later.erase(later.begin());
  proto::LaterShrink* shrink = later.Add();
  shrink->set_length(length);
  shrink->set_seq(seq);
}

uint64_t LengthInFile(const proto::ChunkRecord& record, uint64_t seq, uint64_t length) {
  const auto applied = [seq](uint64_t number) { return number != 0 && number <= seq; };
  if (!record.shrink_pending()) return length;
  if (!applied(record.shrink_seq())) return std::min(length, record.shrink_length());
  for (const proto::LaterShrink& shrink : record.later_shrinks()) {
    if (!applied(shrink.seq())) return std::min(length, shrink.length());
  }
  return length;
}

void SettleShrinks(proto::ChunkRecord* record) {
  const uint64_t in_file = LengthInFile(*record, record->sealed().seq(), record->length());
  ClearShrinks(record);
  if (in_file == record->length()) return;
  // The file may go on in the next chunk, so that its size does not hide what was cut off.
  record->set_shrink_pending(true);
  record->set_shrink_length(in_file);
  record->set_shrink_seq(record->sealed().seq() + 1);
}

void AdoptShrinks(proto::ChunkRecord* record, Epoch lease) {
  if (record->writer_lease() == 0 && (record->shrink_lease() != lease.value() || record->went_back())) SettleShrinks(record);
}

void ClearShrinks(proto::ChunkRecord* record) {
  record->clear_shrink_pending();
  record->clear_shrink_length();
  record->clear_shrink_seq();
  record->clear_later_shrinks();
  record->clear_shrink_lease();
}

}  // namespace cairn::master
