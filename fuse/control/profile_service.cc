#include "fuse/control/profile_service.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <span>
#include <utility>

#include "common/json_names.h"
#include "fuse/file_system.h"

namespace cairn::fuse {
namespace {

constexpr size_t kMostProfileReaders = 8;
constexpr size_t kProfileMessageBytes = 16 << 10;  // and one more line
constexpr size_t kMostProfilePathBytes = 4096;
constexpr int64_t kPathKnownNanos = 2 * kNanosPerSecond;  // so long a rename may go unnoticed
constexpr int64_t kPathAskingNanos = 200 * kNanosPerMilli;

}  // namespace

ProfileService::ProfileService(FileSystem& fs) : fs_(fs) {
  if (auto listener = net::ListenLocally(name_, kMostProfileReaders); listener.ok())
    listener_ = *std::move(listener);
}

void ProfileService::Serve() {
  std::erase_if(readers_, [](const Reader& reader) { return net::EndedLocally(reader.socket); });
  auto socket = net::AcceptLocally(listener_);
  const bool joined = socket.ok() && *socket && readers_.size() < kMostProfileReaders;
  if (joined) readers_.push_back({*std::move(socket)});
  fs_.calls().SetActive(active());
  const int64_t now_ns = fs_.NowNanos();
  std::erase_if(paths_, [&](const auto& each) { return now_ns - each.second.since_ns > kPathKnownNanos; });
  ask_until_ns_ = now_ns + kPathAskingNanos;
  const CallRecorder::Batch batch = fs_.calls().Take();
  for (Reader& reader : readers_) reader.dropped += batch.dropped;
  std::string lines;
  uint64_t calls = 0;
  for (const RecordedCall& call : batch.calls) {
    lines += Line(call);
    ++calls;
    if (lines.size() > kProfileMessageBytes) Send(std::exchange(lines, {}), std::exchange(calls, 0));
  }
  if (joined || calls != 0) Send(lines, calls);
}

void ProfileService::Send(const std::string& lines, uint64_t calls) {
  for (Reader& reader : readers_) {
    const std::string message = "{\"dropped\":" + std::to_string(reader.dropped) + "}\n" + lines;
    const bool sent = net::SendLocally(reader.socket, std::as_bytes(std::span(message)), {}).ok();
    reader.dropped = sent ? 0 : reader.dropped + calls;
  }
}

std::string ProfileService::PathOf(uint64_t node) {
  if (const auto known = paths_.find(node); known != paths_.end()) return known->second.path;
  std::string path = "(inode " + std::to_string(node) + ")";
  const auto late = [this] { return fs_.NowNanos() > ask_until_ns_ || fs_.gate().closed(); };
  if (!fs_.first_contact().made() || late()) return path;
  const RequestGate::Pass pass(fs_.gate());  // a restart hands over no request of ours
  const client::InterruptScope limit(late);
  if (auto told = fs_.client().ShownPath(fs_.ToInode(node)); told.ok()) path = *std::move(told);
  paths_[node] = {path, fs_.NowNanos()};
  return path;
}

std::string ProfileService::Line(const RecordedCall& call) {
  std::string path = PathOf(call.node);
  if (!call.name.empty()) path += (path == "/" ? "" : "/") + call.name;
  path.resize(std::min(path.size(), kMostProfilePathBytes));
  if (call.named_node != 0) paths_[call.named_node] = {path, fs_.NowNanos()};
  nlohmann::json waits = nlohmann::json::object();
  for (const auto& [awaited, ns] : call.waited_ns) waits[std::string(awaited)] = ns / 1000;
  const int64_t began_ns = SystemClock::Get()->WallNanos() - (fs_.NowNanos() - call.began_ns);
  return JsonText({{"operation", call.operation},
                   {"path", path},
                   {"thread", call.thread},
                   {"program", call.program},
                   {"uid", call.uid},
                   {"bytes", call.bytes},
                   {"errno", call.error},
                   {"unix_us", began_ns / 1000},
                   {"us", call.took_ns / 1000},
                   {"running", call.running},
                   {"waited_us", waits}},
                  -1) +
         "\n";
}

}  // namespace cairn::fuse
