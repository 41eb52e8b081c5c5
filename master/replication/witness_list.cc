#include "master/replication/witness_list.h"

#include <fmt/format.h>

#include <string_view>
#include <utility>

#include "common/features.h"
#include "common/settings/settings.h"
#include "master/replication/tail_ports.h"
#include "master/state/stored_settings.h"
#include "master/store/feature_level.h"

namespace cairn::master {

bool SameWitnesses(const Witnesses& one, const Witnesses& other) {
  return std::equal(one.begin(), one.end(), other.begin(), other.end(), [](const auto& a, const auto& b) {
    return a.tail() == b.tail() && a.name() == b.name();
  });
}

std::string WhyTailsAreOff(const MetaReader& store) {
  if (SettingValue(StoredSettings(store), "synced-tails").value_or(TailsAreDefault(store)) == 0)
    return "the setting synced-tails is off";
  if (FeatureLevel(store) < kScaleFeatureLevel)
    return fmt::format("synced tails need feature level {}", kScaleFeatureLevel);
  return {};
}

void WitnessList::Suspend(std::string reason) {
  wanted_.Clear();
  reason_ = std::move(reason);
  suspended_ns_ = clock_.NowNanos();
  lost_ns_ = 0;
}

std::string WitnessList::Objection(const MemberView& member) const {
  const proto::LogMember& record = member.record;
  if (!member.follows()) return member.alive ? "it does not follow the log" : "it is down";
  if (!record.has_tail()) return "it runs an older release";
  if (!record.tail().problem().empty()) return record.tail().problem();
  return options_.tail_links->Reach(record.name(), record.address()).message();
}

void WitnessList::Review(const std::vector<MemberView>& members, const MetaReader& store) {
  if (options_.tail_links == nullptr) return;
  if (std::string why = WhyTailsAreOff(store); !why.empty()) return Suspend(std::move(why));
  if (members.size() < 3) return Suspend("synced tails need three masters");
  Witnesses healthy;
  for (const MemberView& member : members) {
    if (const std::string why = Objection(member); !why.empty())
      return Suspend(fmt::format("master {}: {}", member.record.name(), why));
    proto::LogWitness& witness = *healthy.Add();
    witness.set_name(member.record.name());
    witness.set_tail(member.record.tail().id());
  }
  constexpr std::string_view kSoon = "faster commits to synced tails start soon; until now, ";
  if (!reason_.starts_with(kSoon)) reason_.insert(0, kSoon);
  if (clock_.NowNanos() - suspended_ns_ >= options_.healthy_ns) wanted_ = std::move(healthy);
}

void WitnessList::NoteEtcdWrite(int64_t took_ns) {
  etcd_ns_ += (std::min(took_ns, 10 * options_.witness_ns) - etcd_ns_) / 8;
}

void WitnessList::NotePiece(int64_t took_ns, const Status& outcome) {
  took_ns = std::min(took_ns, timeout_ns());  // a pause of this process says nothing of the others
  lost_ns_ = std::max<int64_t>(
      0, lost_ns_ + (outcome.ok() ? took_ns - etcd_ns_ : std::max(took_ns, options_.witness_ns / 10)));
  if (lost_ns_ > 10 * timeout_ns())
    Suspend(outcome.ok() ? "a master's disk or link is slower than etcd" : outcome.message());
}

}  // namespace cairn::master
