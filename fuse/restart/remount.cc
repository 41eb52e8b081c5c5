#include "fuse/restart/remount.h"

#include <sys/mount.h>

#include <array>
#include <cerrno>
#include <nlohmann/json.hpp>

#include "common/net/local_socket.h"
#include "fuse/control/ask_mount.h"
#include "fuse/mountpoint.h"

namespace cairn::fuse {
namespace {

constexpr int64_t kRemountAnswerMs = 30'000;

// As for any file system, a flag that is not named returns to its default; mount(8) names the present ones.
uint64_t RemountFlags(const MountOptions& options, const MountInfo& mounted) {
  struct Flag {
    std::string_view on, off;
    uint64_t bit;
  };
  constexpr auto kFlags = std::to_array<Flag>({{"ro", "rw", MS_RDONLY},
                                               {"nosuid", "suid", MS_NOSUID},
                                               {"nodev", "dev", MS_NODEV},
                                               {"noexec", "exec", MS_NOEXEC},
                                               {"sync", "async", MS_SYNCHRONOUS}});
  uint64_t flags = mounted.HasSuperOption("user_id=0") ? 0 : MS_NOSUID | MS_NODEV;
  for (const std::string& option : options.kernel_options) {
    for (const Flag& flag : kFlags) {
      if (option == flag.on) flags |= flag.bit;
      if (option == flag.off) flags &= ~flag.bit;
    }
  }
  return flags | MS_REMOUNT;
}

Result<Uuid> RemountSocket(const std::string& device) {
  const Result<std::string> text = AskMount(device);
  if (!text.ok()) return Status(text.code(), "its process does not answer here (see `cairn mount status`)");
  auto status = nlohmann::json::parse(*text, nullptr, false);
  Uuid name;
  if (status.contains("remounts") && status["restart_socket"].is_string() &&
      Uuid::Parse(status["restart_socket"].get<std::string>(), &name))
    return name;
  return Status(StatusCode::kNotSupported, "its process is of an older release");
}

// kInvalidArgument: the process has answered with a failure.
Status TellMount(const Result<Uuid>& name, std::string message) {
  CAIRN_RETURN_IF_ERROR(name.status());
  CAIRN_ASSIGN_OR_RETURN(const net::Socket socket, net::ConnectLocally(*name, kRemountAnswerMs));
  CAIRN_RETURN_IF_ERROR(net::SendLocally(socket, std::as_bytes(std::span(message)), {}));
  message.resize(16 << 10);
  std::vector<net::Socket> none;
  CAIRN_ASSIGN_OR_RETURN(const size_t length,
                         net::ReceiveLocally(socket, std::as_writable_bytes(std::span(message)), 0, &none));
  message.resize(length);
  return message == kRemountAccepted ? Status::Ok() : Status(StatusCode::kInvalidArgument, message);
}

}  // namespace

Status Remount(const MountOptions& options, const WarningSink& warn) {
  const std::string& path = options.mountpoint;
  const auto mounted = FindMount(path);
  if (!mounted || mounted->type != kMountType)
    return {StatusCode::kInvalidArgument, path + " is not a mount point of Cairn: see `cairn mount status`"};
  Result<Uuid> socket = RemountSocket(mounted->device);
  for (const std::string& word : options.words) {
    Status checked = TellMount(socket, std::string(kCheckOptionVerb) + word);
    if (checked.code() == StatusCode::kInvalidArgument) return checked;
    if (!checked.ok()) socket = std::move(checked);
  }
  if (mount(nullptr, path.c_str(), nullptr, RemountFlags(options, *mounted), nullptr) != 0) {
    const int error = errno;
    if (error != EBUSY) return ErrnoStatus(error, "remount " + path);
    return {
        StatusCode::kBusy,
        path + " is busy: files are open for writing, or removed and in use (see `fuser -vm " + path + "`)"};
  }
  if (const Status told = TellMount(socket, std::string(kRemountedVerb)); !told.ok())
    warn(path + ": the kernel's flags are changed, but the mount has not synced: " + told.message());
  return Status::Ok();
}

}  // namespace cairn::fuse
