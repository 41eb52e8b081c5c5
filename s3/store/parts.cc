#include "s3/store/parts.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>

#include "common/object_names.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr size_t kPartsDeletedAtOnce = 64;
constexpr int64_t kActivityMarkSeconds = 2;
constexpr char kActivityAttribute[] = "active";

std::string PartName(uint64_t number) { return fmt::format("{:05}", number); }

Entry WithoutHole(Entry part) {
  proto::ContentTag tag;
  if (!tag.ParseFromString(part.content_tag()) || tag.part_offset() == 0 || tag.part_offset() > SizeOf(part))
    return part;
  tag.set_md5(tag.part_md5());
  part.set_content_tag(tag.SerializeAsString());
  part.mutable_attr()->set_size(SizeOf(part) - tag.part_offset());
  return part;
}

}  // namespace

void Parts::MarkActive() const {
  if (volume_.NowUnixSeconds() - entry_.attr().ctime().seconds() <= kActivityMarkSeconds) return;
  // Only the ctime changes: an attribute that stayed would pass to the object.
  Steps steps;
  steps.ReplaceAttributes(path_, {}, {{kActivityAttribute, ""}});
  steps.ReplaceAttributes(path_, {{kActivityAttribute, ""}}, {});
  (void)volume_.Commit(std::move(steps));  // the work itself reports what is wrong
}

Result<std::unique_ptr<StagedObject>> Parts::Stage(uint64_t number, uint64_t expected_bytes) const {
  MarkActive();
  uint64_t usual_bytes = volume_.has_settings() ? expected_bytes : 0;
  if (volume_.has_settings() && number > 1) {  // it may be the last, which is shorter
    CAIRN_ASSIGN_OR_RETURN(const Place first, volume_.Find(path_ + "/" + PartName(1)));
    usual_bytes = first.entry ? SizeOf(*first.entry) : std::max(expected_bytes, kMinPartChunkBytes);
  }
  if (usual_bytes == 0 || usual_bytes % kMinPartChunkBytes != 0)
    return StagedObject::Create(volume_, directory_, expected_bytes);
  CAIRN_ASSIGN_OR_RETURN(
      auto staged, StagedObject::Create(volume_, directory_, expected_bytes,
                                        {.max_chunk_bytes = uint64_t{1} << std::countr_zero(usual_bytes)}));
  staged->PlaceAt((number - 1) * usual_bytes);
  return staged;
}

Status Parts::Publish(uint64_t number, StagedObject* content, const Fields& attributes, Steps steps) const {
  content->AddPut(path_ + "/" + PartName(number), attributes, &steps).set_mode(0600);
  return content->Commit(std::move(steps));
}

Result<std::map<uint64_t, Entry>> Parts::List(uint64_t after, size_t limit) const {
  proto::ListChildren later;
  later.set_from(PartName(std::min(after, kMaxParts) + 1));
  later.set_with_attributes(true);
  std::map<uint64_t, Entry> parts;
  CAIRN_RETURN_IF_ERROR(volume_.ForEachChild(path_, later, [&](const Entry& entry) {
    if (const auto number = ParseNumber(entry.name()); number && IsFile(entry))
      parts[*number] = WithoutHole(entry);
    return parts.size() < limit;
  }));
  return parts;
}

Status Parts::Assemble(const std::vector<Entry>& parts, const Heartbeat& heartbeat,
                       StagedObject* content) const {
  MarkActive();
  const uint64_t span_bytes = kMaxSharedSlots * content->attr().chunk_bytes;
  std::vector<Span> spans;
  for (const Entry& part : parts) {
    for (uint64_t at = 0; at < SizeOf(part); at += span_bytes)
      spans.push_back({&part, {TagOf(part).part_offset() + at, std::min(span_bytes, SizeOf(part) - at)}});
  }
  const bool shares = volume_.has_settings() && content->HasPolicyOf(directory_);
  for (std::span<const Span> left = spans; !left.empty();) {
    CAIRN_ASSIGN_OR_RETURN(const size_t shared, shares ? ShareSome(left, content) : size_t{0});
    CAIRN_RETURN_IF_ERROR(shared == 0 ? Copy(left.front(), heartbeat, content) : heartbeat());
    left = left.subspan(std::max<size_t>(shared, 1));
  }
  return Status::Ok();
}

Status Parts::Copy(const Span& span, const Heartbeat& heartbeat, StagedObject* content) const {
  CAIRN_ASSIGN_OR_RETURN(const auto reader, ObjectReader::Open(volume_, *span.part, directory_));
  return content->Append(*reader, span.range, heartbeat);
}

Result<size_t> Parts::ShareSome(std::span<const Span> spans, StagedObject* content) const {
  const uint64_t chunk_bytes = content->attr().chunk_bytes;
  uint64_t end = content->size();
  size_t count = 0;
  Steps steps;
  for (; count < spans.size() && end % chunk_bytes == 0 && steps.HasRoomFor(path_); ++count) {
    const auto& [part, range] = spans[count];
    const bool whole = range.length % chunk_bytes == 0 || count + 1 == spans.size();
    if (!whole || range.offset != end || part->attr().chunk_bytes() != chunk_bytes ||
        end + range.length - content->size() > kMaxSharedSlots * chunk_bytes)
      break;
    steps.Require(Steps::Step::REQUIRE_VERSION, path_ + "/" + part->name(), *part);
    Steps::Step& share = steps.Add(Steps::Step::SHARE, path_ + "/" + part->name());
    share.set_inode(content->attr().inode.value());
    share.set_from_offset(end);
    end += range.length;
    share.set_offset(end);
  }
  const Status shared = count == 0 ? Status::Ok() : content->CommitShares(std::move(steps), end);
  // A chunk that is being repaired cannot be shared, but it can be read.
  if (shared.code() == StatusCode::kDamaged || shared.code() == StatusCode::kTooManyLinks) return size_t{0};
  CAIRN_RETURN_IF_ERROR(shared);
  return count;
}

void Parts::AddRefund(const StagedObject* voucher, Steps* steps) const {
  if (voucher != nullptr) steps->Add(Steps::Step::REFUND, path_).set_inode(voucher->attr().inode.value());
}

Status Parts::Delete(const StagedObject* voucher) const {
  for (;;) {
    Steps steps;
    size_t count = 0;
    CAIRN_RETURN_IF_ERROR(volume_.ForEachChild(path_, {}, [&](const Entry& part) {
      if (!IsFile(part) || !ParseNumber(part.name())) return true;
      steps.Add(Steps::Step::UNLINK, path_ + "/" + part.name());
      return ++count < kPartsDeletedAtOnce && steps.HasRoomFor(path_);
    }));
    if (count == 0) return Status::Ok();
    AddRefund(voucher, &steps);
    // Another gateway may be at it too.
    if (Status deleted = volume_.Commit(std::move(steps));
        !deleted.ok() && deleted.code() != StatusCode::kNotFound)
      return deleted;
  }
}

Status RemoveStrayParts(const Volume& volume, const std::string& path, const Entry& directory) {
  const Volume owner = volume.AsOwnerOf(directory);
  Steps steps;
  steps.Add(Steps::Step::RMDIR, path);
  Status removed = Parts(owner, path, directory).Delete(nullptr);
  if (removed.ok()) removed = owner.Commit(std::move(steps));
  if (removed.code() == StatusCode::kNotFound || removed.code() == StatusCode::kNotEmpty) return Status::Ok();
  return removed;
}

}  // namespace cairn::s3
