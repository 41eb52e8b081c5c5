// Builds a store from the pieces of a SeedSender, beside the master's own, and then swaps the two.
//
//   SeedReceiver receiver(directory, cluster, log_id);
//   for (piece : stream) receiver.Add(piece);
//   receiver.Finish(own_store);     // the copy is whole, on disk, and loses nothing
//   close own_store; receiver.Install(); open the store again, also after an error
//
// Until Install the old store is untouched, and a crash at any moment leaves one whole store. After an
// error, start again with a new receiver.
//
// Thread-safety: one thread at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "common/net/unique_fd.h"
#include "common/status.h"
#include "master/seed/seed_page.h"
#include "master/store/meta_store.h"

namespace cairn::master {

class SeedReceiver {
 public:
  // `cluster` and `log_id` are those of the head in etcd.
  SeedReceiver(std::string store_directory, Uuid cluster, uint64_t log_id);
  ~SeedReceiver();  // removes an unfinished copy

  Status Add(std::string_view piece);
  // `own` may be null. kWrongCluster or kFailedPrecondition: the copy must not replace it.
  Status Finish(const MetaStore* own);
  // Preconditions: Finish succeeded, and the old store is closed.
  Status Install();

  uint64_t received_bytes() const { return received_bytes_; }

 private:
  Result<SeedPage> Unpack(std::string_view piece);
  Status CreateCopy();

  const std::string store_directory_;
  const Uuid cluster_;
  const uint64_t log_id_;
  UniqueFd lock_;
  std::unique_ptr<MetaStore> copy_;
  uint32_t checksum_ = 0;
  uint64_t received_bytes_ = 0;
  bool ended_ = false;
  bool finished_ = false;
};

// Removes what a crash left of seeding. Call at startup, before the data directory is examined.
Status CleanUpSeeding(const std::string& store_directory);

}  // namespace cairn::master
