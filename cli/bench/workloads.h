// The measurements of `cairn bench`.
//
// Thread-safety: one at a time in a directory.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "client/client.h"

namespace cairn::cli {

struct BenchPlace {
  client::Client& writer;
  client::Client& reader;  // another session, which has nothing cached
  client::Caller caller;
  InodeId directory;
  uint64_t most_bytes = 0;  // stored at a time, without replicas
  uint64_t most_files = 0;
  bool has_trash = false;
};

// Bytes or files per second.
struct BenchSpeeds {
  double write = 0;
  double read = 0;
  double remove = 0;  // only of small files
};

struct ServerSpeeds {
  BenchSpeeds median;
  size_t samples = 0;
  std::string outlier;  // how it falls behind the others; empty: it does not
};

// Each runs for about `seconds`, and deletes its files unless it fails.
Result<BenchSpeeds> BenchStreams(const BenchPlace& place, size_t streams, double seconds);
Result<BenchSpeeds> BenchSmallFiles(const BenchPlace& place, size_t threads, double seconds);
// The directory's policy must have one replica, so that each file measures the server that it lands on.
Result<std::map<ServerId, ServerSpeeds>> BenchServers(const BenchPlace& place, double seconds);
void MarkOutliers(std::map<ServerId, ServerSpeeds>& servers);

}  // namespace cairn::cli
