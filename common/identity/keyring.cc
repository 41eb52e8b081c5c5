#include "common/identity/keyring.h"

#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <utility>

#include "common/backoff.h"
#include "common/clock.h"
#include "common/identity/held_identity.h"
#include "common/identity/join_client.h"
#include "common/identity/local_identity.h"
#include "common/log.h"
#include "common/mutex.h"
#include "common/net/message_socket.h"
#include "common/threads.h"
#include "common/wrong_owner.h"

namespace cairn::identity {
namespace {

using Held = HeldIdentity::Ptr;
using security::Mode;

constexpr std::chrono::seconds kUpkeepInterval{1};
constexpr int64_t kUpkeepTimeoutMs = 3'000;
constexpr int64_t kMaxRenewalPauseNanos = 600 * kNanosPerSecond;
// A command dials several times in a row, and needs only one local certificate.
constexpr int64_t kLocalRecheckNanos = kNanosPerSecond / 4;

struct Dial {
  std::string address;
  int64_t timeout_ms = 0;
  std::function<bool()> give_up;
};

bool OpenToAll(const std::string& path, mode_t right) {
  struct stat found{};
  return stat(path.c_str(), &found) == 0 && (found.st_mode & right) != 0;
}

// A daemon's identity from a former system is there, but cannot be read.
std::string UnreadableIdentity(const std::string& role) {
  if (role != "chunkserver" && role != "gateway") return {};
  std::error_code error;
  for (std::filesystem::directory_iterator it(kMachineIdentities, error), end; !error && it != end;
       it.increment(error)) {
    if (!it->path().string().ends_with("-" + role)) continue;
    if (const std::string why = ExplainWrongOwner(it->path()); !why.empty())
      return ". If it has joined before: " + why;
  }
  return {};
}

Status NoIdentity(Purpose purpose) {
  const std::string role = purpose == Purpose::kChunkserver      ? "chunkserver"
                           : purpose == Purpose::kAdministration ? "admin"
                           : purpose == Purpose::kGateway        ? "gateway"
                           : geteuid() == 0                      ? "host"
                                                                 : "user --uid " + std::to_string(geteuid());
  return {
      StatusCode::kAccessDenied,
      "the cluster enforces security, and there is no identity for it here: run `cairn token create --role " +
          role + "` on a master's machine, then `cairn join TOKEN` on this one" + UnreadableIdentity(role)};
}

class ProcessKeyring final : public Keyring {
 public:
  ProcessKeyring(KeyringOptions options, std::vector<Identity> stored)
      : options_(std::move(options)),
        mode_(options_.enforced ? Mode::kEnforced : Mode::kOpen),
        stored_(std::move(stored)),
        cluster_(options_.cluster) {}

  ~ProcessKeyring() override {
    std::thread upkeep;
    {
      const MutexLock lock(mu_);
      stopping_ = true;
      upkeep.swap(upkeep_);
    }
    stopped_.NotifyAll();
    if (upkeep.joinable()) upkeep.join();
  }

  // So that a chunkserver serves before it has reached a master.
  Status HoldEvident() {
    const auto identity = Choose("");
    return identity && !MayBeOutranked(*identity) ? Adopt(nullptr, HeldIdentity::FromDisk(*identity)).status()
                                                  : Status::Ok();
  }

  Result<std::shared_ptr<const net::TlsContext>> ForMaster(const std::string& address, int64_t timeout_ms,
                                                           const std::function<bool()>& give_up) override {
    std::optional<proto::MasterProbe> unused;
    CAIRN_ASSIGN_OR_RETURN(const Held identity, Prepare({address, timeout_ms, give_up}, &unused));
    return identity ? identity->context : nullptr;
  }

