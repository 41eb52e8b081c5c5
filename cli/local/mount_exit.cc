#include "cli/local/mount_exit.h"

#include <array>
#include <nlohmann/json.hpp>
#include <span>
#include <utility>
#include <vector>

#include "cli/core/mount_query.h"
#include "cli/local/up.h"
#include "common/net/local_socket.h"
#include "fuse/control/exit_watchers.h"

namespace cairn::cli {
namespace {

constexpr int64_t kExitPollMs = 2'000;
constexpr int kMountStatusAttempts = 3;

// A field of the mount's status; null if it has none.
Result<nlohmann::json> MountStatusField(const std::string& device, const char* key) {
  Result<std::string> answer = AskMount(device);
  for (int attempt = 1; attempt < kMountStatusAttempts && answer.code() == StatusCode::kTimeout; ++attempt) {
    answer = AskMount(device);
  }
  if (!answer.ok()) return answer.status();
  const auto status = nlohmann::json::parse(*answer, nullptr, false);
  return status.is_object() ? status.value(key, nlohmann::json()) : nlohmann::json();
}

Result<net::Socket> WatchMountExit(const std::string& device) {
  const auto field = MountStatusField(device, "exit_socket");
  if (field.code() == StatusCode::kUnavailable) {
    return Status(StatusCode::kUnavailable, "its process has ended, or runs in another network namespace");
  }
  if (!field.ok()) return field.status();
  Uuid name;
  if (!field->is_string() || !Uuid::Parse(field->get<std::string>(), &name)) {
    return Status(StatusCode::kNotSupported, "its process is of an older release");
  }
  return net::ConnectLocally(name, kExitPollMs);
}

Result<std::string> ReceiveExitReport(const net::Socket& socket) {
  std::array<char, fuse::ExitWatchers::kMaxMessageBytes> text{};
  std::vector<net::Socket> files;
  CAIRN_ASSIGN_OR_RETURN(const size_t size,
                         net::ReceiveLocally(socket, std::as_writable_bytes(std::span(text)), 0, &files));
  return std::string(text.data(), size);
}

Status NotAwaited(const Status& reason) { return reason.WithContext("its write-back was not awaited"); }

}  // namespace

MountExit::MountExit(std::string device) : device_(std::move(device)), socket_(WatchMountExit(device_)) {}

Status MountExit::Await() const {
  if (!socket_.ok()) return NotAwaited(socket_.status());
  while (true) {
    const auto attached = MountStatusField(device_, "attached");
    if (attached.code() == StatusCode::kTimeout) return NotAwaited(attached.status());
    // If the process has ended, the answer is from a new mount that was given its device number.
    if (attached.ok() && *attached == true && !net::EndedLocally(*socket_)) {
      return NotAwaited({StatusCode::kBusy, "it is still mounted elsewhere, so its process keeps running"});
    }
    const auto report = ReceiveExitReport(*socket_);
    if (report.code() == StatusCode::kTimeout) continue;
    if (!report.ok()) return {StatusCode::kIoError, "its process died before it had written back"};
    if (*report != fuse::ExitWatchers::kWrittenBack)
      return {StatusCode::kIoError, "its last sync failed: " + *report};
    (void)ReceiveExitReport(*socket_);  // gives the process time to end its session and exit
    return Status::Ok();
  }
}

}  // namespace cairn::cli
