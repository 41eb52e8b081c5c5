// How long clients wait for one chunkserver, from the sums that its heartbeats carry; and how much longer than usual, which is what
// moves yield to.
//
// "Usual" is what a request takes when nothing is in its way. It follows quicker requests within seconds and slower ones only within
// minutes: moves that make everything slow do not become the measure, and a load that stays slow although moves are at their lowest
// rate is not their doing.
//
// Thread-safety: none; one owner.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "common/ids.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::master {

class LatencyWatch {
 public:
  enum Kind : size_t { kRead, kWrite, kSync };
  static constexpr size_t kKinds = 3;

  // `traffic`: sums since the process of the server started.
  void Update(const proto::Traffic& traffic, int64_t now_ns);
  // Mean of the last seconds, in milliseconds; 0: clients asked for none, or too few to tell.
  double RecentMs(Kind kind) const { return kinds_[kind].recent_ms; }

  // How many times as long as usual the worst kind takes. A few milliseconds more or less never count.
  struct Slowdown {
    double times = 0;
    std::string text;  // "a sync takes 85 ms, usually 6 ms"
  };
  Slowdown Now() const;

 private:
  struct OfKind {
    uint64_t count = 0, nanos = 0;  // sums at the end of the last window
    int64_t since_ns = 0;           // its end; 0: none yet
    double recent_ms = 0;
    double usual_ms = 0;
  };
  static void Add(OfKind* kind, uint64_t count, uint64_t nanos, int64_t now_ns);

  std::array<OfKind, kKinds> kinds_;
};

// Which servers are much slower than the median, and how much. Of two nobody can say.
std::map<ServerId, std::string> SlowServers(const std::map<ServerId, const LatencyWatch*>& servers);

}  // namespace cairn::master
