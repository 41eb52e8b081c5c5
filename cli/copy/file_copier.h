// Copies the content of one file with the result of cp(1), but leaves the destination alone until the whole
// source has been read.
//
// The content goes to a StagedFile, which is renamed if it can be made to look like the destination. If it
// cannot (other hard links, another owner, a directory that is not writable), the destination is overwritten
// from it, and a signal waits for that. For --resume and rsync the StagedFile starts as what was kept, or as
// a clone of the destination, and gets only the differences.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <string>

#include "cli/copy/content.h"
#include "cli/copy/destination.h"
#include "cli/copy/reporter.h"
#include "cli/copy/staged_file.h"
#include "common/mutex.h"

namespace cairn::cli {

enum class CopyOutcome : uint8_t {
  kSkipped,       // by -n or -u
  kAlreadyEqual,  // found by --resume
  kCopied,        // from a regular file to a regular file
  kUnverifiable,  // copied, but there are no two files to compare
};

class FileCopier {
 public:
  // A permit to copy a large file. There are only --jobs of them, which bounds the buffers in use.
  class Turn {
   public:
    Turn(FileCopier& files, const CopyTask& task);
    ~Turn();
    Turn(const Turn&) = delete;
    Turn& operator=(const Turn&) = delete;

   private:
    FileCopier* const files_;  // null for a small file
  };

  FileCopier(const CopyOptions& options, Tree& from, Tree& to, Meters meters, CopyReporter& reporter);

  // Reads `stream` instead of the task's source, unless it is null.
  Result<CopyOutcome> Copy(const CopyTask& task, Reader* stream);
  struct Replacement {
    // Gets the attributes of the open source, and may change its owner and mode.
    std::function<void(client::Attributes&)> adjust;
    // Called just before the destination changes.
    std::function<Status()> before;
    uint64_t old_bytes = 0;  // of the regular file that has the name
  };
  // Gives the destination's name a new file, which keeps no metadata of what had it.
  Status Replace(const CopyTask& task, const Replacement& how);
  // Writes into the regular file that has the name, or creates it there. False, with nothing changed, if that
  // is not allowed.
  Result<bool> WriteInPlace(const CopyTask& task, const Replacement& how, bool exists);
  // Copies the open file `source` to a pipe or device.
  Status Pour(const std::string& source, Reader& reader, Writer& writer);

 private:
  struct Source {
    const std::string& path;
    Reader& reader;
    client::Attributes attr;  // when it was opened
    bool resumable = false;
    bool replaces_data = false;
    std::string basis = {};  // a file of the destination that may be similar
  };

  Result<std::unique_ptr<Reader>> OpenSource(const CopyTask& task);
  bool MayHavePart(const CopyTask& task, const client::Attributes& source);
  Result<bool> AlreadyEqual(const Source& source, const std::string& path, const Info& present);
  Status Rehearse(const std::string& path, Destination::Action action);
  Result<CopyOutcome> Transfer(const Source& source, const std::string& path, const Destination& destination);

  Status WriteNew(const Source& source, const std::string& path,
                  const std::function<Status()>& before = nullptr);
  Status WriteExisting(const Source& source, const std::string& path, const Info& present);
  Status WriteThroughScratch(const Source& source, const std::string& path);
  Status OverwriteFrom(StagedFile& staged, const std::string& path, Meters meters);
  Status Overwrite(Reader& reader, Writer& writer, Meters meters);

  Status Fill(const Source& source, StagedFile& staged, Meters meters);
  Status Seed(const Source& source, StagedFile& staged, uint64_t kept_bytes);
  Status Patch(const Source& source, const std::string& path, Writer& writer, Status* unread);
  Status Finish(const Source& source, const std::string& path, Writer& writer, Tree& tree);
  Status FillBeside(const Source& source, StagedFile& staged);
  // `copy`: its path in `tree`, which may be null.
  Status CheckSource(const Source& source, Tree* tree = nullptr, const std::string& copy = {});
  Status PreserveAt(const Source& source, const std::string& path);

  const CopyOptions& options_;
  Tree& from_;
  Tree& to_;
  const Meters meters_;
  CopyReporter& reporter_;
  const uint32_t umask_;
  Mutex turns_mu_;
  CondVar turn_ended_;
  int turns_ CAIRN_GUARDED_BY(turns_mu_) = 0;
  Mutex overwrite_mu_;  // two destinations may be names of one file
};

}  // namespace cairn::cli
