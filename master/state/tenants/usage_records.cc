#include "master/state/tenants/usage_records.h"

#include <algorithm>
#include <initializer_list>

#include "master/state/keys.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {
namespace {

constexpr std::string_view kLedgerStateKey = "usage/state";

// Yields zeros beyond the end.
class VarintReader {
 public:
  explicit VarintReader(std::string_view bytes) : at_(bytes.data()), end_(at_ + bytes.size()) {}

  bool done() const { return at_ == end_; }
  uint64_t Next() {
    uint64_t value = 0;
    for (int shift = 0; at_ != end_ && shift < 64; shift += 7) {
      const auto byte = static_cast<uint8_t>(*at_++);
      value |= uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80) break;
    }
    return value;
  }
  QuotaAmount NextAmount() { return {Next(), Next()}; }
  void Skip(uint64_t bytes) { at_ += std::min(bytes, static_cast<uint64_t>(end_ - at_)); }

 private:
  const char* at_;
  const char* const end_;
};

void AppendVarint(uint64_t value, std::string* out) {
  for (; value >= 0x80; value >>= 7) out->push_back(static_cast<char>(value | 0x80));
  out->push_back(static_cast<char>(value));
}

std::string Varints(std::initializer_list<uint64_t> values) {
  std::string out;
  out.reserve(64);
  for (const uint64_t value : values) AppendVarint(value, &out);
  return out;
}

// By field number: the value of each number, and the length of each string or message.
using InodeFields = std::array<uint64_t, proto::InodeRecord::kRefundBytesFieldNumber + 1>;

InodeFields FieldsOfInode(std::string_view record) {
  enum WireType : uint8_t { kFixed64 = 1, kDelimited = 2, kFixed32 = 5 };
  InodeFields fields{};
  for (VarintReader in(record); !in.done();) {
    const uint64_t tag = in.Next();
    const uint64_t type = tag & 7;
    if (type == kFixed64 || type == kFixed32) {
      in.Skip(type == kFixed64 ? 8 : 4);
      continue;
    }
    const uint64_t value = in.Next();
    if (type == kDelimited) in.Skip(value);
    if (tag >> 3 < fields.size()) fields[tag >> 3] = value;
  }
  return fields;
}

}  // namespace

Usage& Usage::operator+=(const Usage& other) {
  for (size_t i = 0; i < kFieldCount; ++i) values[i] += other.values[i];
  return *this;
}

Usage Usage::operator-(const Usage& other) const {
  Usage difference = *this;
  for (size_t i = 0; i < kFieldCount; ++i) difference.values[i] -= other.values[i];
  return difference;
}

// SplitMix64. Its sums are stored: do not change it.
uint64_t OwnerMark(uint32_t uid) {
  uint64_t mark = uid + 0x9e3779b97f4a7c15;
  mark = (mark ^ mark >> 30) * 0xbf58476d1ce4e5b9;
  mark = (mark ^ mark >> 27) * 0x94d049bb133111eb;
  return mark ^ mark >> 31;
}

InodeCharge ChargeOf(InodeId inode, std::string_view record) {
  using Record = proto::InodeRecord;
  const InodeFields fields = FieldsOfInode(record);
  const uint64_t type = fields[Record::kTypeFieldNumber];
  InodeCharge charge;
  charge.directory = type == proto::DIRECTORY;
  charge.named = fields[Record::kNlinkFieldNumber] > 0;
  if (charge.named && inode != kRootInode) charge.parent = InodeId(fields[Record::kParentFieldNumber]);
  Usage& usage = charge.usage;
  usage[Usage::kMetadata] = fields[Record::kXattrBytesFieldNumber];
  if (const uint64_t emptied = fields[Record::kEmptiedChunksFieldNumber]; emptied != 0) {
    const uint64_t slots =
        fields[Record::kSizeFieldNumber] / std::max<uint64_t>(fields[Record::kChunkBytesFieldNumber], 1) + 1;
    usage[Usage::kMetadata] += std::min(emptied, slots) * kMetadataRowBytes;
  }
  if (const uint64_t refund = fields[Record::kRefundBytesFieldNumber]; refund != 0) {
    usage[Usage::kAllocated] = fields[Record::kAllocatedBytesFieldNumber] - refund;  // sums wrap around
    return charge;
  }
  if (!charge.directory) {
    usage[Usage::kFiles] = 1;
    usage[Usage::kAllocated] = fields[Record::kAllocatedBytesFieldNumber];
    usage[Usage::kBytes] =
        fields[type == proto::SYMLINK ? Record::kSymlinkTargetFieldNumber : Record::kSizeFieldNumber];
    usage[Usage::kLinked] = fields[Record::kNlinkFieldNumber] > 1 ? 1 : 0;
    return charge;
  }
  usage[Usage::kDirectories] = 1;
  usage[Usage::kEntries] = fields[Record::kSizeFieldNumber];
  usage[Usage::kVolumes] = fields[Record::kVolumeFieldNumber] == inode.value() ? 1 : 0;
  const uint64_t mode = fields[Record::kModeFieldNumber];
  if ((mode & 0555) != 0555 || fields[Record::kAccessAclFieldNumber] != 0) {
    usage[Usage::kPrivate] = 1;
    if ((mode & 0500) == 0500)
      usage[Usage::kOwners] = OwnerMark(static_cast<uint32_t>(fields[Record::kUidFieldNumber]));
  }
  return charge;
}

