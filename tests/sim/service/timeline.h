// Orders the calls of all applications, and knows whether the faults so far excuse the loss of changes that
// were acknowledged but not synced (promise 3).
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "tests/sim/world.h"

namespace cairn::sim::service {

using Tick = uint64_t;
inline constexpr Tick kNever = UINT64_MAX;

// One life of a client.
struct Process {
  NodeId node = 0;
  Tick died = kNever;
};

// The bytes of files need the master too.
enum class KeptBy : uint8_t { kChunkservers, kMaster };

class Timeline {
 public:
  explicit Timeline(const World* world) : world_(*world) {}

  // Later than every tick before.
  Tick Now() { return ++now_; }

  void OnServerForgot() {
    ++servers_forgot_;
    server_forgot_ = Now();
  }
  // The end of its log went with its power.
  void OnMasterForgot() {
    master_forgot_ = Now();
    recovering_ms_ = master_forgot_ms_ = world_.now();
    LookAtTail();
  }
  // The master still waits for what clients bring back.
  void OnMasterRecovering() {
    recovering_ms_ = world_.now();
    recovering_ = now_ + 1;
  }
  // It has greeted a client.
  void OnNewMaster() { new_master_ = now_; }
  // It died, or its session ended or lapsed.
  void OnClientLost() {
    client_lost_ms_ = world_.now();
    client_lost_ = now_;
    LookAtTail();
  }

  // Every chunk is whole again.
  void OnHealed() { healed_ = now_; }

  // W is at least two, so one server that forgets loses nothing.
  Excuse AnyLoss(KeptBy kept = KeptBy::kChunkservers) const {
    return FirstExcuse(
        ExcuseIf(tail_lost_, Excuse::kLogEndLost),
        ExcuseIf(kept == KeptBy::kChunkservers && servers_forgot_ >= 2, Excuse::kServersForgot));
  }
  // Why a change that began then may be lost by now, so that a sync would come too late. Until the
  // replay, clients go on writing to chunks that the master has forgotten.
  Excuse LossOf(Tick began, KeptBy kept = KeptBy::kChunkservers) const {
    const Tick latest = std::max(
        {kept == KeptBy::kChunkservers ? server_forgot_ : 0, master_forgot_, tail_lost_ ? recovering_ : 0});
    return ExcuseIf(began < latest, AnyLoss(kept));
  }
  // Or so shortly before that the client may not have known.
  bool ClientLostSince(int64_t ms) const { return client_lost_ms_ && *client_lost_ms_ > ms - kTailMs; }
  bool ClientLostAfter(Tick tick) const { return client_lost_ >= tick; }
  bool ServerForgotSinceHealing() const { return server_forgot_ > healed_; }
  bool MasterForgotOrRecoveredSince(Tick tick) const {
    return master_forgot_ != 0 && std::max(master_forgot_, recovering_) > tick;
  }
  bool MasterForgotSince(Tick tick) const { return master_forgot_ > tick; }
  bool NewMasterSince(Tick tick) const { return new_master_ >= tick; }
  bool MasterForgotLately() const { return recovering_ms_ && world_.now() - *recovering_ms_ < kTailMs; }

  // A single master may lose power in this run, and so undo a change that it has shown but not answered.
  bool master_may_forget = false;
  bool restored = false;  // the metadata, from a backup

 private:
  static constexpr int64_t kTailMs =
      15'000;  // a disk stalls for up to 8 s, a session outlives its client by 4 s

  // Clients bring the end of the log back, unless they went at about the same time.
  void LookAtTail() {
    if (!master_forgot_ms_ || !client_lost_ms_) return;
    tail_lost_ |=
        *client_lost_ms_ > *master_forgot_ms_ - kTailMs && *client_lost_ms_ < *recovering_ms_ + kTailMs;
  }

  const World& world_;
  Tick now_ = 0;
  int servers_forgot_ = 0;
  Tick server_forgot_ = 0;
  Tick master_forgot_ = 0;
  Tick recovering_ = 0;
  Tick new_master_ = 0;
  Tick client_lost_ = 0;
  Tick healed_ = 0;
  std::optional<int64_t> master_forgot_ms_;
  std::optional<int64_t> recovering_ms_;
  std::optional<int64_t> client_lost_ms_;
  bool tail_lost_ = false;
};

}  // namespace cairn::sim::service
