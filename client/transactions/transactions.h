// Several changes of one volume that happen together or not at all (docs/programming/transactions.md).
//
//   auto counter = transactions->Get(caller, "/counter");
//   auto swapped = transactions->CompareAndSwap(caller, "/counter", counter->version,
//   Next(counter->content)); if (swapped.code() == StatusCode::kConflict) ...  // somebody else was faster:
//   read again
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "client/types.h"
#include "common/ids.h"
#include "common/status.h"
#include "common/transaction_limits.h"

namespace cairn::client {

// Names one state of a file or directory. The generation in cached attributes is no substitute: it lags
// behind buffered writes.
struct FileVersion {
  InodeId inode;  // none: there is no file
  uint64_t generation = 0;

  bool operator==(const FileVersion&) const = default;
};

// "INODE.GENERATION" in decimal, or "absent".
std::string FormatFileVersion(const FileVersion& version);
Result<FileVersion> ParseFileVersion(std::string_view text);

struct TransactionStep {
  enum class Kind : uint8_t {
    kRequireAbsent,   // nothing has the name `path`
    kRequireInode,    // `path`, or the target of that symbolic link, is version.inode
    kRequireVersion,  // and has version.generation; without an inode, as kRequireAbsent
    kPut,             // creates or replaces the file `path`, with the content `argument`
    kMkdir,
    kSymlink,  // `path` becomes a symbolic link with the target `argument`
    kLink,     // the file `path` gets the further name `argument`
    kRename,   // from `path` to `argument`, which it replaces
    kUnlink,
    kRmdir,
    // Of the record file `path`, which must be version.inode if that is given.
    kAdvance,  // moves the consumer `argument` from `from_offset` to `offset`
    kTrim,     // for RecordFiles::Trim
  };

  Kind kind = Kind::kRequireAbsent;
  std::string path;  // from the root of the cluster
  std::string argument;
  FileVersion version;
  std::optional<uint32_t> mode;  // of a new file (0666) or directory (0777); Caller.umask is applied to it
  uint64_t from_offset = 0;      // or one of the values in common/queue_attributes.h
  uint64_t offset = 0;
  // Optional, for kAdvance: offset() and mark() of the reader. kConflict if the file no longer has what it
  // read.
  uint64_t read_offset = 0;
  std::string read_mark;
};

struct VersionedContent {
  std::string content;
  FileVersion version;
};

class Transactions {
 public:
  virtual ~Transactions() = default;

  // Applies the steps in order; each sees the earlier ones. Success means that all of it is on disk.
  // Returns for each step the version, at the end of the transaction, of what it made, moved or compared.
  // kConflict: a precondition does not hold. kMayHaveCommitted: the outcome is unknown. Every other error
  // means that nothing changed. `failed_step`, if not null, gets the index of the step at fault, or nullopt.
  virtual Result<std::vector<FileVersion>> Commit(const Caller& caller,
                                                  std::span<const TransactionStep> steps,
                                                  std::optional<size_t>* failed_step) = 0;

  // Accounts for all that was written before the call, on any client. kNotFound if there is no such file.
  virtual Result<FileVersion> VersionOf(const Caller& caller, const std::string& path, bool follow_last) = 0;
  // A file's content with the version that it belongs to. kFileTooLarge above kMaxPutBytes.
  virtual Result<VersionedContent> Get(const Caller& caller, const std::string& path) = 0;
  // Replaces the file if it is at `expected` (FileVersion{}: creates it), and returns the new version.
  virtual Result<FileVersion> CompareAndSwap(const Caller& caller, const std::string& path,
                                             const FileVersion& expected, std::string content) = 0;
};

}  // namespace cairn::client