  Result<proto::MasterProbe> Probe(const std::string& address, int64_t timeout_ms,
                                   const std::function<bool()>& give_up) override {
    if (const Held present = held(); present && !Due(present)) {
      auto probe = discovery::ProbeMasterWith(present->context, address, timeout_ms, give_up);
      if (probe.code() != StatusCode::kWrongCluster && probe.code() != StatusCode::kAccessDenied)
        return probe;
    }
    std::optional<proto::MasterProbe> plain;
    Result<Held> prepared = Prepare({address, timeout_ms, give_up}, &plain);
    // A master without metadata issues no certificate, but it runs and is worth waiting for.
    if (prepared.code() == StatusCode::kUnavailable && plain && !plain->leads() &&
        prepared.status().cause() != Cause::kOwnMasterDown) {
      plain->set_reason(prepared.status().message());
      return *plain;
    }
    CAIRN_ASSIGN_OR_RETURN(const Held identity, std::move(prepared));
    if (!identity && plain) return *plain;
    auto probe =
        discovery::ProbeMasterWith(identity ? identity->context : nullptr, address, timeout_ms, give_up);
    return probe.ok() ? probe : Explain(probe.status());
  }

  void Told(const std::string& address, Mode mode, bool over_tls) override {
    const MutexLock lock(mu_);
    if (mode == Mode::kEnforced && mode_ != mode && !leader_.empty())
      enforced_since_ns_ = SystemClock::Get()->NowNanos();
    if (over_tls || mode_ != Mode::kEnforced) mode_ = mode;
    shut_out_ = false;
    leader_ = address;
    if (address == probed_.first && !cluster_) cluster_ = probed_.second;
    if (mode != Mode::kOpen) StartUpkeep();
  }

  std::vector<std::string> NewMasters() override {
    const Held present = held();
    if (!present || present->local()) return {};
    WantRescan();
    std::vector<std::string> masters;
    for (const Identity& identity : stored()) {
      if (identity.directory == present->identity.directory &&
          identity.facts.principal.cluster == present->principal().cluster)
        masters = identity.masters;
    }
    const auto known = [&](const std::string& address) {
      return std::ranges::count(present->identity.masters, address) != 0;
    };
    std::erase_if(masters, known);
    return masters;
  }

  void Refused() override { refused_ = true; }
  Mode mode() const override { return shut_out_ ? Mode::kEnforced : mode_.load(); }
  int64_t enforced_since_ns() const override { return enforced_since_ns_; }

  std::shared_ptr<const net::TlsContext> context() const override {
    const Held present = held();
    return present ? present->context : nullptr;
  }

  std::optional<IdentityFacts> facts() const override {
    const Held present = held();
    if (!present) return std::nullopt;
    const Identity& own = present->identity;
    return IdentityFacts{own.facts.principal, own.name, own.directory, own.issuer_uid,
                         own.facts.expires_unix_seconds};
  }

  Status Explain(const Status& failure) const override {
    const Held present = held();
    // An open cluster's master just hangs up.
    const bool foreign =
        failure.code() == StatusCode::kWrongCluster || failure.cause() == Cause::kLostInHandshake;
    if (!present || present->local() || !foreign) return failure;
    return {failure.code(), failure.message() + " (the identity in use is " + present->identity.directory +
                                "; remove that directory if its cluster is gone or has a new authority)"};
  }

 private:
  Held held() const {
    const MutexLock lock(mu_);
    return held_;
  }

  Uuid own_cluster() const {
    const MutexLock lock(mu_);
    return cluster_;
  }

  bool Due(const Held& identity) const {
    return refused_ || SystemClock::Get()->NowNanos() >= identity->renew_ns ||
           SystemClock::Get()->WallNanos() >= identity->renew_wall_ns;
  }

  // Returns what is held afterwards, which is another thread's find if that replaced `before` first. An
  // identity in another cluster than ours is not kept: it serves one dial, to hear that master's refusal.
  Result<Held> Adopt(const Held& before, Result<Held> next) {
    if (!next.ok()) return next;
    const MutexLock lock(mu_);
    if (cluster_ && cluster_ != (*next)->principal().cluster) return next;
    if (held_ == before) held_ = *next;
    recheck_ns_ = SystemClock::Get()->NowNanos() + kLocalRecheckNanos;
    cluster_ = held_->principal().cluster;
    refused_ = false;
    return held_;
  }

  // Null: plaintext. `plain` is set if the master had to be probed.
  Result<Held> Prepare(const Dial& dial, std::optional<proto::MasterProbe>* plain) {
    const Held present = held();
    CAIRN_ASSIGN_OR_RETURN(Held identity, present ? Refresh(present, dial) : Find(dial, plain));
    if (!identity || identity->local() || !Due(identity)) return identity;
    const auto reply =
        AskMaster(dial.address, identity->context, identity->RenewalRequest(), dial.timeout_ms, dial.give_up);
    if (reply.ok()) return Adopt(identity, identity->Renewed(*reply));
    if (reply.code() == StatusCode::kAccessDenied) return reply.status();
    return identity;
  }

