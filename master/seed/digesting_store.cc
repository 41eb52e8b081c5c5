#include "master/seed/digesting_store.h"

#include <endian.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/evp.h>

#include <algorithm>
#include <chrono>
#include <optional>

#include "common/check.h"
#include "master/replication/batch_codec.h"
#include "master/replication/log_position.h"
#include "master/store/shared_keys.h"

namespace cairn::master {
namespace {

// A snapshot keeps overwritten records on disk, so those that nobody asks for are released.
constexpr size_t kMaxMarkedSnapshots = 8;
constexpr int64_t kMarkedSnapshotNanos = 600 * kNanosPerSecond;
constexpr uint64_t kRecordsBetweenPolls = 4096;

// SHA-256 over fields, each preceded by its length so that their boundaries count.
class FieldHash {
 public:
  FieldHash() { CAIRN_CHECK(context_ && EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1); }

  void Add(std::string_view field) {
    const uint32_t length = htole32(static_cast<uint32_t>(field.size()));
    CAIRN_CHECK(EVP_DigestUpdate(context_.get(), &length, sizeof(length)) == 1);
    CAIRN_CHECK(EVP_DigestUpdate(context_.get(), field.data(), field.size()) == 1);
  }
  std::string Finish() {
    std::array<unsigned char, 32> hash{};
    CAIRN_CHECK(EVP_DigestFinal_ex(context_.get(), hash.data(), nullptr) == 1);
    return fmt::format("{:02x}", fmt::join(hash, ""));
  }

 private:
  const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context_{EVP_MD_CTX_new(), EVP_MD_CTX_free};
};

}  // namespace

Result<StoreDigest> DigestOf(const MetaReader& reader, const std::function<bool()>& cancelled) {
  StoreDigest result;
  CAIRN_ASSIGN_OR_RETURN(const proto::LogPosition position, ReadLogPosition(reader));
  result.sequence = position.sequence();
  FieldHash whole;
  for (size_t number = 0; number < kFamilyCount; ++number) {
    const auto family = static_cast<Family>(number);
    const uint64_t records_before = result.records;
    FieldHash hash;
    for (auto it = reader.Scan(family, "", ""); it->Valid(); it->Next()) {
      if (IsMachineLocal(family, it->key())) continue;
      if (result.records % kRecordsBetweenPolls == 0 && cancelled())
        return Status(StatusCode::kCancelled, "the digest was cancelled");
      hash.Add(it->key());
      hash.Add(it->value());
      ++result.records;
    }
    result.families[number] = hash.Finish();
    // An empty family does not count, so that a release that knows more families gets the same digest.
    if (result.records == records_before) continue;
    whole.Add(FamilyName(family));
    whole.Add(result.families[number]);
  }
  CAIRN_RETURN_IF_ERROR(reader.status());
  result.digest = whole.Finish();
  return result;
}

Status DigestingStore::Commit(MetaTxn* txn) {
  std::optional<std::string> mark;
  if (SetsDigestMark(*txn)) mark = txn->Get(Family::kMeta, kDigestMarkKey);
  const bool watched = matter_ && matter_(*txn);
  CAIRN_RETURN_IF_ERROR(store_->Commit(txn));
  if (watched) on_commit_();
  const MutexLock lock(mu_);
  if (mark) {
    marked_.push_back({*std::move(mark), clock_.NowNanos() + kMarkedSnapshotNanos, store_->Snapshot()});
    committed_.notify_all();
  }
  while (!marked_.empty() &&
         (marked_.size() > kMaxMarkedSnapshots || marked_.front().expires_ns <= clock_.NowNanos()))
    marked_.pop_front();
  return Status::Ok();
}

std::unique_ptr<MetaReader> DigestingStore::TakeSnapshot(std::string_view mark) {
  const MutexLock lock(mu_);
  const auto found =
      std::find_if(marked_.begin(), marked_.end(), [&](const Marked& each) { return each.mark == mark; });
  if (found == marked_.end()) {
    committed_.wait_for(mu_, std::chrono::milliseconds(50));
    return nullptr;
  }
  auto snapshot = std::move(found->snapshot);
  marked_.erase(found);
  return snapshot;
}

Result<StoreDigest> DigestingStore::DigestAt(std::string_view mark, int64_t wait_ns,
                                             const std::function<bool()>& cancelled) {
  const int64_t deadline_ns = clock_.NowNanos() + wait_ns;
  while (!cancelled()) {
    if (const auto snapshot = TakeSnapshot(mark)) return DigestOf(*snapshot, cancelled);
    if (clock_.NowNanos() < deadline_ns) continue;
    return Status(StatusCode::kTimeout,
                  "this master has no snapshot at the requested point of the log: it lags, or has just "
                  "restarted or copied the metadata. See `cairn master list`, and try again");
  }
  return Status(StatusCode::kCancelled, "the digest was cancelled");
}

}  // namespace cairn::master
