#include "cli/copy/differences.h"

#include <algorithm>
#include <future>
#include <vector>

#include "cli/copy/interruption.h"
#include "common/wire/content_digest.h"

namespace cairn::cli {
namespace {

constexpr uint64_t kComparedBytes = wire::kDigestRangeBytes;
constexpr uint64_t kComparedAtOnce = 128;

// Of one file, for the ranges that are being compared.
class DigestWindow {
 public:
  DigestWindow(Reader& reader, Throttle* throttle)
      : reader_(reader), reads_{.throttle = reader.HasDigests() ? throttle : nullptr} {}

  Status Load(uint64_t offset, size_t ranges) {
    digests_.assign(ranges, {});
    CAIRN_RETURN_IF_ERROR(reader_.Digests(offset, digests_));
    for (size_t i = 0; i < ranges; ++i) {
      if (digests_[i] != wire::Digest{}) continue;
      CAIRN_RETURN_IF_ERROR(CheckInterrupted());
      buffer_.resize(kComparedBytes);
      CAIRN_ASSIGN_OR_RETURN(const size_t got, reader_.Read(offset + i * kComparedBytes, buffer_));
      const std::span bytes = std::span(buffer_).first(got);
      digests_[i] = AllZero(bytes) ? wire::DigestOfHole() : wire::DigestOfRange(bytes);
      reads_.Advance(0, got);
    }
    return Status::Ok();
  }
  const wire::Digest& operator[](size_t range) const { return digests_[range]; }

 private:
  Reader& reader_;
  const Meters reads_;
  std::vector<wire::Digest> digests_;
  std::vector<std::byte> buffer_;
};

// Yields the runs of ranges below `end` in order, each either equal in both files or not.
class RangeRuns {
 public:
  struct Run {
    uint64_t begin = 0;
    uint64_t end = 0;
    bool equal = false;
    bool zeros = false;  // in the first file; only if they differ
  };

  RangeRuns(Reader& first, Reader& second, uint64_t end, Throttle* throttle, Status* unread)
      : first_(first),
        second_(second),
        end_(end),
        of_first_(first, throttle),
        of_second_(second, throttle),
        unread_(unread) {}

  bool done() const { return at_ >= end_; }

  Result<Run> Next() {
    CAIRN_RETURN_IF_ERROR(CheckInterrupted());
    const uint64_t begin = at_;
    if (next_ == loaded_) {
      if (loaded_ != 0 && IsEqual(next_ - 1) && IsHole(next_ - 1)) CAIRN_RETURN_IF_ERROR(SkipHoles());
      if (at_ != begin) return Run{begin, at_, true};
      CAIRN_RETURN_IF_ERROR(Load());
    }
    const auto kind = [this] { return std::pair(IsEqual(next_), !IsEqual(next_) && IsHole(next_)); };
    const auto [equal, zeros] = kind();
    for (; next_ < loaded_ && kind() == std::pair(equal, zeros); ++next_) at_ += kComparedBytes;
    return Run{begin, std::min(at_, end_), equal, zeros};
  }

 private:
  bool IsEqual(size_t range) const { return of_first_[range] == of_second_[range]; }
  bool IsHole(size_t range) const { return of_first_[range] == wire::DigestOfHole(); }

  Status OfSecond(Status status) const {
    if (unread_ != nullptr) *unread_ = status;
    return status;
  }

  Status SkipHoles() {
    next_ = loaded_ = 0;
    CAIRN_ASSIGN_OR_RETURN(const uint64_t in_first, first_.NextData(at_));
    const Result<uint64_t> in_second = second_.NextData(at_);
    CAIRN_RETURN_IF_ERROR(OfSecond(in_second.status()));
    at_ = std::clamp(std::min(in_first, *in_second) / kComparedBytes * kComparedBytes, at_, end_);
    return Status::Ok();
  }

  Status Load() {
    next_ = 0;
    loaded_ = std::min(kComparedAtOnce, (end_ - at_ + kComparedBytes - 1) / kComparedBytes);
    std::future<Status> first = std::async(loaded_ > 16 ? std::launch::async : std::launch::deferred, [this] {
      const client::InterruptScope scope(CopyInterrupted);
      return of_first_.Load(at_, loaded_);
    });
    Status second = of_second_.Load(at_, loaded_);
    CAIRN_RETURN_IF_ERROR(first.get());
    return OfSecond(std::move(second));
  }

  Reader& first_;
  Reader& second_;
  const uint64_t end_;
  DigestWindow of_first_;
  DigestWindow of_second_;
  Status* const unread_;
  uint64_t at_ = 0;
  size_t loaded_ = 0;  // ranges in the windows
  size_t next_ = 0;    // the one at `at_`
};

}  // namespace

Result<Comparison> CompareDigests(Reader& first, Reader& second, Meters meters, Status* unread) {
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes of_first, first.Stat());
  const Result<client::Attributes> of_second = second.Stat();
  // Small files are read ahead in batches, and those in /proc are longer than their size.
  if (!of_second.ok() || std::min(of_first.size, of_second->size) <= kComparedBytes ||
      (!first.HasDigests() && !second.HasDigests()))
    return CompareContent(first, second, meters, unread);
  const uint64_t common = std::min(of_first.size, of_second->size);
  // The last range of the shorter file is padded, so only its bytes can tell.
  const uint64_t end = of_first.size == of_second->size ? common : common / kComparedBytes * kComparedBytes;
  for (RangeRuns runs(first, second, end, meters.throttle, unread); !runs.done();) {
    CAIRN_ASSIGN_OR_RETURN(const RangeRuns::Run run, runs.Next());
    if (!run.equal) return Comparison{run.begin, false};
    meters.Advance(run.end - run.begin, 0);
  }
  if (of_first.size != of_second->size) return CompareContent(first, second, meters, unread, end);
  return Comparison{end, true};
}

Status CopyDifferences(Reader& source, Reader& copy, Writer& writer, Meters meters, Status* unread) {
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes wanted, source.Stat());
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes present, copy.Stat());
  const uint64_t kept =
      present.size >= wanted.size ? wanted.size : present.size / kComparedBytes * kComparedBytes;
  if (kept != present.size) CAIRN_RETURN_IF_ERROR(writer.SetSize(kept));
  for (RangeRuns runs(source, copy, kept, meters.throttle, unread); !runs.done();) {
    CAIRN_ASSIGN_OR_RETURN(const RangeRuns::Run run, runs.Next());
    const uint64_t length = run.end - run.begin;
    Status punched = run.zeros ? writer.PunchHole(run.begin, length) : Status::Ok();
    if (!punched.ok() && !IsRefusal(punched)) return punched;
    if (run.equal || (run.zeros && punched.ok())) {
      if (meters.progress != nullptr) meters.progress->AddMatched(length);
    } else {
      CAIRN_RETURN_IF_ERROR(CopyRange(source, writer, run.begin, run.end, meters));
    }
  }
  return kept == wanted.size ? Status::Ok() : CopySparse(source, writer, kept, meters).status();
}

}  // namespace cairn::cli