  Result<Held> Find(const Dial& dial, std::optional<proto::MasterProbe>* plain) {
    if (const auto identity = Choose(dial.address)) return HoldJoined(*identity, dial);
    CAIRN_ASSIGN_OR_RETURN(const proto::MasterProbe probe,
                           discovery::ProbeMaster(dial.address, dial.timeout_ms, dial.give_up));
    *plain = probe;
    Uuid cluster;
    Uuid::Parse(probe.cluster_id(), &cluster);
    const Mode hint = ModeFromWire(probe.security());
    if (hint != Mode::kOpen) WantRescan();
    if (const auto identity = Choose(dial.address, cluster)) return HoldJoined(*identity, dial);

    Result<Held> local = hint == Mode::kOpen ? Held() : FindLocal(dial);
    if (local.ok() ? *local != nullptr : local.code() != StatusCode::kAccessDenied) return local;
    if (const Uuid own = own_cluster(); own == cluster) {
      shut_out_ = hint == Mode::kEnforced;
    } else if (own && cluster && hint == Mode::kEnforced) {
      return Status(StatusCode::kWrongCluster,
                    "it serves cluster " + cluster.ToString() + ", not ours, " + own.ToString());
    }
    if (hint == Mode::kEnforced) return local.ok() ? NoIdentity(options_.purpose) : local.status();
    if (mode_ != Mode::kEnforced) return Held();
    return Status(StatusCode::kFailedPrecondition,
                  std::string("security was enforced, so plaintext is not used again: run `cairn join TOKEN` "
                              "here, or if the cluster is meant to be open, ") +
                      (options_.purpose == Purpose::kChunkserver
                           ? "remove index/SECURITY from each data directory and restart"
                           : "mount again"));
  }

  // Notices a new join into the same directory, or a local master's new authority.
  Result<Held> Refresh(const Held& present, const Dial& dial) {
    if (present->local()) {
      if (!Due(present) && SystemClock::Get()->NowNanos() < recheck_ns_) return present;
      auto next = HoldLocal(present, dial);
      return next.code() == StatusCode::kNotFound ? present : next;
    }
    WantRescan();
    for (const Identity& identity : stored()) {
      if (identity.directory != present->identity.directory || identity.own.key == present->identity.own.key)
        continue;
      // The new identity may have other volumes, so ours is kept until it is refused.
      if (identity.authority == present->identity.authority &&
          AskMaster(dial.address, present->context, present->RenewalRequest(), dial.timeout_ms, dial.give_up)
                  .code() != StatusCode::kAccessDenied)
        continue;
      if (auto next = Adopt(present, HeldIdentity::FromDisk(identity)); next.ok()) return next;
    }
    return present;
  }

  // Root on a master's machine stays an administrator after joining it as a host.
  bool MayBeOutranked(const Identity& identity) const {
    return options_.purpose == Purpose::kAdministration && options_.directory.empty() &&
           identity.facts.principal.role != security::Role::kAdmin;
  }

  Result<Held> HoldJoined(const Identity& identity, const Dial& dial) {
    if (MayBeOutranked(identity)) {
      for (const std::string& address : Masters(dial.address, identity.masters)) {
        const auto local = FetchLocalIdentity(address, options_.purpose, dial.timeout_ms, dial.give_up);
        if (!local.ok() || local->facts.principal.role != security::Role::kAdmin) continue;
        // Another user could listen on a stopped master's port, and claim a new authority.
        const bool trusted = local->issuer_uid == geteuid() || local->issuer_uid == 0U;
        if (local->authority == identity.authority ||
            (trusted && local->facts.principal.cluster == identity.facts.principal.cluster))
          return Adopt(nullptr, HeldIdentity::Fresh(*local));
      }
    }
    return Adopt(nullptr, HeldIdentity::FromDisk(identity));
  }

