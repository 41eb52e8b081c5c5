#include "common/replication/recovery.h"

#include <algorithm>
#include <utility>

#include "common/check.h"

namespace cairn::replication {
namespace {

// A replica on a read-only disk cannot begin. A sync gives it another disk, if its server has one.
bool MovesToAnotherDisk(const ReplicaInfo& info, Stamp base) { return info.read_only && base != Stamp{}; }

}  // namespace

Reconfiguration::Reconfiguration(ReconfigureInput input) : input_(std::move(input)) {
  Status valid = ValidateConfiguration(input_.old);
  CAIRN_CHECK(valid.ok(), valid.ToString());
  valid = ValidateConfiguration({input_.epoch, input_.members, input_.write_quorum, {}});
  CAIRN_CHECK(valid.ok(), valid.ToString());
  CAIRN_CHECK(input_.epoch > input_.old.epoch, "a configuration change needs a fresh epoch");
  for (ServerId server : input_.old.members) {
    Member member;
    member.server = server;
    member.in_old = true;
    member.in_new = std::ranges::contains(input_.members, server);
    member.lost = std::ranges::contains(input_.lost, server);
    members_.push_back(std::move(member));
  }
  for (ServerId server : input_.members) {
    if (std::ranges::contains(input_.old.members, server)) continue;
    Member member;
    member.server = server;
    member.in_new = true;
    members_.push_back(std::move(member));
  }
  for (ServerId server : input_.outside) {
    if (std::ranges::contains(input_.old.members, server)) continue;
    if (Find(server) == nullptr) members_.emplace_back().server = server;
    Find(server)->outside = true;
  }
  for (Member& member : members_) {
    if (IsAsked(member)) SendFence(member);
  }
  TryToChooseBase();
}

Reconfiguration::Member* Reconfiguration::Find(ServerId server) {
  for (Member& member : members_) {
    if (member.server == server) return &member;
  }
  return nullptr;
}

std::vector<ReconfigureAction> Reconfiguration::TakeActions() { return std::exchange(actions_, {}); }

uint32_t Reconfiguration::Required() const {
  if (!input_.rules.Hold(Rule::kActivateAtQuorum)) return 1;
  if (!input_.rules.Hold(Rule::kMoveKeepsCopies)) return input_.write_quorum;
  const uint32_t most = static_cast<uint32_t>(input_.members.size());
  return std::min(most, std::max(input_.write_quorum, input_.min_carriers));
}

// --- Fencing and the choice of the base
// -------------------------------------------------------------------------------

void Reconfiguration::SendFence(Member& member) {
  member.fence = Ask::kSent;
  actions_.push_back(FenceMember{member.server, input_.epoch});
}

void Reconfiguration::OnFenceReply(ServerId server, const Status& status, const ReplicaInfo& info) {
  Member* member = Find(server);
  if (member == nullptr || (!member->in_old && !member->outside)) return;
  highest_promise_ = std::max(highest_promise_, info.promised);
  const bool late = phase_ == Phase::kInstalling && base_damaged_;
  if ((phase_ != Phase::kFencing && !late) || member->fence == Ask::kAnswered) return;
  if (status.code() == StatusCode::kFenced) {
    return Fail(status.WithContext("fence of " + ToString(server) + " in epoch " + ToString(input_.epoch)));
  }
  if (!status.ok()) {
    member->fence = Ask::kError;
    member->problem = status;
    if (input_.accept_loss && status.code() == StatusCode::kIoError) member->lost = true;  // its disk failed
    return TryToChooseBase();
  }
  member->fence = Ask::kAnswered;
  member->info = info;
  member->problem = Status::Ok();
  if (!late) return TryToChooseBase();
  if (info.accepted == base_ && member->in_new && !info.corrupt) return SendBegin(*member);
  // Who has begun under e' is at the damaged base: a lower one needs another epoch, or stamps would repeat.
  Fail(Status(StatusCode::kUnavailable, ToString(server) + " answers now, with version " + ToString(info.accepted) + ", and the chosen version " +
                                            ToString(base_) + " has damaged blocks in every replica"));
}

// Whether the answer tells all that the member ever confirmed above `base`. See the header for amnesic ones.
bool Reconfiguration::Votes(const Member& member, Stamp base) const {
  if (!member.info.amnesic || !input_.rules.Hold(Rule::kAmnesiaDoesNotVote)) return true;
  const bool sealed_and_closed = input_.sealed != Stamp{} && !input_.open;
  if (sealed_and_closed && member.info.accepted >= input_.sealed) return true;
  // What lies below the record it may well have forgotten: whoever has that is waited for.
  return member.info.floor && *member.info.floor <= input_.old.epoch && base >= OnRecord();
}

Stamp Reconfiguration::OnRecord() const { return std::max(input_.sealed, input_.old.base); }

// R that have more than is on record, from epochs that it knows nothing of. What an amnesic one forgot may be on any server,
// since the members of its configuration are not on record.
bool Reconfiguration::LaterOnesSpeak() const {
  const auto unheard = [](const Member& member) { return IsAsked(member) && member.fence != Ask::kAnswered; };
  const bool all_answered = input_.outside_is_complete && std::ranges::none_of(members_, unheard);
  const auto later = std::count_if(members_.begin(), members_.end(), [&](const Member& member) {
    const Stamp has = member.info.accepted;
    if (member.info.amnesic && !all_answered) return false;
    // A client may have brought back a lease that it got after the move. The record then has that epoch, with the members of before.
    const bool leased_on_seal = all_answered && member.outside && input_.sealed != Stamp{} && input_.old.base == input_.sealed;
    const Epoch last_known = leased_on_seal ? input_.sealed.epoch : input_.old.epoch;
    return member.fence == Ask::kAnswered && has > OnRecord() && has.epoch > last_known && !DecidedAgainst(has);
  });
  return !input_.outside.empty() && later >= static_cast<std::ptrdiff_t>(ReadQuorum(input_.old));
}

// One outside has more than all members on record: their configuration was not the last one, and their word is not either.
const Reconfiguration::Member* Reconfiguration::LaterThan(Stamp reached) const {
  const auto later = std::find_if(members_.begin(), members_.end(), [&](const Member& member) {
    const Stamp has = member.info.accepted;
    return member.outside && member.fence == Ask::kAnswered && has > std::max(reached, OnRecord()) && has.seq > reached.seq &&
           has.epoch > input_.old.epoch && !DecidedAgainst(has);
  });
  return later == members_.end() ? nullptr : &*later;
}

// The base that the answers so far would give.
Stamp Reconfiguration::BestSoFar() const {
  const Member* best = Best(false);
  return best == nullptr ? Stamp{} : best->info.accepted;
}

// An interrupted attempt may have begun a newer epoch on the seal; the bytes are the same.
const Reconfiguration::Member* Reconfiguration::HolderOfLastSeal() const {
  if (!input_.seal_is_last) return nullptr;
  const Member* holder = nullptr;
  for (const Member& member : members_) {
    const Stamp has = member.info.accepted;
    if (member.fence != Ask::kAnswered || has < input_.sealed) continue;
    if (has.seq != input_.sealed.seq) return nullptr;  // contradicts the record: the full rule decides
    if (!member.info.corrupt && (holder == nullptr || has > holder->info.accepted)) holder = &member;
  }
  return holder;
}

uint32_t Reconfiguration::VotesOfDropped(Stamp base) const {
  if (base.epoch < input_.old.epoch && base != input_.old.base) return 0;  // its seq does not count the writer's mutations
  uint32_t votes = 0;
  for (const Member& member : members_) {
    const auto dropped = input_.dropped.find(member.server);
    if (!member.in_old || dropped == input_.dropped.end() || dropped->second > base.seq) continue;
    if (member.fence != Ask::kAnswered || !Votes(member, base)) ++votes;
  }
  return votes;
}

// Its holder must stay a member: those that are ahead can only go back to a stamp of the new epoch.
const Reconfiguration::Member& Reconfiguration::LowestSafe(const Member& best) const {
  const Member* lowest = &best;
  for (const Member& member : members_) {
    const Stamp has = member.info.accepted;
    if (!Counts(member) || !member.in_new || member.info.corrupt || DecidedAgainst(has)) continue;
    if (has < std::max(OnRecord(), input_.durable) || !NothingAcknowledgedAbove(has)) continue;
    if (has.seq < lowest->info.accepted.seq) lowest = &member;
  }
  return *lowest;
}

void Reconfiguration::TryToChooseBase() {
  if (phase_ != Phase::kFencing) return;
  const auto under_way = [](const Member& member) { return member.fence == Ask::kSent; };
  // Where the record does not bound the choice from below, a slow answer may be the only good one.
  const bool more_to_come = std::any_of(members_.begin(), members_.end(), under_way);
  if (input_.accept_loss && more_to_come) return;
  if (const Member* holder = HolderOfLastSeal()) {
    with_outside_ = true;
    return ChooseBase(*holder);
  }
  if ((input_.lowest_base || !input_.outside.empty()) && more_to_come) return;
  const bool later_ones_speak = LaterOnesSpeak();
  with_outside_ = later_ones_speak || input_.accept_loss;
  uint32_t answers = 0;
  uint32_t votes = 0;
  uint32_t unheard = 0;
  const Stamp reached = BestSoFar();
  for (const Member& member : members_) {
    if (!member.in_old) continue;
    if (member.fence == Ask::kAnswered) {
      ++answers;
      if (Votes(member, reached)) ++votes;
    } else if (!member.lost) {
      ++unheard;
    }
  }
  uint32_t read_quorum = ReadQuorum(input_.old);
  if (!input_.rules.Hold(Rule::kFenceQuorum)) read_quorum = 1;
  if (!input_.rules.Hold(Rule::kOldConfigGoverns))
    read_quorum = ReadQuorum({input_.epoch, input_.members, input_.write_quorum, {}});
  if (answers > 0 && !more_to_come) votes += VotesOfDropped(reached);
  const bool quorum_voted = votes >= read_quorum;
  const bool everybody_answered = unheard == 0 && answers >= read_quorum;
  const bool operator_decides = input_.accept_loss && unheard == 0;
  if (!quorum_voted && !everybody_answered && !operator_decides && !later_ones_speak) return;
  if (const Member* later = LaterThan(reached); later != nullptr && !with_outside_) {
    damaged_ = true;
    damage_ = ToString(later->server) + " is at " + ToString(later->info.accepted) + ", which is newer than the master's record, and " +
              std::to_string(ReadQuorum(input_.old)) + " servers with such a copy must answer to determine the newest version" +
              (later->info.amnesic ? "; after a power cut or a change of disks, all other servers must answer too" : "");
    return;
  }
  const Member* best = Best(false);
  if (best == nullptr || best->info.accepted < input_.sealed) {
    // Of all that answered only one with more than was decided holds what the record says. Better that than to wait for a server that is
    // down, or to lose it.
    if (const Member* with_more = Best(true); with_more != best) {
      if (std::any_of(members_.begin(), members_.end(), under_way)) return;
      best = with_more;
    }
  }
  if (best == nullptr) return ChooseBase(Member{});  // an operator gave up every copy: the chunk becomes empty
  if (IntactAt(best->info.accepted)) return ChooseBase(input_.lowest_base ? LowestSafe(*best) : *best);
  // Only damaged members have it. A lower one will do if nothing above it can have been acknowledged; answers under way may
  // prove that, or bring an intact copy.
  if (const Member* lower = BestIntact(); lower != nullptr && NothingAcknowledgedAbove(lower->info.accepted))
    return ChooseBase(*lower);
  if (std::any_of(members_.begin(), members_.end(), under_way)) return;
  ChooseBase(*best);
}

bool Reconfiguration::DecidedAgainst(Stamp stamp) const {
  return (stamp > input_.sealed && stamp.epoch < input_.decided_below) || FromBelowTheRecord(stamp);
}

// What an attempt left behind that was never activated, and had chosen a base below the record because too many had lost it. Its epoch is the
// highest, but whoever has come back since may know better. (Everybody else goes on from the record, also a writer whom the master forgot with
// the end of its log: the numbers tell.)
bool Reconfiguration::FromBelowTheRecord(Stamp stamp) const {
  if (stamp.epoch <= input_.old.epoch) return false;
  const bool sealed_since = input_.sealed.epoch >= input_.old.epoch;  // else what counts is where the configuration began, also after a loss
  return stamp.seq < (sealed_since ? input_.sealed : input_.old.base).seq;
}

const Reconfiguration::Member* Reconfiguration::Best(bool with_decided_against) const {
  const Member* best = nullptr;
  for (const Member& member : members_) {
    if (!Counts(member) || (DecidedAgainst(member.info.accepted) && !with_decided_against)) continue;
    const bool better = best == nullptr ||
                        (input_.rules.Hold(Rule::kHighestStamp) ? member.info.accepted > best->info.accepted
                                                                : member.info.accepted < best->info.accepted);
    if (better) best = &member;
  }
  return best;
}

const Reconfiguration::Member* Reconfiguration::BestIntact() const {
  const Member* best = nullptr;
  for (const Member& member : members_) {
    if (!Counts(member) || member.info.corrupt || DecidedAgainst(member.info.accepted)) continue;
    if (best == nullptr || member.info.accepted > best->info.accepted) best = &member;
  }
  return best;
}

bool Reconfiguration::IntactAt(Stamp stamp) const {
  return std::any_of(members_.begin(), members_.end(), [this, stamp](const Member& member) {
    return Counts(member) && member.info.accepted == stamp && !member.info.corrupt;
  });
}

// R members that never confirmed more leave at most W - 1 that may have.
bool Reconfiguration::NothingAcknowledgedAbove(Stamp stamp) const {
  const auto never_confirmed = [this, stamp](const Member& member) {
    return member.in_old && member.fence == Ask::kAnswered && Votes(member, stamp) && member.info.accepted <= stamp;
  };
  const bool later_has_more = std::any_of(members_.begin(), members_.end(), [this, stamp](const Member& member) {
    return member.outside && Counts(member) && member.info.accepted > stamp;
  });
  return !later_has_more && std::count_if(members_.begin(), members_.end(), never_confirmed) >=
         static_cast<std::ptrdiff_t>(ReadQuorum(input_.old));
}

bool Reconfiguration::RecordAllows(Stamp base) {
  if (input_.accept_loss || !input_.rules.Hold(Rule::kNeverBelowRecord)) return true;
  if (base < input_.durable) {
    damage_ = "the best replica that answered is at version " + ToString(base) + ", below the fsynced " +
              ToString(input_.durable);
    return false;
  }
  const Stamp recorded = OnRecord();
  if (base >= recorded) return true;
  uint32_t forgetful = 0;
  for (const Member& member : members_) {
    if (!member.in_old) continue;
    const bool amnesic = member.fence == Ask::kAnswered && member.info.amnesic;
    if (amnesic || (member.lost && member.fence != Ask::kAnswered)) ++forgetful;
  }
  if (forgetful >= input_.old.write_quorum) return true;
  damage_ = "the best replica that answered is at version " + ToString(base) + ", below the recorded " +
            ToString(recorded) + ", and only " + std::to_string(forgetful) +
            " servers lost power or are declared lost (" + std::to_string(input_.old.write_quorum) +
            " would explain it)";
  return false;
}

// When all who hold the base miss records or have bad blocks, nobody can be copied from until an operator accepts the loss. Exactly one is believed
// then: two such copies may differ although their stamps are equal.
ServerId Reconfiguration::CopyToTakeAsItIs() const {
  if (!input_.accept_loss) return {};
  const Member* taken = nullptr;
  for (const Member& member : members_) {
    if (member.in_old && !member.lost && member.fence != Ask::kAnswered) return {};  // it may be whole
    if (!Counts(member) || member.info.accepted != base_) continue;
    if (!member.info.corrupt && !member.info.missed) return {};
    if (member.in_new && (taken == nullptr || (taken->info.missed && !member.info.missed))) taken = &member;
  }
  return taken == nullptr ? ServerId{} : taken->server;
}

void Reconfiguration::ChooseBase(const Member& best) {
  const Stamp base = best.info.accepted;
  damaged_ = !RecordAllows(base);
  if (damaged_) return;
  // A live writer takes what lies up to the base for its own mutations, and does not send them any more. These are of somebody before it. It
  // has to be told before anybody begins on them: afterwards, under e', nobody could tell where they came from.
  if (input_.purpose == ReconfigurePurpose::kLiveWriter && base.epoch < input_.old.epoch && base.seq > input_.old.base.seq) {
    return Fail(Status(StatusCode::kLeaseLost, "chunk " + ToString(input_.chunk) + " has mutations up to " + ToString(base) + " from before epoch " +
                                                   ToString(input_.old.epoch) + ", whose writer began on " + ToString(input_.old.base)));
  }
  base_ = base;
  length_ = best.info.length;
  base_damaged_ = !IntactAt(base);
  taken_ = CopyToTakeAsItIs();
  // With a seal on record it was written and lost, which the record allowed: that becomes an empty chunk, not
  // no chunk.
  const bool recorded = input_.sealed != Stamp{} || input_.old.base != Stamp{};
  // Likewise if W members may have forgotten it: the writer's sync finds a loss only in a chunk's record.
  const auto forgetful = std::ranges::count_if(members_, [&](const Member& member) {
    return member.in_old && member.fence == Ask::kAnswered && !Votes(member, base);
  });
  const bool perhaps_lost = forgetful >= input_.old.write_quorum;
  if (base == Stamp{} && !recorded && !perhaps_lost && input_.purpose != ReconfigurePurpose::kLiveWriter) {
    phase_ = Phase::kNeverWritten;
    return;
  }
  phase_ = Phase::kInstalling;
  InstallAll();
}

// --- Bringing the new set to the base
// ---------------------------------------------------------------------------------

void Reconfiguration::InstallAll() {
  bool intact_source = false;
  for (const Member& member : members_) {
    intact_source |= member.in_new && member.fence == Ask::kAnswered && member.info.accepted == base_ &&
                     !member.info.corrupt;
  }
  for (Member& member : members_) {
    if (!member.in_new) continue;
    const bool known = member.fence == Ask::kAnswered;
    const bool stale = known && member.info.accepted != base_;
    const bool damaged = known && member.info.corrupt && intact_source;
    if (stale || damaged || MovesToAnotherDisk(member.info, base_)) {
      member.install = Install::kNeedsSync;
    } else {
      SendBegin(member);
    }
  }
  SendWaitingSyncs();
}

void Reconfiguration::SendBegin(Member& member) {
  if (taken_ && member.server != taken_) {
    member.install = Install::kNeedsSync;
    return SendWaitingSyncs();
  }
  member.install = Install::kBeginSent;
  actions_.push_back(BeginMember{member.server, input_.epoch, base_, member.server == taken_});
}

// The target of a sync is (e', base.seq), held by the new members that have begun. When the base is only on
// members that leave, the first of the new ones is brought to the base itself and begins then.
void Reconfiguration::SendWaitingSyncs() {
  std::vector<ServerId> sources = Carriers();
  const Stamp target = sources.empty() ? base_ : Target();
  if (sources.empty() && !taken_) sources = LeavingHolders();
  if (sources.empty()) return;
  for (Member& member : members_) {
    if (member.install != Install::kNeedsSync) continue;
    member.install = Install::kSyncSent;
    actions_.push_back(SyncMember{member.server, input_.epoch, target, length_, sources});
  }
}

std::vector<ServerId> Reconfiguration::LeavingHolders() const {
  std::vector<ServerId> holders;
  for (bool corrupt : {false, true}) {
    for (const Member& member : members_) {
      if ((member.in_new && !member.info.read_only) || member.fence != Ask::kAnswered || member.info.accepted != base_) continue;
      if (member.info.corrupt == corrupt) holders.push_back(member.server);
    }
  }
  return holders;
}

void Reconfiguration::OnBeginReply(ServerId server, const Status& status, const ReplicaInfo& info) {
  Member* member = Find(server);
  if (member == nullptr) return;
  highest_promise_ = std::max(highest_promise_, info.promised);
  if (member->install != Install::kBeginSent) return;
  if (status.ok() && info.accepted.epoch == input_.epoch && info.accepted >= Target()) {
    return OnInstalled(*member);
  }
  const bool stale =
      status.ok() || status.code() == StatusCode::kStaleReplica || status.code() == StatusCode::kUnknownChunk;
  if (!stale) return OnInstallError(*member, status, info);
  member->install = Install::kNeedsSync;
  member->problem = status;
  member->refused_base = true;
  if (phase_ == Phase::kInstalling && Holders().empty()) return FailForLostBase(server, status);
  SendWaitingSyncs();
}

void Reconfiguration::OnSyncReply(ServerId server, const Status& status, const ReplicaInfo& info) {
  Member* member = Find(server);
  if (member == nullptr) return;
  highest_promise_ = std::max(highest_promise_, info.promised);
  if (member->install != Install::kSyncSent) return;
  const bool sources_lack_it = status.code() == StatusCode::kUnknownChunk || status.code() == StatusCode::kStaleReplica;
  if (sources_lack_it && phase_ == Phase::kInstalling) return FailForLostBase(server, status);
  if (!status.ok()) return OnInstallError(*member, status, info);
  if (info.accepted.epoch == input_.epoch && info.accepted >= Target()) return OnInstalled(*member);
  if (info.accepted == base_) return SendBegin(*member);
  OnInstallError(*member,
                 Status(StatusCode::kStaleReplica,
                        "synced to " + ToString(Target()) + " but is at " + ToString(info.accepted)),
                 info);
}

void Reconfiguration::OnInstalled(Member& member) {
  member.install = Install::kDone;
  member.problem = Status::Ok();
  if (phase_ == Phase::kActivating || phase_ == Phase::kActive) {
    // A live writer moves on at once: who is late now is a laggard of the new epoch.
    if (input_.purpose != ReconfigurePurpose::kLiveWriter) {
      actions_.push_back(AddCarrier{member.server, Target()});
      SendWaitingSyncs();
    }
    return;
  }
  TryToActivate();
  if (phase_ == Phase::kInstalling || input_.purpose != ReconfigurePurpose::kLiveWriter) SendWaitingSyncs();
}

void Reconfiguration::OnInstallError(Member& member, const Status& status, const ReplicaInfo& info) {
  member.install = Install::kError;
  member.problem = status;
  if (status.code() == StatusCode::kFenced && phase_ == Phase::kInstalling) {
    Fail(status.WithContext("begin at " + ToString(member.server) + " in epoch " + ToString(input_.epoch)));
  }
}

void Reconfiguration::TryToActivate() {
  const std::vector<ServerId> carriers = Carriers();
  if (phase_ != Phase::kInstalling || carriers.size() < Required()) return;
  phase_ = Phase::kActivating;
  Activate activate;
  activate.config = {input_.epoch, input_.members, input_.write_quorum, base_};
  activate.stamp = Target();
  activate.length = length_;
  activate.sealed = input_.purpose != ReconfigurePurpose::kLiveWriter;
  activate.carriers = carriers;
  actions_.push_back(std::move(activate));
}

void Reconfiguration::OnActivated() {
  CAIRN_CHECK(phase_ == Phase::kActivating, "only what was given out can be activated");
  phase_ = Phase::kActive;
}

void Reconfiguration::RequireQuorumOnly() {
  CAIRN_CHECK(input_.purpose == ReconfigurePurpose::kLiveWriter, "other changes may remove copies that are still needed");
  input_.min_carriers = 0;
  TryToActivate();
}

// Those who had it lost their disks or their power since the fence. Asking again would not end.
void Reconfiguration::FailForLostBase(ServerId told_by, const Status& status) {
  Fail(Status(StatusCode::kUnavailable, "version " + ToString(base_) + " is no longer on the server that had it (" + ToString(told_by) + ": " + status.message() + ")"));
}

void Reconfiguration::Fail(Status status) {
  phase_ = Phase::kFailed;
  failure_ = std::move(status);
  actions_.clear();
}

// --- Members that come back, and what is told about the wait
// ----------------------------------------------------------

void Reconfiguration::OnMemberBack(ServerId server) {
  Member* member = Find(server);
  if (member == nullptr) return;
  if (phase_ == Phase::kFencing && IsAsked(*member) && member->fence != Ask::kAnswered) {
    SendFence(*member);
  }
  if (phase_ == Phase::kFailed || phase_ == Phase::kNeverWritten) return;
  if (phase_ == Phase::kInstalling && base_damaged_ && IsAsked(*member) && member->fence != Ask::kAnswered)
    return SendFence(*member);
  if (phase_ == Phase::kFencing || !member->in_new || member->install == Install::kDone) return;
  // After an activation under a live writer the member is out of date by the time it would be done.
  if (phase_ != Phase::kInstalling && input_.purpose == ReconfigurePurpose::kLiveWriter) return;
  if (MovesToAnotherDisk(member->info, base_)) {
    member->install = Install::kNeedsSync;
    return SendWaitingSyncs();
  }
  // Begin tells again where it stands; a begin on a replica that has begun is answered with its stamp.
  SendBegin(*member);
}

void Reconfiguration::Retry() {
  const bool fences = phase_ == Phase::kFencing || (phase_ == Phase::kInstalling && base_damaged_);
  for (Member& member : members_) {
    // Once the base is chosen, a fence that failed is no reason to start a copy anew that is under way.
    if ((fences && member.fence == Ask::kError) || member.install == Install::kError) OnMemberBack(member.server);
  }
}

void Reconfiguration::DeclareLost(ServerId server) {
  Member* member = Find(server);
  if (member == nullptr || !member->in_old || member->lost) return;
  member->lost = true;
  TryToChooseBase();
}

bool Reconfiguration::outstanding() const {
  return std::any_of(members_.begin(), members_.end(), [this](const Member& member) {
    if (phase_ == Phase::kFencing) return member.fence == Ask::kSent;
    return member.install == Install::kBeginSent || member.install == Install::kSyncSent;
  });
}

bool Reconfiguration::finished() const {
  if (phase_ == Phase::kFailed || phase_ == Phase::kNeverWritten) return true;
  if (phase_ != Phase::kActive) return false;
  return input_.purpose == ReconfigurePurpose::kLiveWriter || !outstanding();
}

std::vector<ServerId> Reconfiguration::Carriers() const {
  std::vector<ServerId> carriers;
  for (bool corrupt : {false, true}) {  // intact ones first: they are also the sources of syncs
    for (const Member& member : members_) {
      if (member.install == Install::kDone && member.info.corrupt == corrupt)
        carriers.push_back(member.server);
    }
  }
  return carriers;
}

std::vector<ServerId> Reconfiguration::Holders() const {
  std::vector<ServerId> holders;
  for (const Member& member : members_) {
    const bool said_so = member.fence == Ask::kAnswered && member.info.accepted == base_ && !member.refused_base;
    if (said_so || member.install == Install::kDone) holders.push_back(member.server);
  }
  return holders;
}

std::vector<ServerId> Reconfiguration::Failed() const {
  std::vector<ServerId> failed;
  for (const Member& member : members_) {
    if (member.install == Install::kError) failed.push_back(member.server);
  }
  return failed;
}

Copies Reconfiguration::BestCopies() const {
  const Member* best = BestIntact();
  if (best == nullptr || best->info.accepted == Stamp{}) return {};
  Copies copies{best->info.accepted, best->info.length, {}};
  for (const Member& member : members_) {
    if (Counts(member) && !member.info.corrupt && member.info.accepted == copies.stamp) copies.servers.push_back(member.server);
  }
  return copies;
}

std::string Reconfiguration::WaitReason() const {
  if (phase_ == Phase::kFailed || phase_ == Phase::kNeverWritten || phase_ == Phase::kActive) return {};
  if (phase_ == Phase::kActivating) return "the new replica set is being recorded";
  std::vector<MemberProblem> missing;
  uint32_t have = 0;
  const Stamp reached = BestSoFar();
  for (const Member& member : members_) {
    const bool fencing = phase_ == Phase::kFencing;
    if (fencing && member.outside && member.fence == Ask::kError) missing.push_back({member.server, member.problem});
    if (fencing ? !member.in_old : !member.in_new) continue;
    if (fencing ? member.fence == Ask::kAnswered : member.install == Install::kDone) {
      if (!fencing || Votes(member, reached)) {
        ++have;
      } else {
        missing.push_back({member.server, Status(StatusCode::kDamaged, member.info.read_only ? "answered, but its read-only disk may have lost writes"
                                                                                             : "answered, but lost power since")});
      }
    } else if (fencing && member.lost) {
      missing.push_back({member.server, Status(StatusCode::kUnavailable, "declared lost")});
    } else if (!member.problem.ok()) {
      missing.push_back({member.server, member.problem});
    } else {
      missing.push_back({member.server, Status(StatusCode::kTimeout, "has not answered yet")});
    }
  }
  if (phase_ == Phase::kFencing) {
    std::string reason = std::to_string(have) + " of the " + std::to_string(ReadQuorum(input_.old)) +
                         " answers required from the replicas of epoch " + ToString(input_.old.epoch);
    if (damaged_) reason = have >= ReadQuorum(input_.old) ? damage_ : damage_ + "; " + reason;
    return missing.empty() ? reason : reason + "; waiting for " + DescribeProblems(missing);
  }
  return std::to_string(have) + " of the " + std::to_string(Required()) + " replicas required are at version " +
         ToString(Target()) + "; waiting for " + DescribeProblems(missing);
}

}  // namespace cairn::replication
