// Deletes what lifecycle rules say, as each bucket's owner, in one pass a day. The bucket's attribute
//
//   TIME GATEWAY [">" NEXT-KEY]
//
// keeps other gateways from repeating a pass, and lets them finish one that has stopped. Two at once do no
// harm.
//
// Thread-safety: one thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "common/metrics/metrics.h"
#include "s3/store/bucket_settings.h"
#include "s3/store/cluster.h"

namespace cairn::s3 {

class Expiry {
 public:
  struct Options {
    int64_t day_seconds = kDaySeconds;
    uint32_t umask = 022;
  };

  Expiry(Options options, Cluster* cluster, metrics::Registry* registry);

  // How often Run should be called.
  int64_t period_seconds() const { return std::max<int64_t>(1, options_.day_seconds / 144); }
  // Gives the buckets that are due turns, until all their passes have ended.
  Status Run();

 private:
  // Returns whether the pass goes on.
  Result<bool> TakeTurn(const Volume& owner, const std::string& bucket, const std::string& progress);
  // False if it cannot be stored for lack of room.
  Result<bool> NoteProgress(const Volume& owner, const std::string& bucket,
                            const std::optional<std::string>& next) const;
  // Returns where the next page begins; nullopt at the end.
  Result<std::optional<std::string>> ExpirePage(const Volume& owner, const std::string& bucket,
                                                const std::string& from);
  Result<bool> IsDue(const Volume& owner, const std::string& bucket, const Lifecycle& lifecycle,
                     const Entry& object) const;
  Status Delete(const Volume& owner, const std::string& bucket, std::span<const Entry> objects);
  Status AbortUploads(const Volume& owner, const std::string& bucket, const Lifecycle& lifecycle) const;
  void Skip(const std::string& path, const std::string& why);

  const Options options_;
  Cluster& cluster_;
  const std::string id_;
  metrics::Counter& examined_;
  metrics::Counter& expired_;
  metrics::Counter& skipped_;
  int64_t logged_ = 0;  // in this run
};

}  // namespace cairn::s3
