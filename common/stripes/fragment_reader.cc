#include "common/stripes/fragment_reader.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <deque>
#include <optional>

#include "common/wire/read_reply.h"

namespace cairn {
namespace {

constexpr std::chrono::milliseconds kFragmentPatience{300};
constexpr int64_t kLateHolderNanos = 5 * kNanosPerSecond;

const proto::StripeLayout::Source& SourceAt(const proto::StripeLayout& layout, size_t position) {
  return layout.sources(static_cast<int>(position));
}

struct FragmentAnswer {
  size_t position;
  Result<wire::ReadReply> reply;
  net::SharedBytes data;
};

// Outlives a round that did not need all its answers.
class FragmentAnswers {
 public:
  void Add(FragmentAnswer answer) {
    const MutexLock lock(mu_);
    answers_.push_back(std::move(answer));
    arrived_.NotifyOne();
  }

  std::optional<FragmentAnswer> Await() {
    const MutexLock lock(mu_);
    std::optional<FragmentAnswer> answer;
    while (answers_.empty()) {
      if (!arrived_.WaitFor(mu_, kFragmentPatience)) return answer;
    }
    answer.emplace(std::move(answers_.front()));
    answers_.pop_front();
    return answer;
  }

 private:
  Mutex mu_;
  CondVar arrived_;
  std::deque<FragmentAnswer> answers_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace

// Asks until each block is intact in all wanted fragments, or in any `enough`.
class FragmentReader::Round {
 public:
  Round(FragmentReader& reader, const proto::StripeLayout& layout, const Range& range, size_t enough)
      : reader_(reader),
        layout_(layout),
        range_(range),
        enough_(enough),
        intact_(range.length / kBlockBytes) {}

  Status Run() {
    const auto [order, prompt] = reader_.Rank(layout_, range_);
    Positions hoped_for;
    for (size_t next = 0; !Suffices({});) {
      for (; next < order.size() && !Suffices(hoped_for); ++next) {
        Ask(order[next]);
        hoped_for[order[next]] = prompt[order[next]];
      }
      if (unanswered_.none()) return Failure();
      if (std::optional<FragmentAnswer> answer = answers_->Await()) {
        hoped_for.reset(answer->position);
        Take(*std::move(answer));
        continue;
      }
      for (const size_t position : order) {
        if (hoped_for[position]) reader_.NoteLate(SourceAt(layout_, position).server());
      }
      hoped_for.reset();
    }
    return Status::Ok();
  }

  FragmentPieces Decode() const {
    FragmentPieces whole = pieces_;
    std::map<size_t, wire::Bytes> made;
    for (size_t position = 0; position < kMaxFragments; ++position) {
      if (range_.wanted[position] &&
          std::ranges::any_of(intact_, [&](Positions in) { return !in[position]; }))
        made[position].resize(range_.length);
    }
    for (size_t first = 0, end = 0; first < intact_.size(); first = end) {
      while (end < intact_.size() && intact_[end] == intact_[first]) ++end;
      const size_t at = first * kBlockBytes;
      const size_t length = (end - first) * kBlockBytes;
      KnownPieces known{};
      WantedPieces wanted{};
      for (size_t position = 0; position < kMaxFragments; ++position) {
        if (intact_[first][position]) known[position] = &pieces_[position].bytes[at];
      }
      for (auto& [position, bytes] : made) {
        if (known[position] == nullptr) {
          wanted[position] = &bytes[at];
        } else {
          std::memcpy(&bytes[at], known[position], length);
        }
      }
      if (wanted != WantedPieces{}) ComputePieces(enough_, known, wanted, length);
    }
    for (auto& [position, bytes] : made) whole[position] = net::SharedBytes::Own(std::move(bytes));
    return whole;
  }

  wire::Bytes Merge() const {
    wire::Bytes merged;
    for (const Positions in : intact_) {
      const ByteSpan block =
          pieces_[std::countr_zero(in.to_ulong())].bytes.subspan(merged.size(), kBlockBytes);
      merged.insert(merged.end(), block.begin(), block.end());
    }
    return merged;
  }

