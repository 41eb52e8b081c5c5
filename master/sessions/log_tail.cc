#include "master/sessions/log_tail.h"

#include <openssl/crypto.h>
#include <openssl/rand.h>

#include <algorithm>
#include <bit>
#include <cstring>

#include "common/check.h"
#include "common/log.h"
#include "master/log/commit_pipeline.h"
#include "master/log/metadata_log.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/sessions/session_registry.h"
#include "master/state/keys.h"
#include "master/state/state_machine.h"
#include "master/store/meta_store.h"
#include "proto/cairn/transactions.pb.h"

namespace cairn::master {
namespace {

constexpr std::string_view kKeyName = "master/tail_key";
constexpr std::string_view kStartsName = "master/starts";
constexpr std::string_view kForgetfulName = "master/forgetful";
constexpr size_t kStartsKept = 64;
constexpr size_t kMacBytes = 16;
constexpr size_t kEndsKept = 4096;  // of those that are on disk some stay until there are so many

void PutNumber(uint64_t number, std::string* text) {
  for (int shift = 56; shift >= 0; shift -= 8) text->push_back(static_cast<char>(number >> shift));
}
uint64_t NumberAt(std::string_view text, size_t at) {
  uint64_t number = 0;
  for (size_t i = 0; i < 8; ++i) number = number << 8 | static_cast<unsigned char>(text[at + i]);
  return number;
}

// What the names of a command led to, as its answer says.
std::vector<uint64_t> InodesOf(const proto::Reply& reply) {
  if (reply.has_entry()) return {reply.entry().attr().inode()};
  if (reply.has_transaction()) {
    proto::TransactionReply outcome;
    if (outcome.ParseFromString(reply.transaction())) return {outcome.resolved().begin(), outcome.resolved().end()};
  }
  if (!reply.has_remove()) return {};
  return {reply.remove().inode_attr().inode(), reply.remove().replaced_attr().inode()};
}

}  // namespace

SessionId SessionOf(const proto::LogCommand& command) {
  if (command.session() != 0) return SessionId(command.session());
  if (command.has_grant_write_lease()) return SessionId(command.grant_write_lease().session());
  if (command.has_open_session()) return SessionId(command.open_session().session());
  if (command.has_hold_open()) return SessionId(command.hold_open().session());
  return SessionId{};
}

Result<uint64_t> LogTail::Start(uint64_t wanted, uint64_t recovered_index) {
  std::string key = deps_.meta.Get(Family::kMeta, kKeyName).value_or("");
  if (key.empty()) {
    key.resize(32);
    if (RAND_bytes(reinterpret_cast<unsigned char*>(key.data()), static_cast<int>(key.size())) != 1) {
      return Status(StatusCode::kIoError, "no random numbers for the key of kept commands");
    }
    deps_.pipeline.Put(Family::kMeta, kKeyName, key);
  }
  hmac_.emplace(key);
  // Pairs of (incarnation, index at which it found the log to end), oldest first.
  const std::string starts = deps_.meta.Get(Family::kMeta, kStartsName).value_or("");
  for (size_t at = 0; at + 16 <= starts.size(); at += 16)
    recovered_[NumberAt(starts, at)] = NumberAt(starts, at + 8);
  incarnation_ = recovered_.empty() ? wanted : std::max(wanted, recovered_.rbegin()->first + 1);
  recovered_[incarnation_] = recovered_index;
  while (recovered_.size() > kStartsKept) recovered_.erase(recovered_.begin());
  std::string text;
  for (const auto& [start, index] : recovered_) {
    PutNumber(start, &text);
    PutNumber(index, &text);
  }
  deps_.pipeline.Put(Family::kMeta, kStartsName, text);
  may_have_been_lost_ = deps_.log.tail_may_be_missing();
  if (may_have_been_lost_) deps_.pipeline.Put(Family::kMeta, kForgetfulName, keys::Key(incarnation_));
  if (const auto forgetful = deps_.meta.Get(Family::kMeta, kForgetfulName)) forgetful_ = keys::NumberAt(*forgetful, 0);
  return incarnation_;
}

std::string LogTail::Mac(const proto::KeptCommand& kept) const {
  std::string text;
  PutNumber(kept.incarnation(), &text);
  PutNumber(kept.log_index(), &text);
  if (kept.bearer() != 0) PutNumber(kept.bearer(), &text);
  for (uint64_t inode : kept.inodes()) PutNumber(inode, &text);
  text += kept.refusal();
  text += kept.command();
  return hmac_->Of(text).substr(0, kMacBytes);
}

void LogTail::Keep(uint64_t log_index, const proto::LogCommand& command, const proto::Reply& reply) {
  if (deps_.log.durable_on_commit() || !hmac_) return;  // answered only when it is on disk
  if (!deps_.options.rules.Hold(ServiceRule::kTailKept)) return;
  const SessionId session = SessionOf(command);
  if (!session || command.has_open_session()) return;  // that is answered when it is on disk
  proto::KeptCommand kept;
  kept.set_incarnation(incarnation_);
  kept.set_log_index(log_index);
  command.SerializeToString(kept.mutable_command());
  const bool refused = reply.status().code() != 0;
  kept.set_refused(refused);
  if (refused) {
    reply.SerializeToString(kept.mutable_refusal());
  } else {
    for (uint64_t inode : InodesOf(reply)) kept.add_inodes(inode);
    if (command.new_inode() != 0 && reply.entry().attr().chunk_bytes() != 0) {
      proto::LogCommand made;  // serialized behind the command, it is merged into it
      made.set_new_chunk_bytes(reply.entry().attr().chunk_bytes());
      made.AppendToString(kept.mutable_command());
    }
  }
  kept.set_mac(Mac(kept));
  if (!refused || command.has_write_back()) KeepEnds(kept, command);  // of several files one may be refused
  outbox_[session].push_back(std::move(kept));
}

void LogTail::KeepEnds(const proto::KeptCommand& kept, const proto::LogCommand& command) {
  const uint64_t durable = deps_.pipeline.durable_index();
  if (command.has_grant_write_lease()) {
    const auto ended = ended_.find(InodeId(command.grant_write_lease().inode()));
    if (ended == ended_.end()) return;
    const std::shared_ptr<const proto::KeptCommand> before = std::move(ended->second);
    ended_.erase(ended);
    if (before->log_index() <= durable) return;
    proto::KeptCommand end = *before;
    end.set_bearer(command.grant_write_lease().session());
    end.set_mac(Mac(end));
    outbox_[SessionId(end.bearer())].push_back(std::move(end));
    return;
  }
  std::shared_ptr<const proto::KeptCommand> shared;
  const auto keep = [&](uint64_t inode) {
    if (shared == nullptr) shared = std::make_shared<const proto::KeptCommand>(kept);
    const bool fresh = ended_.insert_or_assign(InodeId(inode), shared).second;
    // Rarely, also while the disk stands still.
    if (fresh && ended_.size() >= kEndsKept && std::has_single_bit(ended_.size()))
      std::erase_if(ended_, [&](const auto& end) { return end.second->log_index() <= durable; });
  };
  if (command.has_end_write_lease()) keep(command.end_write_lease().inode());
  for (const proto::InodeCommit& commit : command.write_back().commits()) {
    if (commit.keep() != proto::LEASE_WRITE) keep(commit.inode());
  }
}

void LogTail::Attach(Outbox* outbox) {
  for (auto& [id, commands] : outbox_) {
    Session* session = deps_.sessions.Find(id);
    if (session == nullptr) continue;
    session->kept_index = std::max(session->kept_index, commands.back().log_index());
    if (session->channel == nullptr || !session->greeted) continue;  // answered when they are on disk
    proto::MasterMessage& message = outbox->FirstTo(session->channel);
    for (proto::KeptCommand& kept : commands) *message.add_kept() = std::move(kept);
  }
  outbox_.clear();
}

bool LogTail::Lost(const proto::KeptCommand& kept) const {
  // What its own incarnation logged survived up to where the next one found the log to end.
  const auto next = recovered_.upper_bound(kept.incarnation());
  return next != recovered_.end() && kept.log_index() > next->second;
}

bool LogTail::Parse(const proto::KeptCommand& kept, SessionId session, proto::LogCommand* command) const {
  const std::string mac = Mac(kept);
  if (kept.mac().size() != mac.size() || CRYPTO_memcmp(mac.data(), kept.mac().data(), mac.size()) != 0) {
    CAIRN_LOG(Warning, "session {}: a kept command with a wrong authentication code is ignored",
              session.value());
    return false;
  }
  return command->ParseFromString(kept.command()) && (kept.bearer() != 0 ? SessionId(kept.bearer()) : SessionOf(*command)) == session;
}

bool LogTail::Hold(const std::shared_ptr<SessionChannel>& channel, const proto::Hello& hello) {
  const SessionId session(hello.session());
  bool lost = held_.contains(session);
  for (const proto::KeptCommand& kept : hello.kept()) {
    proto::LogCommand command;
    if (!Lost(kept) || !Parse(kept, session, &command) || command.has_open_session()) continue;
    Brought& brought = brought_.try_emplace({kept.incarnation(), kept.log_index()}).first->second;
    brought = {std::move(command), kept};
    brought.kept.clear_command();
    lost = true;
  }
  // Also who brings nothing: its claims are decided by the log as it was, which others may still bring.
  if (!lost && !(deps_.log.tail_may_be_missing() && deps_.sessions.InGrace(deps_.time.now()))) return false;
  Held& held = held_[session];
  held.channel = channel;
  held.hello = hello;
  held.hello.clear_kept();
  return true;
}

bool LogTail::BringsLost(const proto::Hello& hello) const {
  return std::any_of(hello.kept().begin(), hello.kept().end(), [this](const proto::KeptCommand& kept) { return Lost(kept); });
}

bool LogTail::GrantsAnyOf(std::vector<InodeId> inodes) const {
  std::ranges::sort(inodes);
  return std::ranges::any_of(brought_, [&](const auto& entry) {
    return std::ranges::binary_search(inodes, InodeId(entry.second.command.grant_write_lease().inode()));
  });
}

bool LogTail::HoldUntilDurable(const std::shared_ptr<SessionChannel>& channel, Session* session, std::function<void()> again) {
  StopWaiting(session->id);
  if (session->kept_index <= deps_.pipeline.durable_index()) return false;
  waiting_[session->id] = channel.get();
  session->held = session->doomed.empty();  // a disk that stands still for long must not end it
  deps_.pipeline.WhenDurable(session->kept_index, [this, channel, id = session->id, again = std::move(again)] {
    const auto waiting = waiting_.find(id);
    if (waiting == waiting_.end() || waiting->second != channel.get()) return;
    StopWaiting(id);
    again();
  });
  return true;
}

void LogTail::StopWaiting(SessionId id) {
  if (waiting_.erase(id) == 0) return;
  Session* session = deps_.sessions.Find(id);
  if (session == nullptr || !session->held) return;
  session->held = false;
  deps_.sessions.Renew(*session, deps_.time.now());
}

void LogTail::Closed(const SessionChannel* channel) {
  const auto for_disk = std::find_if(waiting_.begin(), waiting_.end(), [channel](const auto& each) { return each.second == channel; });
  if (for_disk != waiting_.end()) StopWaiting(for_disk->first);
  // What it brought stays: it was acknowledged, whether the client comes again or not.
  for (auto& [session, held] : held_) {
    if (held.channel == nullptr || held.channel.get() != channel) continue;
    held.channel.reset();
    if (Session* waiting = deps_.sessions.Find(session)) deps_.sessions.MarkMissing(*waiting);
  }
}

bool LogTail::ApplyAgain(const Brought& brought) {
  const proto::LogCommand& command = brought.command;
  const proto::KeptCommand& kept = brought.kept;
  if (Session* session = deps_.sessions.Find(SessionId(command.session())))
    session->newest_request = std::max(session->newest_request, command.request_number());
  if (!kept.refused()) {
    const ApplyResult result = deps_.pipeline.ApplyAgain(command, [&kept](const proto::Reply& reply) {
      const std::vector<uint64_t> now = InodesOf(reply);
      return kept.inodes().empty() || std::equal(now.begin(), now.end(), kept.inodes().begin(), kept.inodes().end());
    });
    if (result.ok() || result.repeated) return true;
    CAIRN_LOG(Warning, "session {}, request {}: lost with the end of the log and refused now: {}",
              SessionOf(command).value(), command.request_number(), result.reply.status().message());
    return false;
  }
  if (kept.refusal().empty()) {  // kept for a master of before that was remembered
    deps_.pipeline.ApplyAgain(command, [](const proto::Reply&) { return true; });
    return true;
  }
  // What it was refused for may be missing now. Of a write-back the other files were not refused.
  proto::Reply refusal;
  if (!refusal.ParseFromString(kept.refusal())) return true;
  if (command.has_write_back()) {
    proto::LogCommand others = command;
    auto* commits = others.mutable_write_back()->mutable_commits();
    const auto refused = [&](const proto::InodeCommit& commit) {
      const auto& failures = refusal.write_back().failures();
      return std::any_of(failures.begin(), failures.end(), [&](const auto& failure) { return failure.inode() == commit.inode(); });
    };
    commits->erase(std::remove_if(commits->begin(), commits->end(), refused), commits->end());
    if (!commits->empty()) deps_.pipeline.ApplyAgain(others, [](const proto::Reply&) { return true; });
  }
  deps_.pipeline.RefuseAgain(command, std::move(refusal));
  return true;
}

std::vector<LogTail::Held> LogTail::Run() {
  size_t applied = 0;
  size_t lost = 0;
  for (auto& [place, brought] : brought_) {
    ++applied;
    if (ApplyAgain(brought)) continue;
    ++lost;
    const auto held = held_.find(SessionOf(brought.command));
    if (held != held_.end()) ++held->second.lost_commands;
  }
  brought_.clear();
  if (applied > 0) {
    CAIRN_LOG(Info, "{} unsynced metadata changes that a power cut had taken were replayed by {} sessions{}", applied,
              held_.size(), lost == 0 ? "" : "; " + std::to_string(lost) + " could not be applied any more");
  }
  std::vector<Held> ready;
  for (auto& [session, held] : held_) {
    if (Session* waiting = deps_.sessions.Find(session)) {
      waiting->held = false;  // lives on for a lease, unless it went again
      if (!waiting->missing && waiting->doomed.empty()) deps_.sessions.Renew(*waiting, deps_.time.now());
    }
    if (held.channel != nullptr) ready.push_back(std::move(held));
  }
  held_.clear();
  return ready;
}

}  // namespace cairn::master
