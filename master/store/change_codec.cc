#include "master/store/change_codec.h"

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

}  // namespace

void AppendChange(const EncodedChange& change, std::string* out) {
  const auto number = static_cast<size_t>(change.family);
  out->push_back(static_cast<char>(change.value ? number : number | kDeleteFlag));
  AppendString(change.key, out);
  if (change.value) AppendString(*change.value, out);
}

Result<EncodedChange> TakeChange(std::string_view* rest) {
  const size_t tag = TakeByte(rest);
  const size_t number = tag & ~kDeleteFlag;
  if (number >= kFamilyCount)
    return Status(StatusCode::kVersionMismatch, "it changes the unknown family " + std::to_string(number));
  const auto family = static_cast<Family>(number);
  const auto key = TakeString(rest);
  if (!key) return Status(StatusCode::kMalformed, "it ends inside a key");
  if ((tag & kDeleteFlag) != 0) return EncodedChange{family, *key, std::nullopt};
  const auto value = TakeString(rest);
  if (!value) return Status(StatusCode::kMalformed, "it ends inside a value");
  if (family == Family::kMeta && *key == kFeatureLevelKey && !ParseFeatureLevel(*value))
    return Status(StatusCode::kVersionMismatch,
                  "it raises the feature level above " + std::to_string(kMaxFeatureLevel));
  return EncodedChange{family, *key, value};
}

Status DecodeBatch(std::string_view bytes, MetaTxn* txn) {
  txn->SetSavepoint();
  while (!bytes.empty()) {
    const Result<EncodedChange> change = TakeChange(&bytes);
    if (!change.ok()) {
      txn->RollbackToSavepoint();
      return change.status();
    }
    if (const auto& value = change->value) {
      txn->Put(change->family, change->key, *value);
    } else {
      txn->Delete(change->family, change->key);
    }
  }
  txn->DropSavepoint();
  return Status::Ok();
}

}  // namespace cairn::master
