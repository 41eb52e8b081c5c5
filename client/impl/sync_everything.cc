// sync(1) for the cluster: whoever wrote, and however long ago it was closed.
#include "client/impl/client_impl.h"

namespace cairn::client {
namespace {

constexpr int64_t kDisksMs = 120'000;  // for all that a machine may have in its memory

}  // namespace

Status ClientImpl::SyncEverything() {
  WriteBackRound(WrittenFiles(), Round::kEverything);
  const auto master = BeginSync();  // its disk and those of the chunkservers are busy at the same time
  const Status servers = sync_servers_ ? sync_servers_(kDisksMs) : Status::Ok();
  const Status told = EndSync(master);
  return servers.ok() ? told : servers;
}

}  // namespace cairn::client
