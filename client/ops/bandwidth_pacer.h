// Makes reads and writes wait for their volume's bandwidth limit, which the master shares out among all
// clients.
//
// Calls wait before they touch a file, so write-back and recalls are never slowed. Small calls are added up,
// and the one that fills a batch waits for all of them. Without a master, nothing waits.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <map>

#include "client/cache/lease_cache.h"
#include "client/files/handle_table.h"
#include "client/session/session.h"
#include "common/mutex.h"

namespace cairn::client {

class BandwidthPacer {
 public:
  BandwidthPacer(Session* session, LeaseCache* cache, HandleTable* handles, const Clock* clock)
      : session_(session), cache_(cache), handles_(handles), clock_(clock) {}

  // These fail only with kInterrupted.
  Status BeforeRead(Handle handle, uint64_t offset, uint64_t length);
  Status BeforeWrite(Handle handle, uint64_t length);
  // Returns how much of `length` to copy in this call.
  Result<uint64_t> BeforeCopy(Handle from, uint64_t offset, Handle to, uint64_t length);

 private:
  struct Account {
    uint64_t bytes_per_second = 0;  // 0: no limit, or not known yet
    int64_t known_until_ns = INT64_MIN;
    uint64_t unpaid_bytes = 0;
  };

  // Null if there is nothing to wait for.
  FilePtr FileOf(Handle handle);
  uint64_t BytesPresent(OpenFile& file, uint64_t offset, uint64_t length);
  // Both return the limit of the file's volume, or 0.
  Result<uint64_t> Charge(OpenFile& file, uint64_t bytes);
  uint64_t AwaitGrants(OpenFile& file, uint64_t* bytes, uint64_t known_rate);  // leaves the unpaid bytes

  Session* const session_;
  LeaseCache* const cache_;
  HandleTable* const handles_;
  const Clock* const clock_;
  Mutex mu_;
  std::map<uint64_t, Account> accounts_ CAIRN_GUARDED_BY(mu_);  // by volume; bounded
};

}  // namespace cairn::client
