// Sends the chunkservers their commands for copies of the metadata, and notes the answers in the table.
//
//   read a piece (own thread) -> wait until what it was read from is durable -> append it to each copy
//
// A chunkserver that fails a command is left alone for a while, and then listed again.
//
// Thread-safety: core thread only.
#pragma once

#include <future>
#include <memory>
#include <string>
#include <vector>

#include "common/worker_pool.h"
#include "master/copies/copy_table.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::master {

class AccessState;
class Commander;
class CommitPipeline;
class RoundClock;
class ServerRegistry;
class Timers;
struct CommandOutcome;
struct CoreOptions;
struct TermIdentity;

class CopySender {
 public:
  struct Deps {
    const CoreOptions& options;
    const TermIdentity& identity;
    const RoundClock& time;
    Timers& timers;
    const MetaStore& store;
    CommitPipeline& pipeline;
    const AccessState& access;
    const ServerRegistry& servers;
    Commander& commander;
  };

  CopySender(const Deps& deps, CopyTable* table) : deps_(deps), table_(*table) {}

  // It is up, its copies are known, and it has not just failed a command.
  bool Works(ServerId server) const;
  // Notes it if the copy can no longer be continued.
  void Classify(KnownCopy* copy) const;

  // Precondition of both: it is up and not busy.
  void List(ServerId server);
  void Remove(ServerId server, uint64_t copy);
  // Begins the next piece, if one is due and none is being read.
  void Feed();

 private:
  struct Target {
    ServerId server;
    uint64_t copy = 0;
    uint64_t offset = 0;
    proto::CopyPieceHeader header;
    std::string label;
    std::string piece;
  };
  struct Piece {
    CopyPosition from;
    CopyPosition next;
    int64_t read_ns = 0;
    std::vector<Target> targets;
    Status status;
    size_t unanswered = 0;
  };

  std::vector<std::string> Places() const;
  // The copies that get the next piece, and what they lack.
  std::shared_ptr<Piece> Choose() const;
  static Status Read(const MetaStore& store, const std::string& cluster_key, size_t max_bytes, Piece* piece);
  void AwaitReading(const std::shared_ptr<Piece>& piece);
  void Append(const std::shared_ptr<Piece>& piece);
  void NoteRefused(const Target& target, const CommandOutcome& outcome);
  void NoteAppended(const Piece& piece, const Target& target);
  void NoteListed(ServerId server, const proto::KeptCopies& kept);
  void Send(ServerId server, proto::MetadataCopyCommand command,
            std::function<void(const CommandOutcome&)> done);
  void NoteFailure(ServerId server, const Status& failure);

  const Deps deps_;
  CopyTable& table_;
  std::future<void> reading_;           // valid while a piece is read
  std::unique_ptr<WorkerPool> thread_;  // started for the first piece
};

}  // namespace cairn::master
