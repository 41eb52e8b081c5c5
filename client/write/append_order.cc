#include "client/write/append_order.h"

#include <algorithm>
#include <vector>

#include "client/layout/master_trouble.h"
#include "common/log.h"

namespace cairn::client {
namespace {

constexpr size_t kMaxDeclaredSpans = 64;  // InodeCommit.spanning_appends

}  // namespace

AppendOrder::AppendOrder(InodeId inode, MasterPort& master, FileMonitor& monitor, const FileShape& shape,
                         WriteEvents& events, LeaseState& lease, ChunkTable& chunks)
    : inode_(inode),
      master_(master),
      monitor_(monitor),
      shape_(shape),
      events_(events),
      lease_(lease),
      chunks_(chunks) {}

void AppendOrder::AddSpan(AppendSpan bytes, uint64_t first_number, uint64_t last_number) {
  spans_.push_back({bytes, first_number, last_number});
  StartDeclaring();
}

bool AppendOrder::Allows(const ChunkState& chunk, const LoggedMutation& mutation) {
  if (!mutation.appended) return true;
  if (chunk.index != 0 && !chunks_.NumberDone(chunk.index - 1, mutation.number)) return false;
  const auto span = std::ranges::lower_bound(spans_, mutation.number, {}, &Span::first_number);
  if (span == spans_.end() || span->first_number != mutation.number) return true;
  // Writing to open chunks goes on during an outage of the master.
  if (span->last_number > declared_number_ && !master_.Away()) {
    StartDeclaring();
    return false;
  }
  // If the master has not recorded the span, this limits the time in which it can be torn to a round trip per
  // chunk.
  return ChunksAreOpen(*span);
}

void AppendOrder::OnTruncated(uint64_t size) {
  std::erase_if(spans_, [size](const Span& span) { return span.bytes.end > size; });
}

void AppendOrder::Reset() {
  spans_.clear();
  declaring_ = false;
}

bool AppendOrder::ChunksAreOpen(const Span& span) {
  for (uint64_t index = span.bytes.begin / shape_.chunk_bytes() + 1; index <= LastChunk(span); ++index) {
    if (!chunks_.at(index).writable_under(lease_.epoch())) return false;
  }
  return true;
}

void AppendOrder::StartDeclaring() {
  if (declaring_ || shape_.shrinking()) return;
  declaring_ = true;
  monitor_.Run([this, attachment = lease_.attachment()] { Declare(attachment); });
}

void AppendOrder::Declare(uint64_t attachment) {
  const FileLock lock(monitor_);
  if (monitor_.shut_down() || attachment != lease_.attachment()) return;
  std::erase_if(spans_,
                [this](const Span& span) { return chunks_.NumberDone(LastChunk(span), span.last_number); });
  const size_t count = std::min(spans_.size(), kMaxDeclaredSpans);
  const uint64_t number = count == 0 ? 0 : spans_[count - 1].last_number;
  if (number > declared_number_ && !shape_.shrinking()) {
    std::vector<AppendSpan> spans(count);
    for (size_t i = 0; i < count; ++i) spans[i] = spans_[i].bytes;
    const Epoch lease = lease_.epoch();
    const Status status = monitor_.Unlocked([&] { return master_.DeclareAppends(inode_, lease, spans); });
    if (monitor_.shut_down() || attachment != lease_.attachment()) return;
    if (EndsLease(status.code())) {
      lease_.Lose(status);
    } else if (!status.ok()) {
      CAIRN_LOG(Warning, "inode {}: appending across chunks without the master's record: {}",
                ToString(inode_), status.ToString());
    }
    declared_number_ = number;
  }
  declaring_ = false;
  if (ChunkState* blocked = chunks_.OldestBlocked()) events_.OnOpened(*blocked);
  monitor_.NotifyAll();
}

}  // namespace cairn::client
