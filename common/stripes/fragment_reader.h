// Fetches the same range of several fragments. For one that is missing, damaged or slow it asks others, and
// decodes block by block.
//
// Errors: kCorrupt if the holders that answer have too little, kUnavailable if a silent one might help.
//
// Thread-safety: all methods may be called from any thread. They block.
#pragma once

#include <functional>
#include <map>
#include <utility>

#include "common/clock.h"
#include "common/mutex.h"
#include "common/net/data_client.h"
#include "common/stripes/erasure_code.h"
#include "common/stripes/stripe_format.h"

namespace cairn {

using FragmentPieces = std::array<net::SharedBytes, kMaxFragments>;

class FragmentReader {
 public:
  struct Ports {
    // Answers once, within a timeout of its own.
    std::function<void(const net::Peer&, const wire::ReadRequest&, net::DataClient::Callback)> read;
    std::function<void(ChunkId fragment, ServerId holder, uint64_t offset)> damaged;
    const Clock* clock;
  };
  // In whole blocks, at most wire::kMaxTransferBytes.
  struct Range {
    uint64_t offset;
    uint64_t length;
    Positions wanted;
    Positions excluded = {};  // never asked
  };

  explicit FragmentReader(Ports ports) : ports_(std::move(ports)) {}

  Result<FragmentPieces> Read(const proto::StripeLayout& layout, const Range& range);
  // Without decoding.
  Result<FragmentPieces> ReadAsStored(const proto::StripeLayout& layout, Range range);
  // The first `length` bytes, which all fragments have in common. `layout` needs no stripe.
  Result<wire::Bytes> ReadHeader(const proto::StripeLayout& layout, uint64_t length, Positions excluded);
  // A verified read of another server's replica, in order to encode it.
  Result<net::SharedBytes> ReadReplica(const proto::StripeLayout::Source& source,
                                       const wire::ReadRequest& request) const;
  void ReportDamage(const proto::StripeLayout& layout, size_t position, uint64_t offset) const;

 private:
  class Round;

  // The most promising first, and which of them are expected to answer.
  std::pair<std::vector<size_t>, Positions> Rank(const proto::StripeLayout& layout, const Range& range);
  void NoteLate(uint32_t server);
  Result<FragmentPieces> ReadInHalves(const proto::StripeLayout& layout, const Range& range);

  const Ports ports_;
  Mutex mu_;
  std::map<uint32_t, int64_t> late_until_ns_ CAIRN_GUARDED_BY(mu_);  // by server
};

}  // namespace cairn
