#include "chunkserver/control/loading_reporter.h"

#include <span>
#include <utility>

#include "chunkserver/control/directory_keeper.h"
#include "chunkserver/control/security_keeper.h"
#include "common/log.h"
#include "common/net/message_socket.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kNoticesPerLogLine = 10;
constexpr int64_t kNoticeTimeoutMs = 3'000;
constexpr int64_t kNoticePollMs = 50;

}  // namespace

LoadingReporter::LoadingReporter(Options options, const LoadProgress* progress)
    : options_(std::move(options)), progress_(*progress) {
  thread_.StartIfPossible([this] { Run(); });
}

void LoadingReporter::Run() {
  for (uint64_t notices = 0; thread_.Sleep(kNanosPerSecond); ++notices) {
    if (notices == 0) Identify();
    proto::LoadingProgress& now = *message_.mutable_loading()->mutable_progress();
    now.set_disks(static_cast<uint32_t>(options_.directories.size()));
    now.set_opened_disks(progress_.opened_disks);
    now.set_chunks(progress_.chunks);
    now.set_listed_chunks(progress_.listed_chunks);
    now.set_steps(progress_.opening_steps + now.opened_disks() + now.listed_chunks());
    if (notices % kNoticesPerLogLine == 0) {
      CAIRN_LOG(Info, "loading: {} of {} disks open, {} of {} replicas listed", now.opened_disks(),
                now.disks(), now.listed_chunks(), now.chunks());
    }
    if (finder_) TellMaster();
  }
}

void LoadingReporter::Identify() {
  DiskIdentity own;
  for (const std::string& directory : options_.directories) {
    if (const auto read = options_.read_identity(directory); read.ok() && read->server) own = *read;
  }
  if (!own.server) return;
  const KnownSecurity known = SecurityKeeper(options_.directories).Get();
  auto keyring = identity::Keyring::Open({.purpose = identity::Purpose::kChunkserver,
                                          .directory = options_.identity,
                                          .masters = options_.masters,
                                          .cluster = own.cluster,
                                          .enforced = known.enforced,
                                          .issuer_uid = known.issuer_uid});
  if (!keyring.ok()) return;  // the start fails for the same reason
  keyring_ = *std::move(keyring);
  proto::Loading& notice = *message_.mutable_loading();
  notice.set_cluster_id(own.cluster.ToString());
  notice.set_server_uuid(own.server_uuid.ToString());
  notice.set_server(own.server.value());
  finder_.emplace(discovery::FinderOptions{.addresses = options_.masters,
                                           .cluster_id = notice.cluster_id(),
                                           .remembered = DirectoryKeeper(options_.directories).Get(),
                                           .prober = identity::ProberOf(keyring_)});
}

void LoadingReporter::TellMaster() {
  using Outcome = discovery::LeaderFinder::Outcome;
  const Result<std::string> master = finder_->Next();
  const Status sent = master.ok() ? Send(*master) : master.status();
  if (master.ok()) finder_->Ended(sent.ok() ? Outcome::kServed : Outcome::kFailed);
  if (!sent.ok()) CAIRN_LOG(Debug, "cannot report the loading progress to the master: {}", sent.message());
}

Status LoadingReporter::Send(const std::string& master) {
  CAIRN_ASSIGN_OR_RETURN(
      const std::shared_ptr<net::MessageSocket> socket,
      net::MessageSocket::Connect(master, {.silence_ms = kNoticeTimeoutMs,
                                           .chunkserver = true,
                                           .give_up = [this] { return thread_.stopping(); },
                                           .security = keyring_}));
  finder_->Connected([socket] { socket->Cancel(); });
  const std::string bytes = message_.SerializeAsString();
  (void)socket->Write(std::as_bytes(std::span(bytes)));
  for (int64_t waited_ms = 0; waited_ms < kNoticeTimeoutMs && !thread_.stopping();
       waited_ms += kNoticePollMs) {
    if (socket->AwaitInput(kNoticePollMs) && !socket->Read()) return socket->end();
  }
  return {StatusCode::kTimeout, master + " did not answer"};
}

}  // namespace cairn::chunkserver
