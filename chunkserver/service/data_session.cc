#include "chunkserver/service/data_session.h"

#include <algorithm>
#include <map>
#include <string>
#include <type_traits>
#include <utility>

#include "chunkserver/cold/cold_reads.h"
#include "common/log.h"
#include "common/net/lanes.h"
#include "common/wire/compression.h"
#include "common/wire/relay.h"

namespace cairn::chunkserver {
namespace {

using net::Frame;
using net::FrameConnection;
using net::SharedBytes;
using wire::MessageType;

constexpr int64_t kSlowNanos = kNanosPerSecond;
constexpr size_t kBatchItemBytes = 128;
constexpr size_t kBatchBytes = 4096;  // beside its items, which bounds the number of batches too
// A connection's budget for reads is divided among the disks, but each needs enough to stream.
constexpr size_t kMaxReadShares = 8;
// Compressing more would hold up the other connections of the loop.
constexpr size_t kMaxCompressedOnLoopBytes = 32u << 10;

ChunkId ChunkOfItem(ChunkId chunk) { return chunk; }
ChunkId ChunkOfItem(const auto& item) { return item.chunk; }

// See AccessGate::Check.
Status RefusedItem() { return {StatusCode::kAccessDenied, "the master gave this identity no access token for the chunk"}; }
Status TooManyReads() { return {StatusCode::kResourceExhausted, "too many reads are queued at this chunkserver"}; }

// Spares the disk's one thread this work. It still finds and reports a mismatch.
bool FullBlocksMatch(const wire::MutateRequest& request, const SharedBytes& data) {
  const replication::Mutation& write = request.mutation;
  if (data.size() < kBlockBytes) return false;
  const std::span<const uint32_t> crcs = PayloadInbox::BlockCrcs(data);
  if (crcs.empty() || write.offset % kBlockBytes != 0) return FirstBadBlock(write.chunk, write.offset, data.bytes, request.checksums) < 0;
  for (size_t i = 0; i < crcs.size(); ++i) {
    if (BlockChecksumOfCrc(write.chunk, write.offset / kBlockBytes + i, crcs[i]) != request.checksums[i]) return false;
  }
  return true;
}

}  // namespace

DataSession::DataSession(net::EventLoop* loop, LoopStandIn* stand_in, const RequestHandler* handler, WorkerPool* readers,
                         Stager* stager, std::shared_ptr<StagingBudget> staging, SessionLimits limits, std::shared_ptr<void> slot,
                         std::function<void(FrameConnection&)> closed)
    : loop_(loop),
      stand_in_(stand_in),
      handler_(handler),
      readers_(readers),
      stager_(stager),
      limits_(limits),
      started_ns_(loop->clock()->NowNanos()),
      slot_(std::move(slot)),
      closed_(std::move(closed)),
      staged_(std::move(staging), limits.staging),
      reads_(limits.max_requests_in_work, limits.max_answer_bytes / std::min(handler->disks()->count(), kMaxReadShares)) {}

DataSession::~DataSession() = default;

void DataSession::OnFrame(FrameConnection& connection, Frame frame) {
  frame_began_ns_ = loop_->clock()->NowNanos();
  NoteClient(frame_began_ns_);
  const Status status = Admit(connection, frame);
  if (!status.ok()) {
    connection.Close(status);
    return;
  }
  UpdateReading(connection);
}

template <typename Item, typename Run>
void DataSession::RunBatch(FrameConnection& connection, const Frame& frame, const std::vector<Item>& items, Run run) {
  constexpr auto kAbsent = std::is_same_v<Item, wire::BeginItem> ? DiskSet::Absent::kPlace : DiskSet::Absent::kRefuse;
  struct Part {
    std::vector<Item> items;
    std::vector<size_t> places;
    std::vector<ChunkId> changed;
  };
  struct Join {
    Call call;
    wire::BatchReply reply;
    size_t parts_left = 0;
  };
  const auto join = std::make_shared<Join>(Join{Accept(connection, frame, kBatchBytes + items.size() * kBatchItemBytes)});
  join->reply.items.resize(items.size());
  std::map<uint32_t, Part> parts;
  for (size_t i = 0; i < items.size(); ++i) {
    const ChunkId chunk = ChunkOfItem(items[i]);
    const Result<uint32_t> disk = !chunk && access_.enforced() ? RefusedItem()
                                  : std::is_same_v<Item, ChunkId> ? RouteToEitherForm(chunk) : dispatcher_->Route(chunk, kAbsent);
    join->reply.items[i].info.chunk = chunk;
    join->reply.items[i].status = disk.status();
    if (!disk.ok()) continue;
    Part& part = parts[*disk];
    part.items.push_back(items[i]);
    part.places.push_back(i);
    if (!std::is_same_v<Item, ChunkId>) part.changed.push_back(chunk);
  }
  if (parts.empty()) return Finish(join->call, {wire::Encode(join->reply), {}});
  join->parts_left = parts.size();
  for (auto& [disk, part] : parts) {
    BatchDone done = [this, join, places = std::move(part.places)](wire::BatchReply reply) {
      for (size_t i = 0; i < places.size(); ++i) join->reply.items[places[i]] = std::move(reply.items[i]);  // no other part's
      dispatcher_->Deliver([this, join] {
        if (--join->parts_left == 0) Finish(join->call, {wire::Encode(join->reply), {}});
      });
    };
    const size_t bytes = part.items.size() * kBatchItemBytes;
    dispatcher_->Submit(disk, std::move(part.changed), bytes,
                        [run, own = std::move(part.items), done = std::move(done)](const Status& refusal) mutable {
                          if (refusal.ok()) {
                            run(std::move(own), std::move(done));
                            return nullptr;
                          }
                          wire::BatchReply reply;
                          for (const Item& item : own) reply.items.push_back({.status = refusal, .info = {.chunk = ChunkOfItem(item)}});
                          done(std::move(reply));
                          return nullptr;
                        });
  }
}

Status DataSession::Admit(FrameConnection& connection, Frame& frame) {
  const MessageType type = wire::Bare(static_cast<MessageType>(frame.header.type));
  if (!greeted_ && type != MessageType::kHello) {
    return Status(StatusCode::kMalformed, "the first message is not a greeting");
  }
  if (type != MessageType::kMutate && type != MessageType::kPush && !frame.data.empty()) {
    return Status(StatusCode::kMalformed, "data came with a message that takes none");
  }
  CAIRN_ASSIGN_OR_RETURN(const AccessGate::Verdict verdict, access_.Check(connection.tls(), frame, frame_began_ns_));
  if (!verdict.refusal.ok()) return Refuse(connection, frame, verdict);
  if (verdict.volume != 0) Brake(connection, limits_.access->brake().Charge(verdict.volume, verdict.bytes, frame_began_ns_));
  if (!greeted_) return Handle(connection, frame);
  CAIRN_ASSIGN_OR_RETURN(const bool taken, gate_->Take(frame));
  return taken ? Status::Ok() : Handle(connection, frame);
}

// A peer that lost its access after the greeting learns why at its next one. Until then it sees a broken connection, which does not
// cost a replica if it only has to come back over TLS.
Status DataSession::Refuse(FrameConnection& connection, const Frame& frame, const AccessGate::Verdict& verdict) {
  const auto type = static_cast<MessageType>(frame.header.type);
  if (!verdict.disconnect || type == MessageType::kHello)
    SendAnswer(connection, frame.header.type, frame.header.request_id, {wire::EncodeRefusal(type, verdict.refusal), {}});
  return verdict.disconnect ? verdict.refusal : Status::Ok();
}

// An open connection keeps its session alive, and a closed gate replies to nothing.
void DataSession::OpenGate(FrameConnection& connection) {
  const auto reply = [this, &connection](const wire::FrameHeader& request, wire::Bytes meta) {
    SendAnswer(connection, request.type, request.request_id, {std::move(meta), {}});
  };
  const auto post = [this, loop = loop_, weak = connection.weak_from_this()](std::function<void()> task) {
    loop->Post([this, weak, task = std::move(task)] {
      const auto link = weak.lock();
      if (link == nullptr || link->closed()) return;
      task();
      UpdateReading(*link);
    });
  };
  const net::TlsPeer* peer = connection.tls();
  const uint64_t owner = peer == nullptr || peer->principal.role == security::Role::kChunkserver ? 0 : peer->principal.id;
  gate_ = std::make_shared<RelayGate>(RelayGate::Ports{loop_->clock(), limits_.inbox, limits_.forwarder, reply, post, owner});
}

void DataSession::Expire(int64_t now_ns) {
  staged_.Expire(now_ns);
  if (greeted_) gate_->Expire();
}

Status DataSession::Handle(FrameConnection& connection, const Frame& frame) {
  switch (static_cast<MessageType>(frame.header.type)) {
    case MessageType::kHello:
      return Greet(connection, frame);
    case MessageType::kMutate: {
      CAIRN_ASSIGN_OR_RETURN(wire::MutateRequest request, wire::DecodeMutateRequest(frame.meta));
      Mutate(connection, frame, std::move(request), frame.data);
      return Status::Ok();
    }
    case MessageType::kMutateRelayed: {
      CAIRN_ASSIGN_OR_RETURN(wire::MutateRelayedRequest request, wire::DecodeMutateRelayedRequest(frame.meta));
      Mutate(connection, frame, std::move(request.mutate), frame.data);
      return Status::Ok();
    }
    case MessageType::kSeal: {
      CAIRN_ASSIGN_OR_RETURN(const wire::SealRequest request, wire::DecodeSealRequest(frame.meta));
      RunBatch(connection, frame, request.items, [this](auto part, const BatchDone& done) { done(handler_->Seal({std::move(part)})); });
      return Status::Ok();
    }
    case MessageType::kBegin: {
      CAIRN_ASSIGN_OR_RETURN(const wire::BeginRequest request, wire::DecodeBeginRequest(frame.meta));
      RunBatch(connection, frame, request.items, [this](auto part, const BatchDone& done) { done(handler_->Begin({std::move(part)})); });
      return Status::Ok();
    }
    case MessageType::kQuery: {
      CAIRN_ASSIGN_OR_RETURN(const wire::QueryRequest request, wire::DecodeQueryRequest(frame.meta));
      RunBatch(connection, frame, request.chunks, [this](auto part, const BatchDone& done) { done(handler_->Query({std::move(part)})); });
      return Status::Ok();
    }
    case MessageType::kRead:
      return Read(connection, frame);
    case MessageType::kExtents:
      return Extents(connection, frame);
    case MessageType::kDigests:
      return Digests(connection, frame);
    case MessageType::kFlush:
      return Flush(connection, frame);
    case MessageType::kStage:
      return Stage(connection, frame);
    case MessageType::kMutateStaged:
      return MutateStaged(connection, frame);
    case MessageType::kLocal:
      if (!frame.meta.empty()) return Status(StatusCode::kMalformed, "a question about local reads has no fields");
      Send(connection, frame, wire::Encode(limits_.local));
      return Status::Ok();
    default:
      break;
  }
  return Status(StatusCode::kMalformed, "unknown type of message " + std::to_string(frame.header.type));
}

Status DataSession::Greet(FrameConnection& connection, const Frame& frame) {
  CAIRN_ASSIGN_OR_RETURN(const wire::HelloRequest request, wire::DecodeHelloRequest(frame.meta));
  wire::HelloReply reply = handler_->Hello(request);
  if (reply.status.ok() && !greeted_ && request.name.ends_with(net::kLaneNameSuffix) && !limits_.count_as_lane())
    reply.status = Status(StatusCode::kUnavailable, "it takes no further data connections");
  Frame answered{.header = frame.header};
  if (reply.status.ok() && frame.header.request_id == wire::kCompressionOfferId) {
    answered.header.request_id = wire::kCompressionAcceptId;
    connection.EnableCompression(limits_.compression);
  }
  Send(connection, answered, wire::Encode(reply));
  name_ = request.name;
  for_copies_ = request.kind == wire::PeerKind::kChunkserver;
  // The refusal is sent before the connection ends.
  if (!reply.status.ok()) return reply.status;
  greeted_ = true;
  if (dispatcher_ == nullptr) {
    OpenGate(connection);
    // An open connection keeps its session alive.
    dispatcher_ = std::make_shared<DiskDispatcher>(loop_, stand_in_, handler_->disks(), slot_, [this, weak = connection.weak_from_this()] {
      if (const auto link = weak.lock(); link != nullptr && !link->closed()) UpdateReading(*link);
    });
  }
  connection.SetLimits(wire::kMaxMetaBytes, wire::kMaxDataBytes);
  CAIRN_LOG(Debug, "data plane: {} connected from {}", name_, connection.peer());
  return Status::Ok();
}

Status DataSession::Read(FrameConnection& connection, const Frame& frame) {
  CAIRN_ASSIGN_OR_RETURN(const wire::ReadRequest request, wire::DecodeReadRequest(frame.meta));
  // What is in memory takes less time than handing it over to another thread and back.
  const auto start = [this, request, compress = connection.compresses()]() -> StartedReply {
    const auto encode = [this, compress](ReadAnswer answer) {
      if (compress) answer.data = compressor_.Prepare(std::move(answer.data));
      return Reply{wire::Encode(answer.reply), std::move(answer.data), answer.reply.status.code()};
    };
    auto started = handler_->StartRead(request);
    if (auto* answer = std::get_if<ReadAnswer>(&started)) {
      if (!compress || answer->data.size() <= kMaxCompressedOnLoopBytes) return encode(std::move(*answer));
      return [encode, ready = std::move(*answer)] { return encode(ready); };
    }
    return [encode, rest = std::get<1>(std::move(started))] { return encode(rest()); };
  };
  const auto refuse = [](const Status& status) { return Reply{wire::Encode(wire::ReadReply{.status = status}), {}}; };
  const auto decode = [this, request, compress = connection.compresses()] {
    ReadAnswer answer = AnswerOf(limits_.cold->Read(request));
    return Reply{wire::Encode(answer.reply), compress ? compressor_.Prepare(answer.data) : answer.data, answer.reply.status.code()};
  };
  if (const Status possible = handler_->CheckRead(request); !possible.ok()) {
    Finish(Accept(connection, frame), refuse(possible));
  } else {
    AdmitRead({Accept(connection, frame), request.chunk, request.length + 2 * kBlockBytes, start, refuse, decode});
  }
  return Status::Ok();
}

Status DataSession::Digests(FrameConnection& connection, const Frame& frame) {
  CAIRN_ASSIGN_OR_RETURN(const wire::DigestsRequest request, wire::DecodeDigestsRequest(frame.meta));
  const auto encode = [](const wire::DigestsReply& reply) { return Reply{wire::Encode(reply), {}, reply.status.code()}; };
  const auto work = [=, this] { return encode(handler_->Digests(request)); };
  const auto decode = [=, this] {
    const Result<wire::DigestsReply> reply = limits_.cold->Digests(request);
    return encode(reply.ok() ? *reply : wire::DigestsReply{.status = reply.status()});
  };
  AdmitRead({Accept(connection, frame), request.chunk, request.length / wire::kDigestRangeBytes * sizeof(wire::Digest),
             [work] { return StartedReply(work); },
             [](const Status& status) { return Reply{wire::Encode(wire::DigestsReply{.status = status}), {}}; }, decode});
  return Status::Ok();
}

Status DataSession::Extents(FrameConnection& connection, const Frame& frame) {
  CAIRN_ASSIGN_OR_RETURN(const wire::ExtentsRequest request, wire::DecodeExtentsRequest(frame.meta));
  const auto encode = [](const wire::ExtentsReply& reply) { return Reply{wire::Encode(reply), {}, reply.status.code()}; };
  const auto work = [=, this] { return encode(handler_->Extents(request)); };
  const auto decode = [=, this] {
    const Result<wire::ExtentsReply> reply = limits_.cold->Extents(request);
    return encode(reply.ok() ? *reply : wire::ExtentsReply{.status = reply.status()});
  };
  AdmitRead({Accept(connection, frame), request.chunk, wire::kMaxExtents * sizeof(wire::DataRange),
             [work] { return StartedReply(work); },
             [](const Status& status) { return Reply{wire::Encode(wire::ExtentsReply{.status = status}), {}}; }, decode});
  return Status::Ok();
}

Result<uint32_t> DataSession::RouteToEitherForm(ChunkId chunk) {
  Result<uint32_t> disk = dispatcher_->Route(chunk, DiskSet::Absent::kRefuse);
  for (size_t position = 0; !disk.ok() && position < kMaxFragments && !IsFragment(chunk); ++position) {
    if (auto other = dispatcher_->Route(FragmentId(chunk, position), DiskSet::Absent::kRefuse); other.ok()) return other;
  }
  return disk;
}

void DataSession::EndRead(const std::shared_ptr<DiskRead>& read, Reply reply) {
  if (reply.code != StatusCode::kOk && read->decode && limits_.cold != nullptr && !IsFragment(read->chunk)) {
    const bool taken = limits_.cold->threads().TrySubmit([this, read, reply, decode = std::exchange(read->decode, nullptr)] {
      const Reply decoded = decode();
      dispatcher_->Deliver([this, read, answer = decoded.code == StatusCode::kUnknownChunk ? reply : decoded] { EndRead(read, answer); });
    });
    if (taken) return;
  }
  reads_.Finished(read->disk, read->bytes);
  Finish(read->call, std::move(reply));
}

void DataSession::AdmitRead(DiskRead admitted) {
  const auto read = std::make_shared<DiskRead>(std::move(admitted));
  const Result<uint32_t> disk = RouteToEitherForm(read->chunk);
  if (!disk.ok()) return Finish(read->call, read->refuse(disk.status()));
  read->disk = *disk;
  if (limits_.pace != nullptr && !for_copies_) limits_.pace->CountTraffic(*disk, read->bytes);
  if (!reads_.Add(*disk, read->bytes, [this, read] { StartRead(read); })) Finish(read->call, read->refuse(TooManyReads()));
}

void DataSession::StartRead(const std::shared_ptr<DiskRead>& read) {
  if (dispatcher_->Pending(read->chunk)) {
    // A read sees the changes that came before it. It is tried on a hung disk too.
    dispatcher_->Submit(read->disk, {}, 0, [this, read](const Status&) { return ContinueRead(read); });
  } else if (const auto completion = ContinueRead(read)) {
    completion();
  }
}

DiskDispatcher::Completion DataSession::ContinueRead(const std::shared_ptr<DiskRead>& read) {
  const auto completion = [this, read](Reply reply) -> DiskDispatcher::Completion {
    return [this, read, reply = std::move(reply)]() mutable { EndRead(read, std::move(reply)); };
  };
  StartedReply started = read->start();
  if (auto* reply = std::get_if<Reply>(&started)) return completion(std::move(*reply));
  const bool taken = readers_->TrySubmit(
      [this, completion, bytes = read->bytes, rest = std::get<1>(std::move(started))] { dispatcher_->Deliver(completion(rest()), bytes); },
      static_cast<int>(read->disk));
  return taken ? nullptr : completion(read->refuse(TooManyReads()));
}

Status DataSession::Flush(FrameConnection& connection, const Frame& frame) {
  CAIRN_ASSIGN_OR_RETURN(const wire::FlushRequest request, wire::DecodeFlushRequest(frame.meta));
  if (request.chunks.empty()) {
    FlushAll(Accept(connection, frame, kBatchBytes));
    return Status::Ok();
  }
  if (request.chunks.size() == 1) dispatcher_->HoldForSync(request.chunks.front());
  RunBatch(connection, frame, request.chunks, [this](auto part, BatchDone done) { handler_->Flush({std::move(part)}, std::move(done)); });
  return Status::Ok();
}

// The last queue to have applied the earlier changes starts the syncs.
void DataSession::FlushAll(const Call& call) {
  const size_t disks = handler_->disks()->count();
  const auto left = std::make_shared<std::atomic<size_t>>(disks);
  for (uint32_t disk = 0; disk < disks; ++disk) {
    dispatcher_->Submit(disk, {}, 0, [this, call, left](const Status&) {
      if (--*left > 0) return nullptr;
      handler_->Flush({}, [this, call](const wire::BatchReply& reply) {
        dispatcher_->Deliver([this, call, meta = wire::Encode(reply)] { Finish(call, {meta, {}}); });
      });
      return nullptr;
    });
  }
}

Status DataSession::Stage(FrameConnection& connection, const Frame& frame) {
  CAIRN_ASSIGN_OR_RETURN(wire::StageRequest request, wire::DecodeStageRequest(frame.meta));
  if (access_.enforced()) {  // a client must not choose whom this server dials
    for (wire::Carrier& carrier : request.carriers)
      carrier.address = limits_.forwarder == nullptr ? "" : limits_.forwarder->AddressOf(carrier.server);
  }
  if (const Status room = staged_.Reserve(request.length); !room.ok()) {
    Send(connection, frame, wire::Encode(wire::StageReply{.status = room}));
    return Status::Ok();
  }
  constexpr size_t kAnswerBytes = wire::kMaxTransferBytes / kBlockBytes * sizeof(uint32_t) + 64;
  stager_->Stage(request, [this, call = Accept(connection, frame, kAnswerBytes), request](StagedBytes staged) {
    dispatcher_->Deliver([this, call, request, staged = std::move(staged)]() mutable {
      wire::StageReply reply{.status = std::move(staged.status), .checksums = std::move(staged.checksums)};
      if (reply.status.ok()) {
        reply.token = staged_.Keep(request, std::move(staged.data), loop_->clock()->NowNanos());
      } else {
        staged_.Release(request.length);
      }
      Finish(call, {wire::Encode(reply), {}});
    });
  });
  return Status::Ok();
}

Status DataSession::MutateStaged(FrameConnection& connection, const Frame& frame) {
  CAIRN_ASSIGN_OR_RETURN(const wire::MutateStagedRequest request, wire::DecodeMutateStagedRequest(frame.meta));
  const std::optional<SharedBytes> bytes = staged_.Find(request.token, request.mutate.mutation);
  if (bytes) {
    Mutate(connection, frame, request.mutate, *bytes, [this, token = request.token](const wire::MutateReply& reply) {
      // A writer that has to send something before it again comes back for it.
      if (reply.status.code() != StatusCode::kSequenceGap) staged_.Drop(token);
    });
    return Status::Ok();
  }
  wire::MutateReply reply;
  reply.info.chunk = request.mutate.mutation.chunk;
  reply.status = Status(StatusCode::kNotFound, "nothing is staged under token " + std::to_string(request.token) +
                                                   " for this write to chunk " + ToString(reply.info.chunk));
  const Call call = Accept(connection, frame);
  LogMutation(call, request.mutate.mutation, reply.status);
  Finish(call, {wire::Encode(reply), {}});
  return Status::Ok();
}

void DataSession::Mutate(FrameConnection& connection, const Frame& frame, wire::MutateRequest request, SharedBytes data,
                         std::function<void(const wire::MutateReply&)> applied) {
  const replication::Mutation mutation = request.mutation;
  const size_t bytes = data.size();
  const Status possible = handler_->CheckMutation(request, data.bytes);
  const Result<uint32_t> disk =
      possible.ok() ? dispatcher_->Route(mutation.chunk, mutation.begin ? DiskSet::Absent::kPlace : DiskSet::Absent::kRefuse) : possible;
  auto answer = [this, call = Accept(connection, frame), mutation, bytes, received = frame.data.size(),
                 applied = std::move(applied)](wire::MutateReply reply) {
    reply.info.chunk = mutation.chunk;
    if (applied) applied(reply);
    LogMutation(call, mutation, reply.status);
    Finish(call, {wire::Encode(reply), {}}, reply.status.ok() ? bytes : received);
  };
  if (!disk.ok()) return answer({.status = disk.status()});
  if (limits_.pace != nullptr) limits_.pace->CountTraffic(*disk, bytes);
  request.full_blocks_verified = FullBlocksMatch(request, data);
  dispatcher_->Submit(*disk, {mutation.chunk}, bytes,
                      [this, request = std::move(request), data = std::move(data), answer = std::move(answer)](const Status& refusal) mutable {
                        wire::MutateReply reply = refusal.ok() ? handler_->Mutate(request, data.bytes) : wire::MutateReply{.status = refusal};
                        return [answer = std::move(answer), reply = std::move(reply)] { answer(reply); };
                      });
}

DataSession::Call DataSession::Accept(FrameConnection& connection, const Frame& frame, size_t answer_bytes) {
  answer_bytes_ += answer_bytes;
  return {shared_from_this(), connection.shared_from_this(), frame.header.type, frame.header.request_id, frame_began_ns_, answer_bytes};
}

void DataSession::Finish(const Call& call, Reply reply, size_t written_bytes) {
  answer_bytes_ -= call.answer_bytes;
  Count(call.type, call.id, call.began_ns, reply.data.size() + written_bytes);
  SendAnswer(*call.connection, call.type, call.id, std::move(reply));
}

void DataSession::Count(uint8_t type, uint64_t request_id, int64_t began_ns, uint64_t bytes) const {
  const int64_t now_ns = loop_->clock()->NowNanos();
  const int64_t took_ns = now_ns - began_ns;
  NoteClient(now_ns);
  if (type == static_cast<uint8_t>(MessageType::kMutateRelayed)) type = static_cast<uint8_t>(MessageType::kMutate);
  const bool named_better = type == static_cast<uint8_t>(MessageType::kMutate) ||
                            type == static_cast<uint8_t>(MessageType::kMutateStaged);  // by LogMutation
  if (took_ns >= kSlowNanos && !named_better) {
    CAIRN_LOG(Info, "slow: client={} id={} type={} bytes={} took_ms={}", name_, request_id, type, bytes,
              took_ns / kNanosPerMilli);
  }
  if (limits_.metrics != nullptr) limits_.metrics->Served(static_cast<MessageType>(type), took_ns, bytes, for_copies_);
}

void DataSession::LogMutation(const Call& call, const replication::Mutation& mutation, const Status& status) const {
  const int64_t took_ns = loop_->clock()->NowNanos() - call.began_ns;
  const bool slow = took_ns >= kSlowNanos;
  if (!slow && !LogEnabled(LogLevel::kDebug)) return;
  // The client that sent it logs the same chunk, epoch and seq (client/write/mutation_sender.cc).
  LogLine(slow ? LogLevel::kInfo : LogLevel::kDebug,
          fmt::format("{}client={} id={} chunk={} epoch={} seq={} mutate offset={} length={} took_ms={} {}",
                      slow ? "slow: " : "", name_, call.id, mutation.chunk.value(), mutation.epoch.value(), mutation.seq,
                      mutation.offset, mutation.length, took_ns / kNanosPerMilli, status.ToString()));
}

void DataSession::Send(FrameConnection& connection, const Frame& frame, wire::Bytes meta) {
  Count(frame.header.type, frame.header.request_id, frame_began_ns_, frame.data.bytes.size());
  SendAnswer(connection, frame.header.type, frame.header.request_id, {std::move(meta), {}});
}

void DataSession::SendAnswer(FrameConnection& connection, uint8_t type, uint64_t request_id, Reply reply) {
  connection.Send(type | wire::kReplyBit, request_id, SharedBytes::Own(std::move(reply.meta)), std::move(reply.data));
}

void DataSession::Brake(FrameConnection& connection, int64_t pause_ns) {
  if (pause_ns == 0 || std::exchange(braking_, true)) return;
  loop_->AddTimer(frame_began_ns_ + pause_ns, [this, weak = connection.weak_from_this()] {
    const auto link = weak.lock();
    if (link == nullptr || link->closed()) return;  // an open connection keeps its session alive
    braking_ = false;
    UpdateReading(*link);
  });
}

void DataSession::UpdateReading(FrameConnection& connection) {
  if (connection.closed()) return;
  while (greeted_ && !dispatcher_->blocked()) {
    const std::optional<RelayGate::Request> request = gate_->Next();
    if (!request) break;
    frame_began_ns_ = loop_->clock()->NowNanos();  // the wait for a relay is not this server's latency
    if (const Status status = Handle(connection, request->frame()); !status.ok()) return connection.Close(status);
  }
  while (connection.queued_bytes() < limits_.max_answer_bytes) {
    const ReadAdmission::Start start = reads_.Next();
    if (!start) break;
    start();
  }
  const size_t bytes = answer_bytes_ + connection.queued_bytes();
  const bool blocked = braking_ || (dispatcher_ != nullptr && dispatcher_->blocked());
  if (!connection.reading_paused()) {
    if (blocked || bytes >= limits_.max_answer_bytes) connection.PauseReading();
  } else if (!blocked && bytes <= limits_.max_answer_bytes / 2) {
    connection.ResumeReading();
  }
}

void DataSession::OnSendQueueShort(FrameConnection& connection) { UpdateReading(connection); }

void DataSession::OnClosed(FrameConnection& connection, const Status& why) {
  const bool nonsense = why.code() == StatusCode::kMalformed || why.code() == StatusCode::kVersionMismatch ||
                        why.code() == StatusCode::kResourceExhausted ||
                        why.code() == StatusCode::kWrongCluster;
  const std::string who = name_.empty() ? connection.peer() : name_ + " (" + connection.peer() + ")";
  if (nonsense) {
    CAIRN_LOG(Warning, "data plane: disconnected {}: {}", who, why.message());
  } else {
    CAIRN_LOG(Debug, "data plane: connection of {} ended: {}", who, why.message());
  }
  slot_.reset();
  staged_.Close();
  if (greeted_) gate_->Close();
  reads_.DropWaiting();
  const auto closed = std::move(closed_);
  closed_ = nullptr;
  if (closed) closed(connection);
}

}  // namespace cairn::chunkserver
