#include "cli/copy/content.h"

#include <algorithm>
#include <cstring>
#include <memory>
#include <span>

#include "cli/copy/interruption.h"

namespace cairn::cli {
namespace {

constexpr uint64_t kCopyBlockBytes = 1 << 20;
constexpr uint64_t kServerCopyBytes = 64 << 20;
// The shortest runs of zeros that become holes. Short ones would only fragment a file that had none.
constexpr size_t kSparseHoleBytes = 4 << 10;
constexpr size_t kDenseHoleBytes = 64 << 10;

// Looking for the next data can cost a round trip, so it is done only after such a block.
bool MayEndInHole(std::span<const std::byte> block) { return AllZero(block.last(kSparseHoleBytes)); }

uint64_t StepOf(Meters meters, uint64_t most) {
  return meters.throttle == nullptr ? most : meters.throttle->StepBytes(most);
}

// Not cleared: for a small file that would be a third of the work.
class Block {
 public:
  explicit Block(Meters meters)
      : size_(StepOf(meters, kCopyBlockBytes)), bytes_(std::make_unique_for_overwrite<std::byte[]>(size_)) {}

  std::span<std::byte> span() const { return {bytes_.get(), size_}; }

 private:
  const size_t size_;
  const std::unique_ptr<std::byte[]> bytes_;
};

Status SkipHole(Reader& reader, uint64_t* at, Meters meters) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t data, reader.NextData(*at));
  if (data <= *at) return Status::Ok();
  meters.Advance(data - *at, 0);
  *at = data;
  return Status::Ok();
}

// Returns how many bytes were written.
Result<uint64_t> WriteNonZero(Writer& writer, uint64_t offset, std::span<const std::byte> block,
                              size_t unit) {
  const auto end_of_run = [&](size_t at, bool zeros) {
    while (at < block.size() && AllZero(block.subspan(at, std::min(unit, block.size() - at))) == zeros)
      at += unit;
    return std::min(at, block.size());
  };
  uint64_t written = 0;
  for (size_t begin = end_of_run(0, true); begin < block.size();) {
    const size_t end = end_of_run(begin, false);
    CAIRN_RETURN_IF_ERROR(writer.Write(offset + begin, block.subspan(begin, end - begin)));
    written += end - begin;
    begin = end_of_run(end, true);
  }
  return written;
}

// The size alone does not tell: files in /proc have content beyond theirs.
bool PassedOriginalEnd(Reader& reader, const client::Attributes& original, uint64_t at) {
  if (original.type != client::FileType::kRegular || at < original.size) return false;
  const auto now = reader.Stat();
  return now.ok() && now->size != original.size;
}

// False: the two files are not in one cluster.
Result<bool> CopyOnServers(Reader& reader, const client::Attributes& source, Writer& writer, uint64_t* at,
                           Meters meters) {
  const uint64_t step = StepOf(meters, kServerCopyBytes);
  do {
    CAIRN_RETURN_IF_ERROR(CheckInterrupted());
    const auto copied = writer.CopyFrom(reader, *at, step);
    if (!copied) return false;
    CAIRN_ASSIGN_OR_RETURN(const uint64_t bytes, *copied);
    if (bytes == 0) break;
    *at += bytes;
    meters.Advance(bytes, bytes);
    if (*at + step < source.size) CAIRN_RETURN_IF_ERROR(SkipHole(reader, at, meters));
  } while (*at < source.size);
  return true;
}

Status CopyThroughBuffer(Reader& reader, const client::Attributes& source, Writer& writer, uint64_t* at,
                         Meters meters) {
  const bool sparse = source.blocks_512 < source.size / 512;
  const Block block(meters);
  const std::span buffer = block.span();
  do {
    CAIRN_RETURN_IF_ERROR(CheckInterrupted());
    CAIRN_ASSIGN_OR_RETURN(const size_t got, reader.Read(*at, buffer));
    CAIRN_ASSIGN_OR_RETURN(const uint64_t written, WriteNonZero(writer, *at, buffer.first(got),
                                                                sparse ? kSparseHoleBytes : kDenseHoleBytes));
    *at += got;
    meters.Advance(got, sparse ? written : got);
    if (got < buffer.size()) break;
    if (*at < source.size && MayEndInHole(buffer)) CAIRN_RETURN_IF_ERROR(SkipHole(reader, at, meters));
  } while (!PassedOriginalEnd(reader, source, *at));
  return Status::Ok();
}

}  // namespace

