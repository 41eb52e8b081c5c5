#include "master/seed/seed_page.h"

#include <cstdint>

#include "common/wire/codec.h"

namespace cairn::master {
namespace {

constexpr uint8_t kSeedVersion = 1;

void PutSeedBytes(wire::Writer& writer, const std::string& bytes) {
  writer.Put(static_cast<uint32_t>(bytes.size()));
  writer.PutBytes(bytes.data(), bytes.size());
}

std::string GetSeedBytes(wire::Reader& reader) {
  std::string bytes(reader.GetCount(UINT32_MAX, 1), '\0');
  reader.GetBytes(bytes.data(), bytes.size());
  return bytes;
}

}  // namespace

std::vector<std::byte> EncodeSeedPage(const SeedPage& page) {
  wire::Writer writer;
  writer.Put(kSeedVersion);
  writer.PutUuid(page.cluster);
  writer.PutBool(page.last);
  writer.Put(static_cast<uint32_t>(page.records.size()));
  for (const SeedPage::Record& record : page.records) {
    writer.Put(static_cast<uint8_t>(record.family));
    PutSeedBytes(writer, record.key);
    PutSeedBytes(writer, record.value);
  }
  return writer.Take();
}

Result<SeedPage> DecodeSeedPage(std::span<const std::byte> bytes) {
  wire::Reader reader(bytes, "a piece of the metadata copy");
  if (reader.Get<uint8_t>() != kSeedVersion) reader.Fail("its version is unknown; upgrade this master");
  SeedPage page;
  page.cluster = reader.GetUuid();
  page.last = reader.GetBool();
  page.records.resize(reader.GetCount(UINT32_MAX, SeedPage::kRecordOverheadBytes));
  for (SeedPage::Record& record : page.records) {
    const auto family = reader.Get<uint8_t>();
    if (family >= kFamilyCount) reader.Fail("a family of keys is unknown; upgrade this master");
    record.family = static_cast<Family>(family);
    record.key = GetSeedBytes(reader);
    record.value = GetSeedBytes(reader);
  }
  CAIRN_RETURN_IF_ERROR(reader.Finish());
  return page;
}

}  // namespace cairn::master
