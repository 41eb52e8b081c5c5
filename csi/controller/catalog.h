// The claims and snapshots, as directories of the cluster. The driver keeps no other state.
//
// Below /VOLUME/csi:
//
//   claims/NAME, snapshots/NAME   quota, policy, and the request as JSON in user.csi; out of pods' reach
//   .../NAME/data                 the files; made last, so a repeated call resumes an item without it
//   deleted/NAME.UUID             renamed there at once, and erased in the background
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <string>

#include "client/client.h"
#include "csi/rpc/volume_id.h"

namespace cairn::csi {

// As quotas count.
struct Amount {
  uint64_t bytes = 0;
  uint64_t inodes = 0;
};

// From the exact totals of an item's directory, without that directory.
inline Amount ContentOf(const client::TreeUsage& usage) {
  return {usage.allocated_bytes, usage.files + usage.directories - 1};
}

// What an item was asked to be. Stored as JSON in its attribute user.csi.
struct Order {
  bool Repeats(const Order& other) const {
    return name == other.name && source == other.source && policy == other.policy && inodes == other.inodes;
  }

  std::string name;
  std::string source;  // an id; empty: none
  std::string source_shelf;
  std::string policy;
  uint64_t bytes = 0;  // 0: no limit
  uint64_t inodes = 0;
  int64_t cut_unix_seconds = 0;     // when the source's state was fixed
  std::string owner;                // NAMESPACE/NAME, for people
  bool reported = false;            // Kubernetes has learned its id and instant before it was ready
  Amount content;                   // of the source at that instant; 0: unknown
  int64_t failed_unix_seconds = 0;  // of the first final error after it was reported
  bool given_up = false;            // its cut may be gone, so it can only be deleted
};

struct StoredItem {
  Item item;
  Order order;  // with the present quota; without a name if its creation was cut short
  bool ready = false;
  Amount content;
};

class Catalog {
 public:
  explicit Catalog(client::Client* client) : client_(*client) {}

  client::Client& client() const { return client_; }
  Result<InodeId> RootOf(const std::string& volume) const;
  Result<InodeId> Shelf(const std::string& volume, const std::string& shelf, bool create = false) const;

  // By its name if it has no inode. kNotFound if it is gone.
  Result<StoredItem> Find(Item item) const;
  // Makes the directory. It is ready once it has `data`.
  Result<StoredItem> Begin(Item item, const Order& order) const;
  Status Store(const StoredItem& stored) const;
  Status Limit(const StoredItem& stored) const;
  // Succeeds if it is gone. The janitor frees its space.
  Status Remove(const Item& item) const;
  // The same, unless it is ready or reported.
  Status Abandon(const StoredItem& stored) const;
  // The same for an entry of its directory.
  Status Discard(const Item& item, const std::string& entry) const;
  // After a final error. A reported item must keep its id and instant, so it stays. It is given up an hour
  // after its first, because its cut holds on to everything that the volume deletes.
  Status Fail(StoredItem stored) const;

 private:
  Result<InodeId> Directory(InodeId parent, const std::string& name, bool create) const;

  client::Client& client_;
};

}  // namespace cairn::csi
