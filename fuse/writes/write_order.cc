#include "fuse/writes/write_order.h"

#include <algorithm>
#include <chrono>
#include <csignal>

#include "client/interrupt.h"

namespace cairn::fuse {

WriteOrder::Reader::Reader(WriteOrder& order) : order_(order) {
  const MutexLock lock(order_.mu_);
  ticket_ = ++order_.tickets_;
  order_.readers_.push_back(this);
}

WriteOrder::Reader::~Reader() {
  const MutexLock lock(order_.mu_);
  std::erase(order_.readers_, this);
  if (!order_.pieces_.empty() && ticket_ < order_.pieces_.back().ticket) order_.changed_.NotifyAll();
}

WriteOrder::Piece WriteOrder::Reader::Received(uint64_t node, uint64_t offset) {
  const MutexLock lock(order_.mu_);
  order_.pieces_.push_back({.node = node, .offset = offset, .ticket = ++order_.tickets_});
  return order_.pieces_.back();
}

WriteOrder::Piece WriteOrder::Reader::ReceivedWriteBack(uint64_t node) {
  const MutexLock lock(order_.mu_);
  order_.pieces_.push_back({.node = node, .ticket = ++order_.tickets_, .write_back = true});
  return order_.pieces_.back();
}

bool WriteOrder::MayFollowAnother(const Piece& piece) {
  const MutexLock lock(mu_);
  return HasEarlierReader(piece) || HasEarlierPiece(piece);
}

Status WriteOrder::AwaitTurn(const Piece& piece) {
  while (!client::ThreadInterrupted()) {
    client::AboutToWait();
    const MutexLock lock(mu_);
    const bool reading = HasEarlierReader(piece);
    if (!reading && !HasEarlierPiece(piece)) return Status::Ok();
    InterruptEarlierReaders(piece);
    // A signal that arrives just before the read is lost, so it is repeated.
    changed_.WaitFor(mu_, std::chrono::milliseconds(reading ? 1 : 50));
  }
  return {StatusCode::kInterrupted, "interrupted while waiting for an earlier part of the write"};
}

void WriteOrder::AwaitWriteBack(uint64_t node, const std::function<bool()>& queued) {
  // The queue of a busy mount may never be empty, and that of an unmounted one never seems to be.
  constexpr uint64_t kMostTickets = 1024;
  constexpr int kMostPauses = 10'000;
  const MutexLock lock(mu_);
  const uint64_t began = tickets_;
  for (int pauses = 0; pauses < kMostPauses && tickets_ - began < kMostTickets && queued(); ++pauses)
    changed_.WaitFor(mu_, std::chrono::microseconds(100));
  const Piece marker{.ticket = ++tickets_, .write_back = true};
  pieces_.push_back(marker);  // makes earlier readers notify
  while (HasEarlierReader(marker)) {
    InterruptEarlierReaders(marker);
    changed_.WaitFor(mu_, std::chrono::milliseconds(1));
  }
  std::erase_if(pieces_, [&](const Piece& piece) { return piece.ticket == marker.ticket; });
  const auto awaited = [node, last = tickets_](const Piece& piece) {
    return piece.write_back && piece.node == node && piece.ticket <= last;
  };
  while (std::ranges::any_of(pieces_, awaited)) changed_.Wait(mu_);
}

void WriteOrder::Done(const Piece& piece) {
  const MutexLock lock(mu_);
  std::erase_if(pieces_, [&](const Piece& other) { return other.ticket == piece.ticket; });
  changed_.NotifyAll();
}

void WriteOrder::NoteFailedAppend(const Piece& piece, uint64_t bytes, const Status& failure) {
  // The kernel splits a write after 256 pages or segments. A smaller piece is taken for the last.
  constexpr uint64_t kSmallestSplitBytes = uint64_t{256} * 512;
  if (bytes < kSmallestSplitBytes) return;
  const auto now = std::chrono::steady_clock::now();
  const MutexLock lock(mu_);
  std::erase_if(failed_, [&](const auto& entry) { return entry.second.until < now; });
  failed_[piece.node] = {piece.offset + bytes, failure, now + std::chrono::seconds(1)};
}

Status WriteOrder::CheckAppend(const Piece& piece) {
  const MutexLock lock(mu_);
  const auto entry = failed_.extract(piece.node);
  if (entry.empty() || entry.mapped().next_offset != piece.offset) return Status::Ok();
  return std::chrono::steady_clock::now() < entry.mapped().until ? entry.mapped().failure : Status::Ok();
}

void WriteOrder::InterruptEarlierReaders(const Piece& piece) const {
  for (const Reader* reader : readers_) {
    if (reader->ticket_ < piece.ticket) pthread_kill(reader->thread_, SIGRTMIN);
  }
}

bool WriteOrder::HasEarlierReader(const Piece& piece) const {
  return !readers_.empty() && readers_.front()->ticket_ < piece.ticket;
}

bool WriteOrder::HasEarlierPiece(const Piece& piece) const {
  return std::ranges::any_of(pieces_, [&](const Piece& other) {
    return !other.write_back && other.node == piece.node && other.offset < piece.offset;
  });
}

void WriteOrder::InterruptReaders() {
  const MutexLock lock(mu_);
  for (const Reader* reader : readers_) pthread_kill(reader->thread_, SIGRTMIN);
}

}  // namespace cairn::fuse
