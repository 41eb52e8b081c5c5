// Opens a few shared files, and writes, appends to, truncates, punches, syncs and reads them, and copies
// ranges between and within them.
//
// Thread-safety: as Workload.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/service/file_history.h"
#include "tests/sim/service/name_user.h"
#include "tests/sim/service/replica_watch.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

class FileUser final : public Workload {
 public:
  struct Options {
    uint64_t files = kFileNames.size();
    uint64_t span_cells = 128;  // where writes land; appends go beyond it
    int append_permille = 300;  // of the opens for writing
    int truncate_permille = 60;
    int large_permille = 100;  // writes that are relayed, and may be split
    bool holes = true;         // otherwise files are only appended to and emptied
    bool copies = false;       // needs `holes`
  };

  FileUser(const Site* site, NameUser* names, ReplicaWatch* replicas, Options options)
      : site_(*site), world_(site->world), names_(*names), replicas_(*replicas), options_(options) {}

  void Step(const App& app) override;
  Status Verify(const App& app) override;

  // Reads without judging.
  Result<FileView> ReadWhole(const App& app, const client::Attributes& file);
  void Observe(InodeId inode, const FileView& view, const Observation& read);

 private:
  struct OpenFile {
    const App& app;
    InodeId inode;
    client::Handle handle;
    client::OpenFlags flags;
    uint64_t size;                      // as last seen
    std::vector<FileChange*> buffered;  // since the handle's last flush or error
  };

  FileHistory& HistoryOf(InodeId inode) {
    return files_.try_emplace(FileNumber(inode), &site_.timeline).first->second;
  }
  Result<OpenFile> Open(const App& app);
  void Act(OpenFile& file);
  uint64_t NextPosition(const OpenFile& file);
  void Write(OpenFile& file);
  void Punch(OpenFile& file);
  // False if it found no source.
  bool Copy(OpenFile& file);
  void CopyFrom(const OpenFile& source, OpenFile& file);
  void Truncate(OpenFile& file);
  void Read(OpenFile& file);
  void Sync(OpenFile& file);
  Result<FileView> ReadCells(const App& app, client::Handle handle, uint64_t first, uint64_t cells);
  bool EndBuffered(OpenFile& file, FileChange& change, const Status& status);
  // After a write or copy that succeeded.
  void Landed(OpenFile& file, FileChange& change);
  void Acknowledge(InodeId inode, FileChange& change);
  void CheckLossIsListed(const App& app, InodeId inode, const FileView& whole);
  // Returns what was acknowledged.
  std::vector<FileChange*> Flushed(OpenFile& file, const std::string& call, const Status& status);

  const Site& site_;
  World& world_;
  NameUser& names_;
  ReplicaWatch& replicas_;
  const Options options_;
  std::map<uint64_t, FileHistory> files_;
  std::set<InodeId> reported_;  // as rolled back
};

}  // namespace cairn::sim::service
