// Brings one name that is not a directory up to date. Without --inplace, new content is renamed into
// place, so nothing is written through a link.
//
// Thread-safety: any thread.
#pragma once

#include <map>

#include "cli/copy/file_copier.h"
#include "cli/rsync/source_remover.h"
#include "cli/rsync/sources.h"

namespace cairn::cli {

class EntryUpdater {
 public:
  EntryUpdater(RsyncRun& run, SourceRemover& remover)
      : run_(run), remover_(remover), files_(run.options.copy, run.from, run.to, run.meters, run.reporter) {}

  // By -u, --existing, --ignore-existing or its size, or because this user cannot make devices.
  bool Skips(const RsyncItem& item) const;
  // A directory in its place must be empty.
  Status Update(RsyncItem item);

 private:
  // The first copy of a file with several names, in each volume or file system of the destination.
  struct Linked {
    struct Copy {
      std::string path;
      FileKey key;  // zero for a new file
      std::pair<uint64_t, uint64_t> place;
    };
    Mutex mu;
    std::vector<Copy> copies CAIRN_GUARDED_BY(mu);
  };

  Linked& LinksOf(const Info& source);
  // False if another source has that copy, through a hard link that the source has lost.
  bool Claim(const Info& present);
  // These three leave in `task` what was copied, which may be newer than what was listed.
  Result<EntryChange> UpdateLinked(CopyTask& task, const std::optional<Info>& present);
  Result<EntryChange> UpdateAlone(CopyTask& task, const std::optional<Info>& present);
  Status Replace(CopyTask& task, const std::optional<Info>& present, EntryChange change);
  // As ReplaceName, with a backup.
  Status ReplaceEntry(const std::string& path, bool exists,
                      const std::function<Status(const std::string&)>& make);
  Result<EntryChange> Compare(const CopyTask& task, const Info& present);
  Result<bool> SameContent(const CopyTask& task, const client::Attributes& present);
  Result<bool> SameBytes(const CopyTask& task);

  RsyncRun& run_;
  SourceRemover& remover_;
  FileCopier files_;
  Mutex mu_;
  std::map<FileKey, Linked> links_ CAIRN_GUARDED_BY(mu_);
  std::set<FileKey> claimed_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::cli
