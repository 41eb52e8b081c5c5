// The time against which the silence of sessions and chunkservers is measured.
//
// Silence counts only while the master listens. Messages that wait in the inbox have arrived, and after a
// pause of this process many may still be in the sockets, so peers get the length of the pause again.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>

namespace cairn::master {

class SilenceClock {
 public:
  explicit SilenceClock(int64_t lease_ns) : lease_ns_(lease_ns) {}

  void Start(int64_t now_ns) { heard_ns_ = taken_ns_ = now_ns; }
  // A round begins `pause_ns` after the last one.
  void OnRound(int64_t now_ns, int64_t pause_ns);
  // It has served `events`. At its start, the inbox had received `arrived` in all.
  void OnServed(int64_t now_ns, size_t events, uint64_t arrived);

  // Everything that arrived before this time has been taken from the inbox.
  int64_t taken_ns() const { return taken_ns_; }
  // The same, but it stands still after a pause, and falls at most six lease terms behind.
  int64_t heard_ns() const { return heard_ns_; }
  // True shortly after a pause of the master, when a peer that disconnects is not to blame.
  bool CatchingUp(int64_t now_ns) const { return now_ns < listens_again_ns_; }

 private:
  // How many events had arrived at a time.
  struct Backlog {
    uint64_t events = 0;
    int64_t since_ns = 0;
  };

  const int64_t lease_ns_;
  int64_t taken_ns_ = 0;
  int64_t heard_ns_ = 0;
  int64_t listens_again_ns_ = 0;
  uint64_t events_taken_ = 0;
  Backlog backlog_;
};

}  // namespace cairn::master
