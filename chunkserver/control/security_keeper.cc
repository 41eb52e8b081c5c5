#include "chunkserver/control/security_keeper.h"

#include <array>
#include <memory>
#include <utility>

#include "chunkserver/disks/loading.h"
#include "common/log.h"
#include "common/mark_file.h"
#include "common/threads.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kNoIssuer = UINT64_MAX;

void WriteSecurityMark(const std::string& path, const KnownSecurity& known) {
  MarkFile file(path);
  Status status = file.Write(
      std::array<uint64_t, 2>{known.enforced ? 1u : 0u, known.issuer_uid ? *known.issuer_uid : kNoIssuer});
  if (status.ok()) status = file.Sync();
  if (!status.ok()) CAIRN_LOG(Warning, "cannot save the security mode on this disk: {}", status.message());
}

}  // namespace

SecurityKeeper::SecurityKeeper(const std::vector<std::string>& directories) : marks_(directories.size()) {
  OnEachDisk(marks_.size(), [&](uint32_t disk) {
    Mark& mark = marks_[disk];
    mark.path = directories[disk] + "/index/SECURITY";
    if (const auto numbers = MarkFile(mark.path).Read(2)) {
      mark.known.enforced = numbers->at(0) != 0;
      if (numbers->at(1) != kNoIssuer) mark.known.issuer_uid = static_cast<uint32_t>(numbers->at(1));
    }
  });
}

SecurityKeeper::~SecurityKeeper() {
  for (Mark& mark : marks_) {
    if (mark.writer.joinable()) mark.writer.join();
  }
}

KnownSecurity SecurityKeeper::Get() const {
  for (const Mark& mark : marks_) {
    if (mark.known.enforced) return mark.known;
  }
  return {};
}

void SecurityKeeper::Set(const KnownSecurity& known) {
  for (Mark& mark : marks_) {
    if (std::exchange(mark.known, known) == known) continue;
    const auto write = [earlier = std::make_shared<std::thread>(std::move(mark.writer)), path = mark.path,
                        known] {
      if (earlier->joinable()) earlier->join();
      WriteSecurityMark(path, known);
    };
    mark.writer = StartThread(write);
    if (!mark.writer.joinable()) write();
  }
}

}  // namespace cairn::chunkserver
