// Applies the log to a store, a page at a time, checking sequence numbers and the checksum chain.
//
// Thread-safety: one thread at a time, and nobody else may commit to the store during a call.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "master/replication/log_client.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

class Follower {
 public:
  Follower(LogClient* client, MetaStore* store) : client_(*client), store_(*store) {}

  // Applies the next page of the log that ends at `end`. True: the store has reached `end`. Errors:
  //   kUnavailable         etcd did not answer
  //   kSequenceGap         the next batch was trimmed
  //   kFailedPrecondition  the store is ahead of the log, or differs from it
  //   kVersionMismatch     the next batch needs a newer program
  //   kNoSpace             the store's disk is full
  // These leave the store intact. Any other error is the store's, and ends the process.
  Result<bool> Advance(const proto::LogPosition& end);

 private:
  // The parts read so far of the batch after `base`.
  struct Partial {
    std::string base;  // a serialized LogPosition
    uint32_t parts = 0;
    std::string data;
  };

  Result<std::vector<KvPair>> ReadPage(const proto::LogPosition& at, const proto::LogPosition& end);
  // Adds a part. After the last one, adds the batch to `txn` and moves `at`.
  Status Take(const KvPair& pair, proto::LogPosition* at, MetaTxn* txn);
  Status CheckEnd(const proto::LogPosition& at, const proto::LogPosition& end) const;

  LogClient& client_;
  MetaStore& store_;
  Partial partial_;
  bool last_read_failed_ = false;
};

}  // namespace cairn::master