  // Any of the configured masters may be the one on this machine. Null: none is.
  Result<Held> FindLocal(const Dial& dial) {
    for (const std::string& address : Masters(dial.address, {})) {
      auto local = HoldLocal(nullptr, {address, dial.timeout_ms, dial.give_up});
      if (address != dial.address &&
          (local.code() == StatusCode::kUnavailable || local.code() == StatusCode::kTimeout)) {
        return Status(StatusCode::kUnavailable,
                      "this machine has no identity while its own master " + address +
                          " is down; start that, or run `cairn join TOKEN` here (" +
                          local.status().message() + ")",
                      {Cause::kOwnMasterDown});
      }
      if (local.code() != StatusCode::kNotFound) return local;
    }
    return Held();
  }

  Result<Held> HoldLocal(const Held& present, const Dial& dial) {
    CAIRN_ASSIGN_OR_RETURN(Identity next,
                           FetchLocalIdentity(dial.address, options_.purpose, dial.timeout_ms, dial.give_up));
    // Any user can listen on the port of a master that is down.
    const auto trusted = present ? present->identity.issuer_uid : options_.issuer_uid;
    if (present && next.authority == present->identity.authority) {
      // Sessions are bound to their principal, so a process that changed its uid keeps it until refused.
      if (!Due(present) || (next.facts.principal != present->principal() && !refused_)) return present;
      next.issuer_uid = trusted;
    } else if (const uint32_t uid = next.issuer_uid.value_or(0); trusted && uid != *trusted && uid != 0) {
      return Status(
          StatusCode::kNotPermitted,
          fmt::format("it runs as uid {}, but the master that was trusted ran as uid {}; if that is "
                      "intended, run `cairn join TOKEN` here and restart",
                      uid, *trusted));
    }
    return Adopt(present, HeldIdentity::Fresh(std::move(next)));
  }

  std::vector<std::string> Masters(const std::string& first, const std::vector<std::string>& more) const {
    std::vector<std::string> masters{first};
    AddMasters(options_.masters, &masters);
    AddMasters(more, &masters);
    return masters;
  }

  std::vector<Identity> stored() const {
    const MutexLock lock(mu_);
    return stored_;
  }

  std::optional<Identity> Choose(const std::string& address, std::optional<Uuid> probed = std::nullopt) {
    const MutexLock lock(mu_);
    if (probed && *probed) probed_ = {address, *probed};
    if (!options_.directory.empty()) return stored_.front();
    return ChooseIdentity(stored_, {.cluster = cluster_, .masters = Masters(address, {}), .probed = probed});
  }

  // Once a mount serves, the directories may lie on it, and the thread that reconnects must not wait for
  // them.
  void WantRescan() {
    {
      const MutexLock lock(mu_);
      rescan_wanted_ = !leader_.empty();
      if (rescan_wanted_) return StartUpkeep();
    }
    Rescan();
  }

  void Rescan() {
    auto found = FindIdentities(options_.directory, options_.purpose);
    const MutexLock lock(mu_);
    if (found.ok()) stored_ = *std::move(found);
  }

  void StartUpkeep() CAIRN_REQUIRES(mu_) {
    if (!stopping_ && !upkeep_.joinable()) upkeep_ = StartThread([this] { RunUpkeep(); });
  }

  void RunUpkeep() {
    pthread_setname_np(pthread_self(), "identity");
    Dial dial{.timeout_ms = kUpkeepTimeoutMs, .give_up = [this] { return stopping_.load(); }};
    for (bool first = true;; first = false) {
      bool rescan = false;
      {
        const MutexLock lock(mu_);
        if (!first && !stopping_) stopped_.WaitFor(mu_, kUpkeepInterval);
        if (stopping_) return;
        dial.address = leader_;
        rescan = std::exchange(rescan_wanted_, false) || !held_;
      }
      if (rescan) Rescan();
      std::optional<proto::MasterProbe> unused;
      if (const Held present = held(); !present) {
        (void)Find(dial, &unused);  // the next dial reports a failure
      } else if (Due(present) && SystemClock::Get()->NowNanos() >= retry_ns_) {
        NoteRenewal(Renew(present, dial));
      } else if (!first && !present->local() && std::exchange(noted_leader_, dial.address) != dial.address &&
                 std::ranges::count(present->identity.masters, dial.address) == 0) {
        (void)Renew(present, dial);  // only to store the masters' addresses
      }
    }
  }

