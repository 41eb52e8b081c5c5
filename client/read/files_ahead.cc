#include "client/read/files_ahead.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "client/io/transport.h"
#include "common/net/compressor.h"
#include "common/wire/read_reply.h"

namespace cairn::client {
namespace {

constexpr int64_t kGiveUpNanos = 10 * kNanosPerSecond;

uint64_t Distance(uint64_t a, uint64_t b) { return std::max(a, b) - std::min(a, b); }

std::vector<std::byte> Verified(const wire::ReadRequest& request, std::span<const std::byte> meta, std::span<const std::byte> data) {
  const Result<wire::ReadReply> reply = wire::DecodeReadReply(meta);
  if (!reply.ok() || !wire::CheckReadReply(request.chunk, 0, request.length, *reply, data).ok()) return {};
  return {data.begin(), data.end()};
}

}  // namespace

void FilesAhead::OnRead(InodeId inode, const Known& known) {
  const Transport::Gather gather(context_.transport);  // ends after the lock
  const std::lock_guard lock(mu_);
  Run* const run = ContinueLocked(inode.value());
  // When half is used up, so that requests leave together.
  if (run == nullptr || Distance(run->asked_to, run->last) > run->window / 2) return;
  run->window = std::clamp(2 * run->window, kFirstWindow, kWindow);
  std::vector<SmallFile> files = run->downwards ? known(InodeId(run->last - std::min(run->last, run->window + 1)), InodeId(run->asked_to - 1))
                                                : known(InodeId(run->asked_to), InodeId(run->last + run->window));
  if (run->downwards) std::ranges::reverse(files);
  for (const SmallFile& file : files) {
    if (!context_.servers->read_window().HasRoom()) break;
    // Not to the end of the window: of the next directory nothing is known before it is listed.
    run->asked_to = file.inode.value();
    AskLocked(file.place, /*spread=*/inode.value());
  }
}

// Null: no run goes on; one may begin here.
FilesAhead::Run* FilesAhead::ContinueLocked(uint64_t inode) {
  for (Run& run : runs_) {
    if (run.used == 0 || Distance(inode, run.last) > kGap) continue;
    run.used = ++reads_;
    if (inode == run.last) return nullptr;
    const bool downwards = inode < run.last;
    // Of several threads that share the files one is late. Who has turned round gets beyond the gap, and begins a new run.
    if (downwards != run.downwards && run.window > kFirstWindow) return nullptr;
    run.last = inode;
    if (std::exchange(run.downwards, downwards) != downwards) {
      run.asked_to = inode;
      run.window = 0;
    }
    run.asked_to = downwards ? std::min(run.asked_to, inode) : std::max(run.asked_to, inode);
    return &run;
  }
  *std::ranges::min_element(runs_, {}, &Run::used) = {.last = inode, .asked_to = inode, .window = 0, .used = ++reads_};
  return nullptr;
}

// With the same `spread` files that have the same carriers go to the same one, in one piece.
void FilesAhead::AskLocked(const ChunkPlace& place, uint64_t spread) {
  if (!place.sealed.epoch || place.carriers.empty() || place.length == 0 || place.length > kMaxFileBytes) return;
  if (std::ranges::any_of(files_, [&](const FileRef& file) { return file->chunk == place.chunk && file->stamp == place.sealed; })) return;
  const int64_t now_ns = context_.clock->NowNanos();
  std::vector<replication::ReadCandidate> candidates;
  for (const ServerId server : place.carriers)
    candidates.push_back(context_.servers->AsCandidate(server, context_.options, now_ns));
  const ServerId server = replication::RankReplicas(std::move(candidates), spread).front();
  const std::optional<ServerEntry> entry = context_.servers->Find(server);
  if (!entry || !entry->alive || context_.servers->trust().Distrusted(server, now_ns)) return;

  auto bytes = std::make_shared<std::promise<Bytes>>();
  if (files_.size() == kMaxFiles) files_.pop_front();
  files_.push_back(std::make_shared<const File>(File{place.chunk, place.sealed, server, bytes->get_future(), now_ns}));
  const wire::ReadRequest request{
      .chunk = place.chunk, .want = place.sealed, .exact = true, .offset = 0, .length = static_cast<uint32_t>(place.length)};
  ++context_.counters->requests;
  context_.counters->read_ahead_bytes += place.length;
  const net::TransferWindow::Slot slot = context_.servers->read_window().Begin(server, place.length, now_ns);
  context_.transport->Call({server, entry->address}, wire::MessageType::kRead, net::SharedBytes::Own(wire::Encode(request)), {},
                             now_ns + kGiveUpNanos,
                             [request, bytes, slot, clock = context_.clock](const Status& transport, std::span<const std::byte> meta, net::SharedBytes data) {
                               if (!data.empty()) slot->Delivered(clock->NowNanos(), net::RatedBytes(data));
                               bytes->set_value(transport.ok() ? Bytes(Verified(request, meta, data.bytes)) : std::nullopt);
                             });
}

FilesAhead::FileRef FilesAhead::Find(ChunkId chunk, Stamp stamp) const {
  const std::lock_guard lock(mu_);
  const auto found = std::ranges::find_if(files_, [&](const FileRef& file) { return file->chunk == chunk && file->stamp == stamp; });
  return found == files_.end() ? nullptr : *found;
}

FilesAhead::Outcome FilesAhead::Await(const FileRef& file, uint64_t offset, std::span<std::byte> out) {
  // Counted from now, not from the request: those in front of it were waited for already. For a server that is silent only once.
  ServerTrust& trust = context_.servers->trust();
  const bool trusted = !trust.Distrusted(file->server, context_.clock->NowNanos());
  const auto advancing = [&] {
    const int64_t progress_ns = context_.transport->ProgressNanos(file->server, file->asked_ns);
    return std::chrono::nanoseconds(context_.clock->NowNanos() - progress_ns) < patience_;
  };
  bool came = file->bytes.wait_for(trusted ? patience_ : std::chrono::milliseconds(0)) == std::future_status::ready;
  while (!came && advancing()) came = file->bytes.wait_for(patience_) == std::future_status::ready;
  if (!came && trusted) trust.Disappointed(file->server, context_.clock->NowNanos());
  const bool answered = came && file->bytes.get().has_value();
  const auto bytes = answered ? std::span<const std::byte>(*file->bytes.get()) : std::span<const std::byte>();
  const uint64_t end = offset + out.size();
  if (end >= bytes.size()) {
    const std::lock_guard lock(mu_);
    std::erase(files_, file);
  }
  if (end > bytes.size()) return answered ? Outcome::kBadAnswer : Outcome::kNoAnswer;
  std::ranges::copy(bytes.subspan(offset, out.size()), out.begin());
  return Outcome::kRead;
}

size_t FilesAhead::files() const {
  const std::lock_guard lock(mu_);
  return files_.size();
}

}  // namespace cairn::client
