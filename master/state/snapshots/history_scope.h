// The one place that makes history. While it exists, each change of the transaction first keeps the value
// that a snapshot still needs. The state machine runs commands inside one.
//
// Thread-safety: as the transaction.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "master/store/meta_txn.h"
#include "proto/cairn/log.pb.h"

namespace cairn::master {

class HistoryScope final : private MetaTxn::Observer {
 public:
  HistoryScope(MetaTxn* txn, const proto::LogCommand& command);
  ~HistoryScope() override;
  HistoryScope(const HistoryScope&) = delete;
  HistoryScope& operator=(const HistoryScope&) = delete;

 private:
  using Value = std::optional<std::string>;

  void BeforeChange(Family family, std::string_view key, const Value& after) override;
  void LearnVolume(InodeId inode, const Value& record);
  void Keep(const std::vector<uint64_t>& snapshots, Family family, std::string_view key, const Value& before,
            const Value& after);

  MetaTxn& txn_;
  const bool repairing_;
  std::map<InodeId, std::vector<uint64_t>> snapshots_;  // SnapshotsFromNewest of its volume
  // Old values of keys that were written before their inode's record, which names the volume.
  std::map<InodeId, std::map<std::pair<Family, std::string>, Value>> early_;
};

}  // namespace cairn::master
