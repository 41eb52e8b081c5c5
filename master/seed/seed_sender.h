// Cuts a snapshot of a store into the checksummed pieces that seed another master.
//
//   SeedSender sender(store);
//   while (!sender.done()) send(sender.Next());
//
// It needs no disk space, and memory for one piece. docs/reference/formats.md gives the format.
//
// Thread-safety: one thread at a time, beside commits to the store.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "common/status.h"
#include "master/seed/seed_page.h"
#include "master/store/meta_store.h"

namespace cairn::master {

class SeedSender {
 public:
  static constexpr size_t kPieceBytes = size_t{256} << 10;

  // `store` must outlive the sender. A piece exceeds `piece_bytes` by at most one record.
  explicit SeedSender(const MetaStore& store, size_t piece_bytes = kPieceBytes);

  bool done() const { return done_; }
  // Precondition: !done().
  Result<std::string> Next();

 private:
  SeedPage NextPage();

  const Uuid cluster_;
  const size_t piece_bytes_;
  const std::unique_ptr<MetaReader> snapshot_;
  std::unique_ptr<MetaIterator> records_;
  size_t family_ = 0;
  uint32_t checksum_ = 0;
  bool done_ = false;
};

}  // namespace cairn::master
