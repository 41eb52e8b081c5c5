#include "master/replication/batch_codec.h"

#include <optional>

#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kDeleteFlag = 0x80;

void AppendString(std::string_view text, std::string* out) {
  size_t length = text.size();
  for (; length >= 0x80; length >>= 7) out->push_back(static_cast<char>(length | 0x80));
  out->push_back(static_cast<char>(length));
  out->append(text);
}

uint8_t TakeByte(std::string_view* rest) {
  const auto byte = static_cast<uint8_t>(rest->front());
  rest->remove_prefix(1);
  return byte;
}

std::optional<std::string_view> TakeString(std::string_view* rest) {
  uint64_t length = 0;
  for (int shift = 0; shift < 63 && !rest->empty(); shift += 7) {
    const uint8_t byte = TakeByte(rest);
    length |= uint64_t{byte & 0x7fU} << shift;
    if (byte >= 0x80) continue;
    if (length > rest->size()) break;
    const std::string_view text = rest->substr(0, length);
    rest->remove_prefix(length);
    return text;
  }
  return std::nullopt;
}

Status TakeChange(std::string_view* rest, MetaTxn* txn) {
  const size_t tag = TakeByte(rest);
  const size_t number = tag & ~kDeleteFlag;
  if (number >= kFamilyCount)
    return {StatusCode::kVersionMismatch, "it changes the unknown family " + std::to_string(number)};
  const auto family = static_cast<Family>(number);
  const auto key = TakeString(rest);
  if (!key) return {StatusCode::kMalformed, "it ends inside a key"};
  if ((tag & kDeleteFlag) != 0) {
    txn->Delete(family, *key);
    return Status::Ok();
  }
  const auto value = TakeString(rest);
  if (!value) return {StatusCode::kMalformed, "it ends inside a value"};
  if (family == Family::kMeta && *key == kFeatureLevelKey && !ParseFeatureLevel(*value))
    return {StatusCode::kVersionMismatch,
            "it raises the feature level above " + std::to_string(kMaxFeatureLevel)};
  txn->Put(family, *key, *value);
  return Status::Ok();
}

}  // namespace

std::string EncodeBatch(const MetaTxn& batch, LogRules rules) {
  std::string out;
  out.reserve(batch.change_bytes() + batch.change_count() * 4);
  for (size_t number = 0; number < kFamilyCount; ++number) {
    const auto family = static_cast<Family>(number);
    for (const auto& [key, value] : batch.changes(family)) {
      if (IsMachineLocal(family, key) && rules.Hold(LogRule::kLocalKeysStayLocal)) continue;
      out.push_back(static_cast<char>(value ? number : number | kDeleteFlag));
      AppendString(key, &out);
      if (value) AppendString(*value, &out);
    }
  }
  return out;
}

Status DecodeBatch(std::string_view bytes, MetaTxn* txn) {
  txn->SetSavepoint();
  while (!bytes.empty()) {
    if (Status status = TakeChange(&bytes, txn); !status.ok()) {
      txn->RollbackToSavepoint();
      return status;
    }
  }
  txn->DropSavepoint();
  return Status::Ok();
}

}  // namespace cairn::master