  Status Renew(const Held& present, const Dial& dial) {
    const auto masters = Masters(dial.address, present->identity.masters);
    if (present->local()) {
      for (const std::string& address : masters) {
        (void)HoldLocal(present, {address, dial.timeout_ms, dial.give_up});
        if (held() != present) return Status::Ok();
      }
      return {StatusCode::kUnavailable, "no master on this machine issues one for " + present->identity.name};
    }
    CAIRN_ASSIGN_OR_RETURN(const MasterReply answer,
                           AskAnyMaster(masters, present->context, present->RenewalRequest(), dial.give_up));
    return Adopt(present, present->Renewed(answer.reply)).status();
  }

  void NoteRenewal(const Status& outcome) {
    pause_ns_ = outcome.ok() ? 0 : Backoff{kNanosPerSecond, kMaxRenewalPauseNanos}.Next(pause_ns_);
    retry_ns_ = SystemClock::Get()->NowNanos() + pause_ns_;
    if (!outcome.ok() && !stopping_)
      CAIRN_LOG(Warning, "the certificate was not renewed: {}; trying again", outcome.message());
  }

  const KeyringOptions options_;
  std::atomic<Mode> mode_;
  std::atomic<int64_t> enforced_since_ns_{0};
  std::atomic<int64_t> recheck_ns_{0};
  // There is no identity, and the last probe said enforced. A chunkserver that missed the switch must not go
  // on serving plaintext.
  std::atomic<bool> shut_out_{false};
  std::atomic<bool> refused_{false};
  std::atomic<bool> stopping_{false};

  // Of the upkeep thread.
  int64_t pause_ns_ = 0;
  int64_t retry_ns_ = 0;
  std::string noted_leader_;

  mutable Mutex mu_;
  CondVar stopped_;
  std::vector<Identity> stored_ CAIRN_GUARDED_BY(mu_);
  Held held_ CAIRN_GUARDED_BY(mu_);
  Uuid cluster_ CAIRN_GUARDED_BY(mu_);
  std::pair<std::string, Uuid> probed_ CAIRN_GUARDED_BY(mu_);  // the last address probed, and its cluster
  std::string leader_ CAIRN_GUARDED_BY(mu_);                   // empty until the first Told
  bool rescan_wanted_ CAIRN_GUARDED_BY(mu_) = false;
  std::thread upkeep_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace

Result<std::shared_ptr<Keyring>> Keyring::Open(KeyringOptions options) {
  options.directory = NamedDirectory(options.directory);
  CAIRN_ASSIGN_OR_RETURN(auto stored, FindIdentities(options.directory, options.purpose));
  if (!options.directory.empty() && options.cluster &&
      stored.front().facts.principal.cluster != options.cluster) {
    return Status(StatusCode::kWrongCluster, "our data belongs to cluster " + options.cluster.ToString() +
                                                 ", but the identity in " + options.directory + " does not");
  }
  for (const Identity& identity : stored) {
    if (OpenToAll(identity.directory, S_IXOTH) && OpenToAll(identity.directory + "/key.pem", S_IROTH))
      CAIRN_LOG(Warning, "other users can read {}/key.pem: give it mode 600", identity.directory);
  }
  auto keyring = std::make_shared<ProcessKeyring>(std::move(options), std::move(stored));
  CAIRN_RETURN_IF_ERROR(keyring->HoldEvident());
  return std::shared_ptr<Keyring>(std::move(keyring));
}

discovery::Prober ProberOf(const std::shared_ptr<Keyring>& keyring) {
  return keyring ? discovery::Prober(std::bind_front(&Keyring::Probe, keyring)) : discovery::ProbeMaster;
}

std::function<std::vector<std::string>()> NewMastersOf(const std::shared_ptr<Keyring>& keyring) {
  if (!keyring) return nullptr;
  return [keyring] { return keyring->NewMasters(); };
}

void EndIfPlaintextIsOver(const Keyring& keyring, net::MessageSocket& socket) {
  constexpr int kPolls = 20;
  constexpr int64_t kPollMs = 25;
  if (socket.tls() != nullptr || keyring.mode() == Mode::kOpen) return;
  for (int polls = 0; !keyring.context(); ++polls) {
    if (polls == kPolls || socket.AwaitInput(kPollMs)) return;
  }
  socket.Break({StatusCode::kUnavailable, "moving to TLS"});
}

}  // namespace cairn::identity
