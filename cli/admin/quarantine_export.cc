#include "cli/admin/quarantine_export.h"

#include <fmt/format.h>

#include "cli/admin/progress_lines.h"
#include "cli/core/format.h"
#include "common/stripes/stripe_reader.h"

namespace cairn::cli {
namespace {

constexpr uint64_t kSetAsidePieceBytes = 256 << 10;

// The copies that have one id and one stamp, and so the same bytes.
struct ExportedVersion {
  ChunkId stored;
  Stamp stamp;
  uint64_t length = 0;
  std::vector<uint32_t> servers;
};

class SetAsideReader {
 public:
  SetAsideReader(Context& context, AdminClient& admin, std::vector<uint32_t> servers)
      : context_(context), admin_(admin), servers_(std::move(servers)), progress_(context) {}

  Result<std::string> Run(ChunkId stored) {
    if (!IsFragment(stored)) {
      CAIRN_ASSIGN_OR_RETURN(const ExportedVersion replica, Newest(stored));
      if (!replica.servers.empty()) return Read(replica, 0, replica.length);
    }
    std::vector<ExportedVersion> fragments(kMaxFragments);
    for (size_t position = 0; position < kMaxFragments; ++position) {
      CAIRN_ASSIGN_OR_RETURN(fragments[position], Newest(FragmentId(WholeChunkOf(stored), position)));
    }
    const Stamp newest = std::ranges::max(fragments, {}, &ExportedVersion::stamp).stamp;
    if (newest != Stamp{}) return Decode(fragments, newest);
    return Status(StatusCode::kNotFound,
                  fmt::format("no server gave chunk {}; see `cairn quarantine list`", stored.value()));
  }

 private:
  static Stamp StampOf(const proto::QuarantineResponse& piece) {
    return {Epoch(piece.stamp().epoch()), piece.stamp().seq()};
  }

  Result<proto::QuarantineResponse> ReadPiece(uint32_t server, ChunkId stored, uint64_t offset) {
    proto::QuarantineRequest request;
    request.set_action(proto::QUARANTINE_READ);
    request.set_server(server);
    request.set_chunk(stored.value());
    request.set_offset(offset);
    return admin_.Quarantine(request);
  }

  Result<ExportedVersion> Newest(ChunkId stored) {
    ExportedVersion newest{.stored = stored};
    for (const uint32_t server : std::vector(servers_)) {
      const auto first = ReadPiece(server, stored, 0);
      if (first.code() == StatusCode::kInterrupted || first.code() == StatusCode::kNotPermitted)
        return first.status();
      if (!first.ok() && first.code() != StatusCode::kUnknownChunk) {
        *context_.err << "cairn: skipped: " << Printable(first.status().message()) << '\n';
        if (first.code() != StatusCode::kCorrupt) std::erase(servers_, server);
      }
      if (!first.ok() || first->replicas().empty()) continue;
      const Stamp stamp = StampOf(*first);
      if (IsFragment(stored) && !IsVerified(stamp)) continue;
      if (stamp > newest.stamp) newest = {stored, stamp, first->replicas(0).length(), {}};
      if (stamp == newest.stamp) newest.servers.push_back(server);
    }
    return newest;
  }

  Result<std::string> Read(const ExportedVersion& version, uint64_t offset, uint64_t length) {
    const uint64_t skipped = offset % kSetAsidePieceBytes;
    std::string bytes;
    for (size_t failures = 0; bytes.size() < skipped + length;) {
      const uint64_t at = offset - skipped + bytes.size();
      CAIRN_RETURN_IF_ERROR(progress_.Tell("read " + HumanBytes(at) + " of " + HumanBytes(version.length)));
      const auto piece = ReadPiece(version.servers[failures], version.stored, at);
      if (!piece.ok() && ++failures < version.servers.size()) continue;
      CAIRN_RETURN_IF_ERROR(piece.status());
      if (piece->data().empty() || StampOf(*piece) != version.stamp)
        return Status(StatusCode::kBusy,
                      "the chunk changed while it was read: it belongs to a file, so copy that");
      bytes += piece->data();
      failures = 0;
    }
    return bytes.substr(skipped, length);
  }

  Result<std::string> Decode(const std::vector<ExportedVersion>& fragments, Stamp stamp) {
    proto::StripeLayout layout;
    layout.set_chunk(WholeChunkOf(fragments.front().stored).value());
    layout.mutable_stamp()->set_epoch(stamp.epoch.value());
    layout.mutable_stamp()->set_seq(stamp.seq);
    for (const ExportedVersion& each : fragments)
      layout.add_sources()->set_server(each.stamp == stamp ? each.servers.front() : 0);
    // The servers have verified the blocks, and the decoder checks each frame's digest.
    const auto read = [&](const net::Peer&, const wire::ReadRequest& request,
                          const net::DataClient::Callback& done) {
      const Result<std::string> text =
          Read(fragments[PositionOf(request.chunk)], request.offset, request.length);
      if (!text.ok()) return done(text.status(), {}, {});
      const ByteSpan bytes = std::as_bytes(std::span(*text));
      const wire::ReadReply reply{.stamp = stamp,
                                  .chunk_length = fragments[PositionOf(request.chunk)].length,
                                  .offset = request.offset,
                                  .checksums = StoredChecksums(request.chunk, request.offset, bytes)};
      done(Status::Ok(), wire::Encode(reply), net::SharedBytes::Own(wire::Bytes(bytes.begin(), bytes.end())));
    };
    FragmentReader reader({read, [](ChunkId, ServerId, uint64_t) {}, SystemClock::Get()});
    CAIRN_ASSIGN_OR_RETURN(const StripeIndex index, ReadStripeIndex(reader, layout));
    *layout.mutable_stripe() = index.stripe();
    CAIRN_ASSIGN_OR_RETURN(const wire::Bytes bytes, ReadFrames(reader, layout, index, 0, index.frames()));
    return std::string(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  }

  Context& context_;
  AdminClient& admin_;
  std::vector<uint32_t> servers_;
  ProgressLines progress_;
};

}  // namespace

Result<std::string> ReadSetAsideChunk(Context& context, AdminClient& admin,
                                      const std::vector<uint32_t>& servers, ChunkId stored) {
  return SetAsideReader(context, admin, servers).Run(stored);
}

}  // namespace cairn::cli
