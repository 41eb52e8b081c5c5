#include "fuse/write_order.h"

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
    for (const Reader* reader : readers_) {
      if (reader->ticket_ < piece.ticket) pthread_kill(reader->thread_, SIGRTMIN);
    }
    // A signal that arrives just before the read is lost, so it is repeated.
    changed_.WaitFor(mu_, std::chrono::milliseconds(reading ? 1 : 50));
  }
  return {StatusCode::kInterrupted, "interrupted while waiting for an earlier part of the write"};
}

void WriteOrder::Done(const Piece& piece) {
  const MutexLock lock(mu_);
  std::erase_if(pieces_, [&](const Piece& other) { return other.ticket == piece.ticket; });
  changed_.NotifyAll();
}

bool WriteOrder::HasEarlierReader(const Piece& piece) const {
  return !readers_.empty() && readers_.front()->ticket_ < piece.ticket;
}

bool WriteOrder::HasEarlierPiece(const Piece& piece) const {
  return std::ranges::any_of(
      pieces_, [&](const Piece& other) { return other.node == piece.node && other.offset < piece.offset; });
}

}  // namespace cairn::fuse
