// Brings one name that is not a directory up to date. New content is renamed into place, so nothing is ever
// written through a link.
//
// Thread-safety: any thread.
#pragma once

#include <map>

#include "cli/copy/file_copier.h"

namespace cairn::cli {

enum class EntryChange : uint8_t { kNone, kNew, kType, kContent, kLink, kAttributes, kDelete };

class EntryUpdater {
 public:
  // `checksum`: files of one size are compared by their bytes instead of their times.
  EntryUpdater(const CopyOptions& options, bool checksum, Tree& from, Tree& to, Meters meters,
               CopyReporter& reporter)
      : options_(options),
        checksum_(checksum),
        from_(from),
        to_(to),
        meters_(meters),
        reporter_(reporter),
        files_(options, from, to, meters, reporter) {}

  // `present` is what has the name, and no directory.
  Result<EntryChange> Update(const CopyTask& task, const std::optional<Info>& present);

 private:
  using FileKey = std::pair<uint64_t, InodeId>;
  // The first copy of a file with several names.
  struct Linked {
    Mutex mu;
    std::string path CAIRN_GUARDED_BY(mu);
    FileKey key CAIRN_GUARDED_BY(mu);
  };

  static FileKey KeyOf(const Info& info) { return {info.device, info.attr.inode}; }
  Linked& LinksOf(const Info& source);
  // False if another source has that copy, through a hard link that the source has lost.
  bool Claim(const Info& present);
  Result<EntryChange> UpdateAlone(const CopyTask& task, const std::optional<Info>& present);
  Result<EntryChange> Compare(const CopyTask& task, const Info& present);
  Result<bool> SameContent(const CopyTask& task, const client::Attributes& present);
  Status Replace(const CopyTask& task);
  // Bounds the buffers in use.
  Status InTurn(const CopyTask& task, const std::function<Status()>& work);

  const CopyOptions& options_;
  const bool checksum_;
  Tree& from_;
  Tree& to_;
  const Meters meters_;
  const CopyReporter& reporter_;
  FileCopier files_;
  Mutex mu_;
  CondVar large_ended_;
  int large_ CAIRN_GUARDED_BY(mu_) = 0;
  std::map<FileKey, Linked> links_ CAIRN_GUARDED_BY(mu_);
  std::set<FileKey> claimed_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::cli
