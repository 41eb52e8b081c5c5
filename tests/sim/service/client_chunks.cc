// ClientNode: the chunks of a file that it writes. Where they are, their mutations, members in trouble, seals; in the order of
// client/data/{file_core,trouble,send_path,take_back,seal_path}.cc.
#include <algorithm>
#include <utility>

#include "client/session/convert.h"
#include "common/checksum.h"
#include "tests/sim/service/client_node.h"
#include "tests/sim/service/server_node.h"

namespace cairn::sim::service {

using replication::ChunkWriter;
using replication::Mutation;
using replication::MutationKind;

namespace {

constexpr int64_t kSilentMs = 600;     // a member that answers nothing for so long is left out
constexpr int64_t kSealGraceMs = 200;  // for the members beyond W
constexpr int64_t kSealAgainMs = 400;
constexpr int64_t kRepeatMs = 2'000;
constexpr int64_t kRetryMs = 300;
constexpr uint64_t kAnnounceAhead = 4;

bool EndsLease(StatusCode code) {
  return code == StatusCode::kLeaseLost || code == StatusCode::kStaleHandle || code == StatusCode::kNotFound ||
         code == StatusCode::kMayHaveCommitted;
}

}  // namespace

OpenChunk* ClientNode::FindChunk(InodeId inode, uint64_t lease, ChunkId id) {
  OpenFile& file = FileOf(inode);
  if (file.lease != lease) return nullptr;
  for (auto& [index, chunk] : file.chunks) {
    if (chunk.place.chunk == id && chunk.writer != nullptr) return &chunk;
  }
  return nullptr;
}

// --- Places ---

// What the master says about a chunk that is not being written here.
void ClientNode::InstallPlace(OpenFile& file, const client::ChunkPlace& place) {
  OpenChunk& chunk = file.Chunk(place.index);
  if (chunk.writer != nullptr) return;  // this client knows better
  // An answer from before the master heard of the seal.
  if (!place.sealed.epoch && chunk.place.chunk == place.chunk && chunk.place.sealed.epoch && chunk.place.sealed.epoch == place.config.epoch)
    return;
  if (chunk.Held() != (place.sealed.epoch ? place.sealed : place.config.base)) {
    chunk.sealed_durable = false;
    chunk.synced.clear();
  }
  CutChunk(file, chunk, place);
  chunk.length = place.length / kCellBytes;
  for (const uint64_t token : chunk.log) chunk.length = LengthAfter(chunk.length, token);
  chunk.place = place;
  chunk.place_known = true;
}

// A truncation may have been lost with its replicas' power after the master had recorded it: what lies behind it must not come to light.
void ClientNode::CutChunk(OpenFile& file, OpenChunk& chunk, const client::ChunkPlace& place) {
  std::optional<uint64_t> length;
  if (file.uncut_size != 0 && file.uncut_size / file.chunk_cells == place.index) {
    length = std::exchange(file.uncut_size, 0) % file.chunk_cells;
  } else if (chunk.place_known && chunk.place.chunk == place.chunk && chunk.place.sealed.epoch && place.sealed.epoch) {
    length = chunk.place.length / kCellBytes;
  }
  const bool more = place.allocated_bytes >= place.length + kBlockBytes;
  if (more) length = std::min(length.value_or(place.length / kCellBytes), place.length / kCellBytes);
  if (!length || (place.length / kCellBytes <= *length && !more)) return;
  world_.Mark("a chunk was cut before it was written to");
  chunk.log.push_front(ToToken({.client = node_, .number = next_number_++, .truncates = true, .first = *length}));
}

// True when the chunks from `first` to `last` are known.
bool ClientNode::KnowPlaces(OpenFile& file, uint64_t first, uint64_t last) {
  bool known = true;
  for (uint64_t index = first; index <= last; ++index) known = known && file.Chunk(index).place_known;
  if (known || file.asking_layout) return known;
  file.asking_layout = true;
  proto::Request request;
  request.mutable_layout()->set_inode(file.inode.value());
  request.mutable_layout()->set_first(first);
  request.mutable_layout()->set_count(static_cast<uint32_t>(last - first + 1));
  session_.Call(std::move(request), [this, inode = file.inode, lease = file.lease, shrinks = file.shrinks, first, last](
                                        const Status& status, const proto::Reply& reply) {
    OpenFile& mine = FileOf(inode);
    if (mine.lease != lease) return;
    mine.asking_layout = false;
    if (!status.ok() || mine.shrinks != shrinks) return;  // asked again when it is needed
    for (const client::ChunkPlace& place : client::FromProto(reply.layout().chunks())) InstallPlace(mine, place);
    for (uint64_t index = first; index <= last; ++index) {  // what the answer leaves out is a hole
      OpenChunk& chunk = mine.Chunk(index);
      if (chunk.place_known) continue;
      chunk.place_known = true;
      chunk.length = 0;
      for (const uint64_t token : chunk.log) chunk.length = LengthAfter(chunk.length, token);
    }
  });
  return false;
}

// Asks the master to place the chunk and, for a stream, those that follow; one that was sealed is opened again by a master that knows of that.
void ClientNode::Announce(OpenFile& file, uint64_t index) {
  OpenChunk& chunk = file.Chunk(index);
  if (index >= file.shrinking_from || chunk.announcing || chunk.WritableUnder(file.lease) || world_.now() < chunk.retry_at) return;
  const auto previous = index == 0 ? file.chunks.end() : file.chunks.find(index - 1);
  const bool stream = previous != file.chunks.end() && previous->second.writer != nullptr;
  uint64_t count = 1;
  chunk.announcing = true;
  while (stream && count < std::min(kAnnounceAhead, index) && index + count < file.shrinking_from) {
    OpenChunk& next = file.Chunk(index + count);
    if (next.announcing || next.WritableUnder(file.lease)) break;
    next.announcing = true;
    ++count;
  }
  if (count > 1) world_.Mark("several chunks were announced at once");
  SendAnnounce(file, index, count);
}

void ClientNode::SendAnnounce(OpenFile& file, uint64_t first, uint64_t count) {
  ++file.announces;
  struct Answers {
    int missing = 1;
    Status told;
    Status status;
    std::vector<client::ChunkPlace> places;
  };
  const auto answers = std::make_shared<Answers>();
  const auto done = [this, answers, inode = file.inode, lease = file.lease, shrinks = file.shrinks, first, count, seals = file.seals] {
    if (--answers->missing > 0) return;
    OpenFile& mine = FileOf(inode);
    if (mine.lease != lease) return;
    const Status& status = answers->status.ok() ? answers->told : answers->status;
    if (!status.ok()) {
      for (const proto::ChunkSeal& seal : seals) {  // unless it was cut off meanwhile
        if (std::any_of(mine.chunks.begin(), mine.chunks.end(), [&](const auto& each) { return each.second.place.chunk.value() == seal.chunk(); }))
          mine.seals.push_back(seal);
      }
    }
    OnAnnounced(mine, shrinks, first, count, status, answers->places);
  };
  if (!file.seals.empty()) {  // sizes are left to the ordinary commits
    ++answers->missing;
    proto::Request told;
    proto::InodeCommit* commit = told.mutable_write_back()->add_commits();
    commit->set_inode(file.inode.value());
    commit->set_lease(file.lease);
    commit->set_keep(proto::LEASE_WRITE);
    for (const proto::ChunkSeal& seal : std::exchange(file.seals, {})) *commit->add_seals() = seal;
    session_.Call(std::move(told), [answers, done](const Status& status, const proto::Reply&) {
      answers->told = status;
      done();
    });
  }
  proto::Request request;
  request.mutable_announce()->set_inode(file.inode.value());
  request.mutable_announce()->set_lease(file.lease);
  request.mutable_announce()->set_first(first);
  request.mutable_announce()->set_count(static_cast<uint32_t>(count));
  session_.Call(std::move(request), [answers, done](const Status& status, const proto::Reply& reply) {
    answers->status = status;
    answers->places = client::FromProto(reply.layout().chunks());
    done();
  });
}

void ClientNode::OnAnnounced(OpenFile& file, uint64_t shrinks, uint64_t first, uint64_t count, const Status& status,
                             const std::vector<client::ChunkPlace>& places) {
  --file.announces;
  if (EndsLease(status.code())) return LoseLease(file);
  // The file shrank meanwhile: these chunks may be gone, or have been placed after that. What the master holds open has to be known here.
  if (status.ok() && shrinks != file.shrinks) {
    world_.Mark("a file shrank while a chunk of it was announced");
    return SendAnnounce(file, first, count);
  }
  if (status.ok()) {
    for (const client::ChunkPlace& place : places) {
      if (place.index >= first && place.index < first + count) InstallPlace(file, place);
    }
  }
  for (uint64_t index = first; index < first + count; ++index) {
    const auto found = file.chunks.find(index);
    if (found == file.chunks.end()) continue;  // truncated away meanwhile
    OpenChunk& chunk = found->second;
    chunk.announcing = false;
    if (!chunk.WritableUnder(file.lease)) chunk.retry_at = world_.now() + (status.ok() && chunk.place.sealed.epoch ? 0 : kRetryMs);
  }
}

// --- Mutations ---

void ClientNode::Submit(OpenFile& file, OpenChunk& chunk) {
  if (chunk.log.empty() || chunk.index >= file.shrinking_from) return;
  if (chunk.writer == nullptr) {
    if (!chunk.WritableUnder(file.lease)) return Announce(file, chunk.index);
    replication::WriterOptions options;
    options.config = chunk.place.config;
    options.window_count = 1 + static_cast<uint32_t>(world_.Random(4));
    options.laggard_count = 2 + static_cast<uint32_t>(world_.Random(4));
    options.pending_count = 8;
    options.rules = rules_;
    if (!ValidateConfiguration(options.config).ok()) return world_.Fail("the master gave out a bad configuration");
    chunk.writer = std::make_unique<ChunkWriter>(chunk.place.chunk, options);
    chunk.sent.clear();
    chunk.progress.clear();
    chunk.sealing_since = 0;
    chunk.told = options.config.base.seq;
    if (file.chunks.size() > 1 && std::count_if(file.chunks.begin(), file.chunks.end(), [](const auto& each) { return each.second.Begun(); }) > 0)
      world_.Mark("several chunks of a file were open at once");
  }
  // Written behind: some at a time.
  while (!chunk.log.empty() && (file.recall || world_.Chance(400))) {
    const Result<uint64_t> seq = chunk.writer->Submit(100);
    if (!seq.ok()) break;
    const uint64_t token = chunk.log.front();
    chunk.sent[*seq] = token;
    chunk.log.pop_front();
    // The next chunks are placed before the stream gets there.
    if (FromToken(token).first + FromToken(token).cells > file.chunk_cells / 2) Announce(file, chunk.index + 1);
  }
  Pump(file, chunk);
}

void ClientNode::Pump(OpenFile& file, OpenChunk& chunk) {
  if (chunk.writer == nullptr) return;
  for (const ChunkWriter::Send& send : chunk.writer->TakeSends()) SendMutation(file, chunk, send);
  // Acknowledged: close would return now. Only while the lease is good: afterwards nobody is told anything.
  while (chunk.told < chunk.writer->done_seq()) {
    ++chunk.told;
    const auto token = chunk.sent.find(chunk.told);
    if (token != chunk.sent.end() && !FromToken(token->second).truncates && session_.LeasesValid())
      history_.OnAcknowledged(file.inode, token->second);
  }
}

void ClientNode::SendMutation(OpenFile& file, OpenChunk& chunk, const ChunkWriter::Send& send) {
  const uint64_t token = chunk.sent.at(send.seq);
  const Piece piece = FromToken(token);
  Mutation mutation;
  mutation.chunk = chunk.place.chunk;
  mutation.epoch = send.epoch;
  mutation.seq = send.seq;
  mutation.begin = send.begin;
  mutation.kind = piece.truncates ? MutationKind::kTruncate : MutationKind::kWrite;
  mutation.offset = piece.first * kCellBytes;
  mutation.length = piece.cells * kCellBytes;
  Server* server = servers_[send.server.value() - 1];
  const auto mine = [this, inode = file.inode, lease = file.lease, id = mutation.chunk] { return FindChunk(inode, lease, id); };
  const auto pump = [this, inode = file.inode](OpenChunk& found) { Pump(FileOf(inode), found); };
  world_.SendOrdered(
      node_, server->node(),
      [this, server, mutation, token, mine, pump] {
        server->Mutate(node_, mutation, token, [this, server, mutation, mine, pump](const Answer& answer) {
          world_.Send(server->node(), node_, [server, mutation, mine, pump, answer] {
            OpenChunk* found = mine();
            if (found == nullptr) return;
            found->writer->OnMutateReply(server->id(), mutation.epoch, mutation.seq, answer.status, answer.info);
            pump(*found);
          });
        });
      },
      [this, server, mine, pump] {
        OpenChunk* found = mine();
        if (found == nullptr) return;
        found->writer->OnDisconnect(server->id());
        world_.AfterOn(node_, 1 + static_cast<int64_t>(world_.Random(100)), [server, mine, pump] {
          OpenChunk* again = mine();
          if (again == nullptr) return;
          again->writer->OnConnect(server->id());
          pump(*again);
        });
      });
}

// --- Members in trouble ---

void ClientNode::DropSilent(OpenChunk& chunk) {
  ChunkWriter& writer = *chunk.writer;
  for (ServerId member : writer.config().members) {
    auto& [seen, since] = chunk.progress[member];
    const std::optional<uint64_t> acked = writer.acked_seq(member);
    if (since == 0 || acked != seen || acked.value_or(writer.config().base.seq) == writer.last_seq()) {
      seen = acked;
      since = world_.now();
    } else if (world_.now() - since > kSilentMs) {
      writer.OnError(member, Status(StatusCode::kTimeout, "no answer in 0.6 s"));
    }
  }
}

void ClientNode::ReportTrouble(OpenFile& file, OpenChunk& chunk) {
  ChunkWriter& writer = *chunk.writer;
  const bool fresh = !writer.TakeDrops().empty();
  const bool stuck = writer.below_quorum() || writer.fenced_by_quorum();
  if (chunk.taking_back || chunk.index >= file.shrinking_from) return;  // it is fenced now, or cut off
  if (!stuck && (writer.dropped().empty() || (!fresh && world_.now() - chunk.trouble_told < kRepeatMs))) return;
  if (stuck && (chunk.asking || world_.now() - chunk.trouble_told < kRetryMs)) return;
  if (fresh) world_.Mark("a member was dropped");
  chunk.trouble_told = world_.now();
  proto::Request request;
  proto::ChunkTroubleOp* op = request.mutable_chunk_trouble();
  op->set_inode(file.inode.value());
  op->set_chunk(chunk.place.chunk.value());
  op->set_epoch(writer.config().epoch.value());
  op->set_need_replacement(stuck);
  // Whoever was left out is asked back now and then, whether it answers again or not: not while the chunk is being sealed.
  const bool take_back = takes_back_ && !stuck && !chunk.asking && !writer.never_begun() && !writer.sealing() && world_.Chance(500);
  for (const replication::MemberProblem& problem : writer.dropped()) {
    proto::MemberTrouble* member = op->add_members();
    member->set_server(problem.server.value());
    if (problem.confirmed_seq) member->set_confirmed_seq(*problem.confirmed_seq);
    if (!take_back || world_.Chance(300)) ToProto(problem.status, member->mutable_status());
  }
  chunk.asking = stuck;
  chunk.taking_back = take_back;
  if (stuck) world_.Mark("a writer asked for a replacement");
  session_.Call(std::move(request), [this, inode = file.inode, lease = file.lease, id = chunk.place.chunk, stuck, take_back](
                                        const Status& status, const proto::Reply& reply) {
    OpenChunk* mine = FindChunk(inode, lease, id);
    if (mine == nullptr || (!stuck && !take_back)) return;
    const bool placed = status.ok() && reply.layout().chunks_size() > 0;
    if (take_back) {
      mine->taking_back = false;
      if (placed) world_.Mark("a member was taken back while its writer went on");
    } else {
      mine->asking = false;
    }
    if (placed) return Replace(FileOf(inode), *mine, client::FromProto(reply.layout().chunks(0)));
    if (take_back || !EndsLease(status.code())) return;
    world_.Mark("a writer learned that its lease is over");
    LoseLease(FileOf(inode));
  });
}

// The master activated another configuration: what lies beyond its base is sent again.
void ClientNode::Replace(OpenFile& file, OpenChunk& chunk, const client::ChunkPlace& place) {
  if (chunk.index >= file.shrinking_from || place.config.epoch <= chunk.writer->config().epoch) return;
  const Status status = chunk.writer->Reconfigure(place.config);
  world_.Trace(NodeName(node_) + " hears that chunk " + ToString(place.chunk) + " goes on at " +
               ToString(place.config.base) + " in epoch " + ToString(place.config.epoch));
  if (status.ok()) {
    world_.Mark("a writer went on in a new configuration");
    chunk.place = place;
    chunk.place.index = chunk.index;
    chunk.activated = true;
    chunk.sealing_since = 0;
    chunk.progress.clear();
    return Pump(file, chunk);
  }
  world_.Mark("a writer learned that acknowledged writes are lost");
  world_.Trace(NodeName(node_) + ": " + status.ToString());
  for (const auto& [seq, token] : chunk.sent) {
    if (!FromToken(token).truncates) history_.OnToldLost(file.inode, token);
  }
  // Of its other chunks some is under way. Only a new lease helps: the master finds out what became of it.
  GiveUpLease(file);
}

void ClientNode::OnReconfigured(const proto::Reconfigured& notice) {
  OpenFile& file = FileOf(InodeId(notice.inode()));
  if (OpenChunk* chunk = FindChunk(file.inode, file.lease, ChunkId(notice.layout().chunk())))
    Replace(file, *chunk, client::FromProto(notice.layout()));
}

// --- Closing ---

bool ClientNode::CloseChunk(OpenFile& file, OpenChunk& chunk, bool giving_back) {
  if (!chunk.log.empty() || chunk.taking_back) return false;  // taking back: the master may be ending the epoch
  if (!chunk.WritableUnder(file.lease)) return true;
  proto::ChunkSeal seal;
  seal.set_chunk(chunk.place.chunk.value());
  if (!chunk.Begun()) {
    if (!giving_back) return true;
    seal.set_never_begun(true);
    file.seals.push_back(seal);
    chunk.writer.reset();
    chunk.place_known = false;
    return true;
  }
  ChunkWriter& writer = *chunk.writer;
  if (!writer.idle() || writer.fenced_by_quorum()) return false;
  if (!writer.sealing()) {
    if (!writer.StartSeal().ok()) return false;
    chunk.sealing_since = world_.now();
    chunk.sealed_length = chunk.length;
  }
  SendSeal(file, chunk);
  if (!writer.sealed()) {
    // A seal whose answer was lost is sent again.
    if ((world_.now() - chunk.sealing_since) / kSealAgainMs > 0 && world_.Chance(100)) {
      for (ServerId member : writer.config().members) {
        writer.OnDisconnect(member);
        writer.OnConnect(member);
      }
    }
    return false;
  }
  if (!writer.seal_settled() && world_.now() - chunk.sealing_since < kSealGraceMs) return false;
  FinishSeal(file, chunk);
  return true;
}

void ClientNode::SendSeal(OpenFile& file, OpenChunk& chunk) {
  for (const ChunkWriter::SealSend& send : chunk.writer->TakeSealSends()) {
    Server* server = servers_[send.server.value() - 1];
    const auto mine = [this, inode = file.inode, lease = file.lease, id = chunk.place.chunk] { return FindChunk(inode, lease, id); };
    world_.SendOrdered(
        node_, server->node(),
        [this, server, id = chunk.place.chunk, send, mine] {
          server->Seal(id, send.stamp, [this, server, send, mine](const Answer& answer) {
            world_.Send(server->node(), node_, [send, mine, answer] {
              if (OpenChunk* found = mine()) found->writer->OnSealReply(send.server, send.stamp, answer.status);
            });
          });
        },
        [server, mine] {
          OpenChunk* found = mine();
          if (found == nullptr) return;
          found->writer->OnDisconnect(server->id());
          found->writer->OnConnect(server->id());
        });
  }
}

// From now on the chunk is only read here, until it is announced again.
void ClientNode::FinishSeal(OpenFile& file, OpenChunk& chunk) {
  const ChunkWriter& writer = *chunk.writer;
  const Stamp stamp = writer.seal_stamp();
  proto::ChunkSeal seal;
  seal.set_chunk(chunk.place.chunk.value());
  ToProto(stamp, seal.mutable_stamp());
  seal.set_length(chunk.sealed_length * kCellBytes);
  for (ServerId carrier : writer.carriers()) seal.add_carriers(carrier.value());
  if (!file.seals.empty()) world_.Mark("several chunks were sealed in one commit");
  file.seals.push_back(seal);
  chunk.sealed_durable = writer.durable_seq() >= writer.last_seq();
  chunk.synced.clear();
  chunk.place.sealed = stamp;
  chunk.place.length = seal.length();
  chunk.place.carriers = writer.carriers();
  chunk.activated = false;
  chunk.writer.reset();
}

}  // namespace cairn::sim::service
