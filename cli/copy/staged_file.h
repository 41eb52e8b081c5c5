// A file that holds new content under a temporary name until it is complete.
//
//   Create or Resume; write and close; then Publish, or Read and Discard
//
// The destructor removes an unpublished file, also after a signal, unless it is a part of --resume or
// --partial.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "cli/copy/reporter.h"
#include "cli/copy/tree.h"

namespace cairn::cli {

// An unpredictable name beside `path`, which tells what process chose it.
std::string TemporaryName(const std::string& path);
std::string PartName(const std::string& path);
bool IsPartName(const std::string& name);
// Whether this is a temporary file whose process has ended, or, if that ran elsewhere, has not touched it for
// a day.
bool IsAbandoned(const std::string& name, const client::Attributes& attr);
inline constexpr size_t kNamesSearchedForOneFile = 2000;
// Removes abandoned temporary files among the first `limit` entries, if `copied` accepts their final name.
void RemoveAbandoned(Tree& tree, const std::string& directory, size_t limit,
                     const std::function<bool(const std::string&)>& copied);
// Has `make` create something under a temporary name, which then takes the place of `path`.
Status ReplaceName(Tree& tree, const std::string& path,
                   const std::function<Status(const std::string&)>& make);

class StagedFile {
 public:
  StagedFile(Tree& tree, CopyReporter& reporter) : tree_(tree), reporter_(reporter) {}
  ~StagedFile();
  StagedFile(const StagedFile&) = delete;
  StagedFile& operator=(const StagedFile&) = delete;

  Status Create(const std::string& beside, uint32_t mode);
  // Opens or creates the part of `beside`, and locks it for the life of this object.
  Status Resume(const std::string& beside, uint32_t mode, uint32_t final_owner);

  // Starts again with a new, empty file, and forgets the errors of the old one.
  Status Renew();

  // Sets the mode to 0600, whatever the umask or a default ACL made of it.
  Status MakePrivate();
  Result<std::unique_ptr<Reader>> Read() { return tree_.Open(path_); }
  Status Publish(const std::string& name, IfExists if_exists);
  void Discard();
  void Keep() { keep_ = true; }

  Tree& tree() const { return tree_; }
  const std::string& path() const { return path_; }
  Writer& writer() const { return *writer_; }

 private:
  Tree& tree_;
  CopyReporter& reporter_;
  std::string path_;
  std::unique_ptr<Writer> writer_;  // null: there is no file
  std::function<Status()> make_;    // as it was made
  bool private_ = false;
  bool keep_ = false;
  bool maybe_published_ = false;  // an unanswered rename may have taken effect
};

}  // namespace cairn::cli