  // A holder refused the whole range for a block that its disk cannot read.
  bool met_unreadable() const { return met_unreadable_; }

 private:
  bool Suffices(Positions more) const {
    return std::ranges::all_of(intact_, [&](Positions in) {
      return (range_.wanted & ~(in | more)).none() || (in | more).count() >= enough_;
    });
  }

  void Ask(size_t position) {
    unanswered_.set(position);
    const auto& source = SourceAt(layout_, position);
    const wire::ReadRequest request{FragmentId(ChunkId(layout_.chunk()), position),
                                    {Epoch(layout_.stamp().epoch()), layout_.stamp().seq()},
                                    /*exact=*/true,
                                    range_.offset,
                                    static_cast<uint32_t>(range_.length)};
    reader_.ports_.read(
        {ServerId(source.server()), source.address()}, request,
        [answers = answers_, position](const Status& transport, ByteSpan meta, net::SharedBytes data) {
          answers->Add({position, transport.ok() ? wire::DecodeReadReply(meta) : transport, std::move(data)});
        });
  }

  void Take(FragmentAnswer answer) {
    const size_t position = answer.position;
    unanswered_.reset(position);
    if (!answer.reply.ok()) reader_.NoteLate(SourceAt(layout_, position).server());
    const Status status = answer.reply.ok() ? answer.reply->status : answer.reply.status();
    met_unreadable_ |= status.code() == StatusCode::kCorrupt;
    if (!status.ok()) return Note(position, status);
    const wire::ReadReply& reply = *answer.reply;
    if (reply.offset != range_.offset || answer.data.size() != range_.length ||
        reply.checksums.size() != intact_.size())
      return Note(position, {StatusCode::kCorrupt, "its fragment is too short"});
    std::optional<uint64_t> bad;
    for (size_t block = 0; block < intact_.size(); ++block) {
      intact_[block][position] =
          reply.checksums[block] ==
          BlockChecksum(FragmentId(ChunkId(layout_.chunk()), position), range_.offset / kBlockBytes + block,
                        answer.data.bytes.subspan(block * kBlockBytes, kBlockBytes));
      if (!intact_[block][position]) bad = range_.offset + block * kBlockBytes;
    }
    pieces_[position] = std::move(answer.data);
    if (!bad) return;
    reader_.ReportDamage(layout_, position, *bad);
    Note(position, {StatusCode::kCorrupt, "a block fails its checksum"});
  }

  void Note(size_t position, const Status& failure) {
    constexpr std::array kFinal{StatusCode::kCorrupt, StatusCode::kDamaged, StatusCode::kIoError,
                                StatusCode::kStaleReplica, StatusCode::kUnknownChunk};
    may_pass_ |= std::ranges::count(kFinal, failure.code()) == 0;
    failures_ += "; " + ToString(ServerId(SourceAt(layout_, position).server())) + ": " +
                 failure.message().substr(0, 100);
  }

  Status Failure() const {
    return {may_pass_ ? StatusCode::kUnavailable : StatusCode::kCorrupt,
            "too few fragments of chunk " + ToString(ChunkId(layout_.chunk())) + " can be read" + failures_};
  }

