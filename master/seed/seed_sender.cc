#include "master/seed/seed_sender.h"

#include <vector>

#include "common/check.h"
#include "common/checksum.h"
#include "master/replication/batch_codec.h"

namespace cairn::master {

SeedSender::SeedSender(const MetaStore& store, size_t piece_bytes)
    : cluster_(store.cluster()), piece_bytes_(piece_bytes), snapshot_(store.Snapshot()) {}

SeedPage SeedSender::NextPage() {
  SeedPage page;
  page.cluster = cluster_;
  for (size_t bytes = 0; family_ < kFamilyCount && bytes < piece_bytes_;) {
    const auto family = static_cast<Family>(family_);
    if (records_ == nullptr) records_ = snapshot_->Scan(family, "", "");
    if (!records_->Valid()) {
      records_.reset();
      ++family_;
      continue;
    }
    if (!IsMachineLocal(family, records_->key())) {
      page.records.push_back({family, std::string(records_->key()), std::string(records_->value())});
      bytes += SeedPage::kRecordOverheadBytes + records_->key().size() + records_->value().size();
    }
    records_->Next();
  }
  page.last = family_ == kFamilyCount;
  return page;
}

Result<std::string> SeedSender::Next() {
  CAIRN_CHECK(!done_);
  const SeedPage page = NextPage();
  // A read error looks like the end of a family.
  CAIRN_RETURN_IF_ERROR(snapshot_->status());
  done_ = page.last;
  const std::vector<std::byte> bytes = EncodeSeedPage(page);
  checksum_ = ExtendCrc32c(checksum_, bytes);
  std::string piece(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  piece.append(reinterpret_cast<const char*>(&checksum_), sizeof(checksum_));
  return piece;
}

}  // namespace cairn::master
