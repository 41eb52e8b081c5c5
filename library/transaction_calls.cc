// The functions of cairn.h about transactions.
#include <cairn/cairn.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <optional>
#include <string>
#include <vector>

#include "client/transactions/transactions.h"
#include "library/block.h"
#include "library/connection.h"
#include "library/record_calls.h"

namespace cairn::library {
namespace {

static_assert(CAIRN_MAX_STEPS == kMaxTransactionSteps);
static_assert(CAIRN_MAX_PUT_BYTES == kMaxPutBytes);

using StepKind = client::TransactionStep::Kind;

// In the order of cairn.h, which starts at 1.
constexpr std::array kStepKinds = {
    StepKind::kRequireAbsent, StepKind::kRequireInode, StepKind::kRequireVersion, StepKind::kPut,
    StepKind::kMkdir,         StepKind::kSymlink,      StepKind::kLink,           StepKind::kRename,
    StepKind::kUnlink,        StepKind::kRmdir,        StepKind::kAdvance};

client::FileVersion ImportVersion(const cairn_version& version) {
  return {InodeId(version.inode), version.generation};
}

cairn_version ExportVersion(const client::FileVersion& version) {
  return {version.inode.value(), version.generation};
}

Result<std::string> ImportContent(const void* data, size_t size) {
  CAIRN_RETURN_IF_ERROR(CheckBuffer(data, size, "data"));
  if (size > kMaxPutBytes) {
    return Status(StatusCode::kFileTooLarge,
                  std::to_string(size) +
                      " bytes exceed the limit of 1 MiB; write a file, and rename it in the transaction");
  }
  return size == 0 ? std::string() : std::string(static_cast<const char*>(data), size);
}

Result<client::TransactionStep> ImportStep(const cairn_step& given) {
  if (given.kind == 0 || given.kind > kStepKinds.size()) {
    return Status(StatusCode::kInvalidArgument, "unknown kind " + std::to_string(given.kind));
  }
  client::TransactionStep step{.kind = kStepKinds[given.kind - 1], .version = ImportVersion(given.version)};
  // Ignoring it would turn a change that was meant to be conditional into an unconditional one.
  if (given.version.inode != 0 && given.kind != CAIRN_REQUIRE_INODE && given.kind != CAIRN_REQUIRE_VERSION) {
    return Status(StatusCode::kInvalidArgument,
                  "this kind takes no version; add a CAIRN_REQUIRE_VERSION step");
  }
  CAIRN_ASSIGN_OR_RETURN(step.path, PathArgument(given.path));
  if (given.mode != 0) step.mode = given.mode & ~CAIRN_MODE_GIVEN;
  CAIRN_RETURN_IF_ERROR(CheckMode(step.mode.value_or(0)));
  if (given.kind == CAIRN_PUT) {
    CAIRN_ASSIGN_OR_RETURN(step.argument, ImportContent(given.data, given.size));
  } else if (given.kind == CAIRN_ADVANCE) {
    cairn_advance advance{};
    if (given.data == nullptr || given.size != sizeof advance)
      return Status(StatusCode::kInvalidArgument, "data and size must be those of a cairn_advance");
    std::memcpy(&advance, given.data, sizeof advance);
    if (advance.from > INT64_MAX || advance.to < advance.from)
      return Status(StatusCode::kInvalidArgument,
                    "`from` must be the consumer's offset, and not beyond `to`");
    CAIRN_ASSIGN_OR_RETURN(step.argument, TextArgument(given.target, "target"));
    step.version.inode = InodeId(advance.inode);
    step.from_offset = advance.from;
    step.offset = advance.to;
    if (advance.reader != 0) CAIRN_RETURN_IF_ERROR(AddReadMark(advance.reader, &step));
  } else if (given.kind == CAIRN_SYMLINK) {
    CAIRN_ASSIGN_OR_RETURN(step.argument, TextArgument(given.target, "target"));
  } else if (given.kind == CAIRN_LINK || given.kind == CAIRN_RENAME) {
    CAIRN_ASSIGN_OR_RETURN(step.argument, PathArgument(given.target, "target"));
  }
  return step;
}

}  // namespace

extern "C" {

int cairn_commit(cairn_handle cluster, const cairn_step* steps, size_t count, cairn_version* versions,
                 int64_t* failed_step) {
  std::optional<size_t> failed;
  const int outcome = CallOn<Connection>(cluster, [&](Connection& c) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckBuffer(steps, count, "steps"));
    if (count > kMaxTransactionSteps) {
      return {StatusCode::kArgumentTooBig,
              std::to_string(count) + " steps exceed the limit of 128 per transaction"};
    }
    std::vector<client::TransactionStep> imported;
    for (size_t index = 0; index < count; ++index) {
      auto step = ImportStep(steps[index]);
      if (!step.ok()) {
        failed = index;
        return step.status().WithContext("steps[" + std::to_string(index) + "]");
      }
      imported.push_back(*std::move(step));
    }
    CAIRN_ASSIGN_OR_RETURN(auto results, c.client().transactions()->Commit(c.caller(), imported, &failed));
    results.resize(count);
    if (versions != nullptr) std::transform(results.begin(), results.end(), versions, ExportVersion);
    return Status::Ok();
  });
  if (failed_step != nullptr) *failed_step = failed ? static_cast<int64_t>(*failed) : -1;
  return outcome;
}

int cairn_version_of(cairn_handle cluster, const char* path, uint32_t flags, cairn_version* version) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckFlags(flags, CAIRN_NOFOLLOW));
    CAIRN_RETURN_IF_ERROR(CheckPointer(version, "version"));
    const bool follow = (flags & CAIRN_NOFOLLOW) == 0;
    CAIRN_ASSIGN_OR_RETURN(const auto found, c.client().transactions()->VersionOf(c.caller(), name, follow));
    *version = ExportVersion(found);
    return Status::Ok();
  });
}

int64_t cairn_get(cairn_handle cluster, const char* path, void** data, cairn_version* version) {
  const void* const out = ClearResult(data);
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Result<int64_t> {
    CAIRN_RETURN_IF_ERROR(CheckPointer(out, "data"));
    CAIRN_RETURN_IF_ERROR(CheckPointer(version, "version"));
    CAIRN_ASSIGN_OR_RETURN(const auto found, c.client().transactions()->Get(c.caller(), name));
    *data = CopyForProgram(found.content);
    *version = ExportVersion(found.version);
    return std::ssize(found.content);
  });
}

int cairn_swap(cairn_handle cluster, const char* path, const void* data, size_t size,
               cairn_version* version) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckPointer(version, "version"));
    CAIRN_ASSIGN_OR_RETURN(std::string content, ImportContent(data, size));
    const auto swapped = c.client().transactions()->CompareAndSwap(c.caller(), name, ImportVersion(*version),
                                                                   std::move(content));
    if (swapped.ok()) *version = ExportVersion(*swapped);
    return swapped.status();
  });
}

}  // extern "C"
}  // namespace cairn::library
