// The end of the log that a loss of power takes away comes back from the clients.
//
// A mutation is answered when it survives a crash of this process; the log is synced up to 50 ms later. What
// sessions caused in between travels to them as KeptCommand beside the reply: the command itself, with its
// ids, under a message authentication code. A client keeps it until durable_index covers it.
//
//   power is lost with the commands 951..1000 only in memory; the recovered log ends at 950
//   Hello of session A with 951, 953, .. -> held: nothing is answered while sessions are still missing
//   Hello of session B with 952, ..      -> all are here (or the grace period is over):
//   951, 952, 953, .. are applied in their order and synced, then the Hellos are answered
//
// After a crash of the process alone nothing that clients bring is newer than the log, and nothing is held.
// What is still missing then (a client died as well) is counted in HelloReply.lost_commands. So is a command whose names lead to other
// files without it. What had been refused is refused again, whatever it would find now.
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "common/ids.h"
#include "common/security/hmac.h"
#include "common/status.h"
#include "master/log/outbox.h"
#include "master/runtime/channels.h"
#include "proto/cairn/log.pb.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class CommitPipeline;
class MetaReader;
class MetadataLog;
class RoundClock;
class SessionRegistry;
struct CoreOptions;
struct Session;

class LogTail {
 public:
  struct Deps {
    const CoreOptions& options;
    const MetadataLog& log;
    const RoundClock& time;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    SessionRegistry& sessions;
  };

  explicit LogTail(const Deps& deps) : deps_(deps) {}

  // At the start, before anything is applied: where the recovered log ends, and the key. Writes both into the
  // transaction; they must be durable before the first command is kept. Answers the incarnation to use:
  // `wanted`, or higher if the clock went back.
  Result<uint64_t> Start(uint64_t wanted, uint64_t recovered_index);

  // A command was applied: remembered for the session that caused it, if one did.
  void Keep(uint64_t log_index, const proto::LogCommand& command, const proto::Reply& reply);
  // Puts what was remembered into the messages of this round, or into new ones.
  void Attach(Outbox* outbox);

  // Takes the lost commands out of a Hello. True: there were some, or others may still bring some, and the Hello is answered by Run.
  bool Hold(const std::shared_ptr<SessionChannel>& channel, const proto::Hello& hello);
  // What the session was given to keep on its last stream may not have arrived. True: not all of that is on disk; `again` is called when it
  // is, unless the new stream breaks before, or the session comes on another one.
  bool HoldUntilDurable(const std::shared_ptr<SessionChannel>& channel, Session* session, std::function<void()> again);
  // Whether the Hello holds commands that the log has lost.
  bool BringsLost(const proto::Hello& hello) const;
  // Whether a command that waits to be applied again grants the write lease of one of these inodes.
  bool GrantsAnyOf(std::vector<InodeId> inodes) const;
  void Closed(const SessionChannel* channel);
  bool HasHeld() const { return !held_.empty(); }
  // The term began with a log whose tail may be missing. Stays true when everybody is back:
  // whoever brought nothing may have seen what nobody brought.
  bool MayHaveBeenLost() const { return may_have_been_lost_; }
  // Whether that happened since incarnation `heard` of the master; 0: not known which one the client heard last.
  bool MayHaveForgotten(uint64_t heard) const { return heard == 0 ? may_have_been_lost_ : heard < forgetful_; }
  // Applies what was brought, in order. The Hellos to answer now are returned; lost_commands says for each
  // session how many of its commands could not be applied as they were before.
  struct Held {
    std::shared_ptr<SessionChannel> channel;
    proto::Hello hello;
    uint32_t lost_commands = 0;
  };
  std::vector<Held> Run();

 private:
  void StopWaiting(SessionId id);
  void KeepEnds(const proto::KeptCommand& kept, const proto::LogCommand& command);
  bool Lost(const proto::KeptCommand& kept) const;
  std::string Mac(const proto::KeptCommand& kept) const;
  bool Parse(const proto::KeptCommand& kept, SessionId session, proto::LogCommand* command) const;

  const Deps deps_;
  uint64_t incarnation_ = 0;
  uint64_t forgetful_ = 0;  // the last one that began with a log whose end may have been lost
  bool may_have_been_lost_ = false;
  mutable std::optional<security::HmacSha256> hmac_;  // from Start on
  std::map<uint64_t, uint64_t> recovered_;  // incarnation -> index at which its log was found to end
  std::map<SessionId, std::vector<proto::KeptCommand>> outbox_;
  // Ends of write leases that are not on disk. Whoever gets the next lease on the inode brings them, too: the one who gave it back may
  // never have heard that it was taken. One command ends those of many files.
  std::unordered_map<InodeId, std::shared_ptr<const proto::KeptCommand>> ended_;
  struct Brought {
    proto::LogCommand command;
    proto::KeptCommand kept;  // without the command
  };
  bool ApplyAgain(const Brought& brought);  // false: it could not be applied as it was before
  std::map<std::pair<uint64_t, uint64_t>, Brought> brought_;  // by incarnation and index
  std::map<SessionId, Held> held_;
  std::map<SessionId, const SessionChannel*> waiting_;  // for the disk
};

// The session that a command acts for; 0: the master's own doing.
SessionId SessionOf(const proto::LogCommand& command);

}  // namespace cairn::master