  FragmentReader& reader_;
  const proto::StripeLayout& layout_;
  const Range range_;
  const size_t enough_;
  const std::shared_ptr<FragmentAnswers> answers_ = std::make_shared<FragmentAnswers>();
  std::vector<Positions> intact_;  // by block
  FragmentPieces pieces_;
  Positions unanswered_;
  std::string failures_;
  bool may_pass_ = false;
  bool met_unreadable_ = false;
};

std::pair<std::vector<size_t>, Positions> FragmentReader::Rank(const proto::StripeLayout& layout,
                                                               const Range& range) {
  std::vector<size_t> order;
  Positions prompt;
  const int64_t now_ns = ports_.clock->NowNanos();
  const MutexLock lock(mu_);
  for (size_t position = 0; position < std::min<size_t>(layout.sources_size(), kMaxFragments); ++position) {
    const auto& source = SourceAt(layout, position);
    if (source.server() == 0 || range.excluded[position]) continue;
    order.push_back(position);
    prompt[position] = !source.doubtful() && now_ns >= late_until_ns_[source.server()];
  }
  std::ranges::sort(order, {}, [&](size_t position) {
    return std::tuple(!prompt[position], !range.wanted[position], position);
  });
  return {order, prompt};
}

void FragmentReader::NoteLate(uint32_t server) {
  const MutexLock lock(mu_);
  late_until_ns_[server] = ports_.clock->NowNanos() + kLateHolderNanos;
}

void FragmentReader::ReportDamage(const proto::StripeLayout& layout, size_t position, uint64_t offset) const {
  if (std::cmp_less(position, layout.sources_size()) && SourceAt(layout, position).server() != 0)
    ports_.damaged(FragmentId(ChunkId(layout.chunk()), position),
                   ServerId(SourceAt(layout, position).server()), offset);
}

Result<net::SharedBytes> FragmentReader::ReadReplica(const proto::StripeLayout::Source& source,
                                                     const wire::ReadRequest& request) const {
  const auto answers = std::make_shared<FragmentAnswers>();
  ports_.read({ServerId(source.server()), source.address()}, request,
              [answers](const Status& transport, ByteSpan meta, net::SharedBytes data) {
                answers->Add({0, transport.ok() ? wire::DecodeReadReply(meta) : transport, std::move(data)});
              });
  for (;;) {
    const std::optional<FragmentAnswer> answer = answers->Await();
    if (!answer) continue;
    CAIRN_RETURN_IF_ERROR(answer->reply.ok() ? answer->reply->status : answer->reply.status());
    if (answer->reply->checksums == StoredChecksums(request.chunk, request.offset, answer->data.bytes))
      return answer->data;
    return Status(StatusCode::kCorrupt,
                  "the replica on " + ToString(ServerId(source.server())) + " has a bad block");
  }
}

Result<FragmentPieces> FragmentReader::Read(const proto::StripeLayout& layout, const Range& range) {
  Round round(*this, layout, range, layout.stripe().data_fragments());
  Status status = round.Run();
  if (status.ok()) return round.Decode();
  if (round.met_unreadable() && range.length > kBlockBytes) return ReadInHalves(layout, range);
  return status;
}

Result<FragmentPieces> FragmentReader::ReadInHalves(const proto::StripeLayout& layout, const Range& range) {
  const uint64_t half = range.length / kBlockBytes / 2 * kBlockBytes;
  CAIRN_ASSIGN_OR_RETURN(FragmentPieces pieces,
                         Read(layout, {range.offset, half, range.wanted, range.excluded}));
  CAIRN_ASSIGN_OR_RETURN(const FragmentPieces rest, Read(layout, {range.offset + half, range.length - half,
                                                                  range.wanted, range.excluded}));
  for (size_t position = 0; position < kMaxFragments; ++position) {
    wire::Bytes joined(pieces[position].bytes.begin(), pieces[position].bytes.end());
    joined.insert(joined.end(), rest[position].bytes.begin(), rest[position].bytes.end());
    pieces[position] = net::SharedBytes::Own(std::move(joined));
  }
  return pieces;
}

Result<FragmentPieces> FragmentReader::ReadAsStored(const proto::StripeLayout& layout, Range range) {
  range.excluded = ~range.wanted;
  Round round(*this, layout, range, SIZE_MAX);
  CAIRN_RETURN_IF_ERROR(round.Run());
  return round.Decode();
}

Result<wire::Bytes> FragmentReader::ReadHeader(const proto::StripeLayout& layout, uint64_t length,
                                               Positions excluded) {
  Round round(*this, layout, {0, BlocksTouched(0, length) * kBlockBytes, ~Positions(), excluded}, 1);
  CAIRN_RETURN_IF_ERROR(round.Run());
  return round.Merge();
}

}  // namespace cairn