bool AllZero(std::span<const std::byte> data) {
  return data.empty() ||
         (data[0] == std::byte{0} && std::memcmp(data.data(), data.data() + 1, data.size() - 1) == 0);
}

Status CopyRange(Reader& reader, Writer& writer, uint64_t begin, uint64_t end, Meters meters) {
  const Block block(meters);
  for (size_t got = 1; begin < end && got != 0; begin += got) {
    CAIRN_RETURN_IF_ERROR(CheckInterrupted());
    const std::span buffer = block.span().first(std::min<uint64_t>(block.span().size(), end - begin));
    if (const auto copied = writer.CopyFrom(reader, begin, buffer.size())) {
      CAIRN_ASSIGN_OR_RETURN(got, *copied);
    } else {
      CAIRN_ASSIGN_OR_RETURN(got, reader.Read(begin, buffer));
      CAIRN_RETURN_IF_ERROR(writer.Write(begin, buffer.first(got)));
    }
    meters.Advance(got, got);
  }
  return Status::Ok();
}

Result<uint64_t> CopySparse(Reader& reader, Writer& writer, uint64_t start, Meters meters) {
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes source, reader.Stat());
  uint64_t at = start;
  CAIRN_ASSIGN_OR_RETURN(const bool done, CopyOnServers(reader, source, writer, &at, meters));
  if (!done) CAIRN_RETURN_IF_ERROR(CopyThroughBuffer(reader, source, writer, &at, meters));
  CAIRN_RETURN_IF_ERROR(writer.SetSize(at));
  return at;
}

Status CopyDense(Reader& reader, Writer& writer, Meters meters) {
  const Block block(meters);
  const std::span buffer = block.span();
  for (uint64_t at = 0;; at += buffer.size()) {
    CAIRN_RETURN_IF_ERROR(CheckInterrupted());
    CAIRN_ASSIGN_OR_RETURN(const size_t got, reader.Read(at, buffer));
    CAIRN_RETURN_IF_ERROR(writer.Write(at, buffer.first(got)));
    meters.Advance(got, got);
    if (got < buffer.size()) return Status::Ok();
  }
}

Result<Comparison> CompareContent(Reader& first, Reader& second, Meters meters, Status* unread,
                                  uint64_t start) {
  const auto of_second = [unread](auto result) {
    if (unread != nullptr) *unread = result.status();
    return result;
  };
  const Block block_a(meters), block_b(meters);
  const std::span a = block_a.span(), b = block_b.span();
  for (uint64_t at = start;;) {
    CAIRN_RETURN_IF_ERROR(CheckInterrupted());
    CAIRN_ASSIGN_OR_RETURN(const size_t got_a, first.Read(at, a));
    CAIRN_ASSIGN_OR_RETURN(const size_t got_b, of_second(second.Read(at, b)));
    const size_t both = std::min(got_a, got_b);
    if (std::memcmp(a.data(), b.data(), both) != 0)
      return Comparison{at + static_cast<uint64_t>(std::ranges::mismatch(a, b).in1 - a.begin()), false};
    at += both;
    meters.Advance(both, both);
    if (both < a.size()) return Comparison{at, got_a == got_b};
    if (!MayEndInHole(a)) continue;
    CAIRN_ASSIGN_OR_RETURN(const uint64_t data_a, first.NextData(at));
    CAIRN_ASSIGN_OR_RETURN(const uint64_t data_b, of_second(second.NextData(at)));
    const uint64_t next = std::max(at, std::min(data_a, data_b));
    meters.Advance(next - at, 0);
    at = next;
  }
}

}  // namespace cairn::cli
