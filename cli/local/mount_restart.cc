// `cairn mount restart`: the other end of fuse/restart/restarter.h.

#include <fmt/format.h>
#include <poll.h>

#include <filesystem>
#include <sstream>

#include "cli/core/json_text.h"
#include "cli/core/mount_query.h"
#include "cli/local/up.h"
#include "common/escape.h"
#include "common/json_names.h"
#include "common/net/local_socket.h"
#include "fuse/mountpoint.h"
#include "fuse/restart/succession.h"

namespace cairn::cli {
namespace {

constexpr int64_t kRestartAnswerMs = 60'000;

Result<std::string> AskForRestart(const std::string& device, const std::string& program) {
  const Result<std::string> text = AskMount(device);
  if (text.code() == StatusCode::kUnavailable)
    return Status(StatusCode::kUnavailable,
                  "its process has ended, or runs in another network namespace; a dead mount must be "
                  "unmounted and mounted again");
  CAIRN_RETURN_IF_ERROR(text.status());
  auto status = nlohmann::json::parse(*text, nullptr, false);
  Uuid name;
  if (!status.is_object() || !status["restart_socket"].is_string() ||
      !Uuid::Parse(status["restart_socket"].get<std::string>(), &name))
    return Status(StatusCode::kNotSupported,
                  "its process is of a release that cannot do this: unmount and mount it once");
  CAIRN_ASSIGN_OR_RETURN(const net::Socket socket, net::ConnectLocally(name, kRestartAnswerMs));
  std::string message = "restart " + program;
  (void)net::SendLocally(socket, std::as_bytes(std::span(message)), {});  // or no answer comes either
  pollfd answer{socket.fd(), POLLIN, 0};
  for (int64_t waited_ms = 0; poll(&answer, 1, 100) <= 0; waited_ms += 100) {
    if (Interrupted()) return Status(StatusCode::kInterrupted, "interrupted; the mount goes on serving");
    if (waited_ms > kRestartAnswerMs)
      return Status(StatusCode::kTimeout, "its process gave no answer; see `cairn mount status`");
  }
  message.resize(16 << 10);
  std::vector<net::Socket> none;
  const Result<size_t> length =
      net::ReceiveLocally(socket, std::as_writable_bytes(std::span(message)), 0, &none);
  if (length.ok()) return message.substr(0, *length);
  return Status(StatusCode::kFailedPrecondition,
                geteuid() == 0
                    ? "another restart came first, or its process has ended; see `cairn mount status`"
                    : "only root and the mount's own user can restart it, one at a time");
}

}  // namespace

Status RunMountRestart(Context& context, const std::string& path, const std::string& program) {
  std::error_code error;
  // The mount itself is not touched if that can be avoided: it may hang.
  auto mount =
      fuse::FindMount((std::filesystem::absolute(path, error) / "").lexically_normal().parent_path());
  if (!mount) mount = fuse::FindMount(std::filesystem::canonical(path, error));
  if (!mount || mount->type != fuse::kMountType)
    return {StatusCode::kInvalidArgument, path + " is not a mount point of Cairn: see `cairn mount status`"};
  const Result<std::string> answer = AskForRestart(mount->device, std::filesystem::absolute(program, error));
  if (!answer.ok()) return answer.status().WithContext(path);
  if (!answer->starts_with(fuse::kRestarted))
    return {StatusCode::kFailedPrecondition, path + " goes on as before: " + *answer};
  std::istringstream words(answer->substr(fuse::kRestarted.size()));
  int64_t paused_ms = 0;
  std::string version;
  std::getline(words >> paused_ms >> std::ws, version);
  std::string running;
  std::getline(words, running, '\0');
  *context.out << (context.json ? JsonText(nlohmann::json{{"mountpoint", mount->mountpoint},
                                                          {"version", version},
                                                          {"program", running},
                                                          {"paused_ms", paused_ms}})
                                : EscapeLine(fmt::format("{} runs {} from {}; programs were paused for {} ms",
                                                         mount->mountpoint, version, running, paused_ms)))
               << '\n';
  return Status::Ok();
}

}  // namespace cairn::cli