std::optional<InodeCharge> LoadCharge(const MetaReader& reader, InodeId inode) {
  const auto record = reader.Get(Family::kInodes, keys::Inode(inode));
  if (!record) return std::nullopt;
  return ChargeOf(inode, *record);
}

QuotaAmount QuotaRecord::left() const {
  const auto rest = [](uint64_t most, uint64_t taken) {
    return most == 0 ? UINT64_MAX : most - std::min(most, taken);
  };
  return {rest(limit.bytes, used().bytes), rest(limit.inodes, used().inodes)};
}

std::optional<LedgerState> LoadLedgerState(const MetaReader& reader) {
  const auto value = reader.Get(Family::kMeta, kLedgerStateKey);
  if (!value) return std::nullopt;
  VarintReader in(*value);
  return LedgerState{in.Next(), in.Next(), in.Next(), in.Next(), in.Next(), in.Next()};
}

void SaveLedgerState(MetaTxn* txn, const LedgerState& state) {
  txn->Put(Family::kMeta, kLedgerStateKey,
           Varints({state.backlog, state.quotas, state.generation, state.count_next, state.count_end,
                    state.counted}));
}

DirectoryTotals LoadTotals(const MetaReader& reader, InodeId directory) {
  DirectoryTotals totals;
  const auto value = reader.Get(Family::kMeta, keys::Key(kTotalsPrefix, directory));
  if (!value) return totals;
  VarintReader in(*value);
  totals.parent = InodeId(in.Next());
  totals.in_backlog = in.Next() != 0;
  totals.has_quota = in.Next() != 0;
  totals.quota_above = InodeId(in.Next());
  totals.generation = in.Next();
  for (size_t i = 0; i < Usage::kFieldCount; ++i) {
    totals.total.values[i] = in.Next();
    totals.unpassed.values[i] = in.Next();
  }
  return totals;
}

void SaveTotals(MetaTxn* txn, InodeId directory, const DirectoryTotals& totals) {
  std::string value = Varints({totals.parent.value(), totals.in_backlog ? 1U : 0U, totals.has_quota ? 1U : 0U,
                               totals.quota_above.value(), totals.generation});
  for (size_t i = 0; i < Usage::kFieldCount; ++i) {
    AppendVarint(totals.total.values[i], &value);
    AppendVarint(totals.unpassed.values[i], &value);
  }
  txn->Put(Family::kMeta, keys::Key(kTotalsPrefix, directory), std::move(value));
}

std::optional<QuotaRecord> LoadQuota(const MetaReader& reader, InodeId directory) {
  const auto value = reader.Get(Family::kMeta, keys::Key(kQuotaPrefix, directory));
  if (!value) return std::nullopt;
  VarintReader in(*value);
  return QuotaRecord{in.NextAmount(), in.NextAmount(), in.NextAmount(), in.Next()};
}

void SaveQuota(MetaTxn* txn, InodeId directory, const QuotaRecord& quota) {
  txn->Put(Family::kMeta, keys::Key(kQuotaPrefix, directory),
           Varints({quota.limit.bytes, quota.limit.inodes, quota.named.bytes, quota.named.inodes,
                    quota.unlinked.bytes, quota.unlinked.inodes, quota.since}));
}

std::optional<UnlinkedCharge> LoadUnlinked(const MetaReader& reader, InodeId file) {
  const auto value = reader.Get(Family::kMeta, keys::Key(kUnlinkedPrefix, file));
  if (!value) return std::nullopt;
  VarintReader in(*value);
  UnlinkedCharge charge{in.Next(), in.NextAmount(), {}};
  while (!in.done()) charge.quotas.emplace_back(in.Next());
  // A quota that was removed and set again has never counted this file.
  std::erase_if(charge.quotas, [&](InodeId directory) {
    const auto quota = LoadQuota(reader, directory);
    return !quota || quota->since > charge.generation;
  });
  return charge;
}

void SaveUnlinked(MetaTxn* txn, InodeId file, const UnlinkedCharge& charge) {
  std::string value = Varints({charge.generation, charge.charged.bytes, charge.charged.inodes});
  for (const InodeId quota : charge.quotas) AppendVarint(quota.value(), &value);
  txn->Put(Family::kMeta, keys::Key(kUnlinkedPrefix, file), std::move(value));
}

InodeId BacklogAt(const MetaReader& reader, uint64_t position) {
  const auto value = reader.Get(Family::kMeta, keys::Key(kBacklogPrefix, position));
  return value ? InodeId(keys::NumberAt(*value, 0)) : InodeId();
}

std::vector<InodeId> LedgerInodes(const MetaReader& reader, std::string_view prefix) {
  std::vector<InodeId> inodes;
  const std::string end = keys::After(prefix);
  for (auto it = reader.Scan(Family::kMeta, prefix, end); it->Valid(); it->Next())
    inodes.emplace_back(keys::NumberAt(it->key(), prefix.size()));
  return inodes;
}

}  // namespace cairn::master
