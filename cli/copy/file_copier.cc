#include "cli/copy/file_copier.h"

#include <algorithm>
#include <cstdlib>
#include <set>

#include "cli/copy/differences.h"
#include "cli/copy/interruption.h"
#include "cli/copy/metadata.h"

namespace cairn::cli {
namespace {

// A smaller file is copied sooner than it is cloned and compared, or its part is locked.
constexpr uint64_t kLeastReusedBytes = 1 << 20;

// Whether a whole copy may succeed where the update of a clone has failed so. Its chunks may be damaged, lack
// their quorum, or lie on full servers.
bool MayBeDueToClone(const Status& status) {
  using enum StatusCode;
  return !std::set{kOk, kInterrupted, kFailedPrecondition, kTimeout, kUnavailable}.contains(status.code());
}

bool IsRegularFile(const client::Attributes& attr) { return attr.type == client::FileType::kRegular; }

uint64_t StoredBytes(const client::Attributes& attr) { return std::min(attr.size, attr.blocks_512 * 512); }

// Not /tmp, which is often memory.
std::string ScratchDirectory() {
  const char* chosen = std::getenv("TMPDIR");
  return chosen != nullptr && *chosen != '\0' ? chosen : "/var/tmp";
}

// The holder of the descriptor would never see a file that was renamed into place.
bool NamesDescriptor(const std::string& name) {
  return name.starts_with("/dev/std") || name.starts_with("/dev/fd/") || name.starts_with("/proc/");
}

}  // namespace

FileCopier::FileCopier(const CopyOptions& options, Tree& from, Tree& to, Meters meters,
                       CopyReporter& reporter)
    : options_(options), from_(from), to_(to), meters_(meters), reporter_(reporter), umask_(ProcessUmask()) {}

FileCopier::Turn::Turn(FileCopier& files, const CopyTask& task)
    : files_(task.info.attr.size > 256 << 10 ? &files : nullptr) {
  if (files_ == nullptr) return;
  const MutexLock lock(files.turns_mu_);
  while (files.turns_ == files.options_.jobs) files.turn_ended_.Wait(files.turns_mu_);
  ++files.turns_;
}

FileCopier::Turn::~Turn() {
  if (files_ == nullptr) return;
  const MutexLock lock(files_->turns_mu_);
  --files_->turns_;
  files_->turn_ended_.NotifyOne();
}

Result<CopyOutcome> FileCopier::Copy(const CopyTask& task, Reader* stream) {
  CAIRN_ASSIGN_OR_RETURN(const Destination destination, ExamineDestination(options_, from_, to_, task));
  if (destination.action == Destination::kSkip) return CopyOutcome::kSkipped;
  if (options_.dry_run && !IsRegularFile(task.info.attr)) {  // opening a pipe has effects
    CAIRN_RETURN_IF_ERROR(Rehearse(task.destination, destination.action));
    return CopyOutcome::kUnverifiable;
  }
  std::unique_ptr<Reader> opened;
  if (stream == nullptr) {
    CAIRN_ASSIGN_OR_RETURN(opened, OpenSource(task));
  }
  Reader& reader = stream != nullptr ? *stream : *opened;
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes attr, reader.Stat());
  const Source source{.path = task.source,
                      .reader = reader,
                      .attr = attr,
                      .resumable = options_.resume && IsRegularFile(attr),
                      .replaces_data = destination.present.attr.size != 0,
                      .basis = options_.resume && IsRegularFile(attr) &&
                                       IsRegularFile(destination.present.attr) &&
                                       destination.present.attr.size >= kLeastReusedBytes
                                   ? task.destination
                                   : ""};
  CAIRN_ASSIGN_OR_RETURN(const bool equal, AlreadyEqual(source, task.destination, destination.present));
  if (equal) {
    if (options_.dry_run) return CopyOutcome::kSkipped;
    CAIRN_RETURN_IF_ERROR(PreserveAt(source, task.destination));
    return CopyOutcome::kAlreadyEqual;
  }
  if (!options_.dry_run) return Transfer(source, task.destination, destination);
  CAIRN_RETURN_IF_ERROR(Rehearse(task.destination, destination.action));
  return CopyOutcome::kUnverifiable;
}

// If the source has a file of the part's name, that name is not free.
bool FileCopier::MayHavePart(const CopyTask& task, const client::Attributes& source) {
  return source.size >= kLeastReusedBytes &&
         from_.Stat(PartName(task.source), false).code() == StatusCode::kNotFound;
}

Status FileCopier::Replace(const CopyTask& task, const Replacement& how) {
  CAIRN_ASSIGN_OR_RETURN(const auto reader, OpenSource(task));
  CAIRN_ASSIGN_OR_RETURN(client::Attributes attr, reader->Stat());
  how.adjust(attr);
  const bool resumable = options_.partial && MayHavePart(task, attr);
  const bool similar = !options_.whole_file && how.old_bytes >= kLeastReusedBytes;
  return WriteNew({.path = task.source,
                   .reader = *reader,
                   .attr = attr,
                   .resumable = resumable,
                   .replaces_data = true,
                   .basis = similar ? task.destination : ""},
                  task.destination, how.before);
}

Result<bool> FileCopier::WriteInPlace(const CopyTask& task, const Replacement& how, bool exists) {
  const std::string& path = task.destination;
  CAIRN_ASSIGN_OR_RETURN(const auto reader, OpenSource(task));
  CAIRN_ASSIGN_OR_RETURN(client::Attributes attr, reader->Stat());
  how.adjust(attr);
  const Source source{.path = task.source, .reader = *reader, .attr = attr, .replaces_data = exists};
  if (exists && IsRefusal(to_.Open(path).status())) return false;
  const auto writer = exists ? to_.OpenForWriting(path, /*follow=*/false) : to_.Create(path, 0600);
  if (IsRefusal(writer.status())) return false;
  CAIRN_RETURN_IF_ERROR(writer.status());
  // The part of an earlier run may take up the room that this one needs.
  if (MayHavePart(task, attr) && to_.Stat(PartName(path), false).ok()) {
    StagedFile part(to_, reporter_);
    if (part.Resume(path, 0600, attr.uid).ok()) part.Discard();
  }
  CAIRN_RETURN_IF_ERROR(how.before());
  Status unread;
  const bool patches = exists && !options_.whole_file;
  Status status = patches ? Patch(source, path, **writer, &unread) : Status::Ok();
  if (!patches || MayBeDueToClone(unread)) {
    if (exists) CAIRN_RETURN_IF_ERROR((*writer)->Clear());
    status = CopySparse(*reader, **writer, 0, meters_).status();
  }
  CAIRN_RETURN_IF_ERROR(status);
  CAIRN_RETURN_IF_ERROR(Finish(source, path, **writer, to_));
  return true;
}

Status FileCopier::Pour(const std::string& source, Reader& reader, Writer& writer) {
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes before, reader.Stat());
  CAIRN_RETURN_IF_ERROR(CopyDense(reader, writer, meters_));
  CAIRN_RETURN_IF_ERROR(writer.Close());
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes after, reader.Stat());
  if (after.size <= before.size) return CheckSource({source, reader, before});
  reporter_.Warn(from_.Name(source) + ": grew while it was read");
  return Status::Ok();
}

Result<std::unique_ptr<Reader>> FileCopier::OpenSource(const CopyTask& task) {
  CAIRN_ASSIGN_OR_RETURN(auto reader, from_.Open(task.source));
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes opened, reader->Stat());
  if (opened.inode == task.info.attr.inode && opened.type == task.info.attr.type) return reader;
  // A newer file will do, but not a symbolic link, which may lead out of the tree.
  CAIRN_ASSIGN_OR_RETURN(const Info named, from_.Stat(task.source, !options_.recursive));
  if (opened.inode == named.attr.inode && named.attr.type == task.info.attr.type) return reader;
  return Status(StatusCode::kFailedPrecondition,
                from_.Name(task.source) + ": was replaced during the copy; copy it again");
}

Result<bool> FileCopier::AlreadyEqual(const Source& source, const std::string& path, const Info& present) {
  if (!source.resumable || present.attr.nlink == 0 || !IsRegularFile(present.attr) ||
      present.attr.size != source.attr.size)
    return false;
  const auto copy = to_.Open(path);
  if (IsRefusal(copy.status())) return false;
  CAIRN_RETURN_IF_ERROR(copy.status());
  CAIRN_ASSIGN_OR_RETURN(const Comparison compared,
                         CompareDigests(source.reader, **copy, {.throttle = meters_.throttle}));
  if (!compared.identical) return false;
  CAIRN_RETURN_IF_ERROR(CheckSource(source));
  return true;
}

Status FileCopier::Rehearse(const std::string& path, Destination::Action action) {
  if (action == Destination::kWrite) {
    Status writable = to_.CheckWritable(path);
    if (writable.ok() || !options_.force) return writable;
  }
  return CheckCreatable(to_, path);
}

Result<CopyOutcome> FileCopier::Transfer(const Source& source, const std::string& path,
                                         const Destination& destination) {
  const CopyOutcome copied = IsRegularFile(source.attr) ? CopyOutcome::kCopied : CopyOutcome::kUnverifiable;
  if (destination.action == Destination::kWrite) {
    auto writer = to_.OpenForWriting(path);
    if (writer.ok() && IsRegularFile(destination.present.attr)) {
      writer->reset();  // it was only a test: a file that is open costs more to replace
      CAIRN_RETURN_IF_ERROR(WriteExisting(source, path, destination.present));
      return copied;
    }
    if (writer.ok()) {
      CAIRN_RETURN_IF_ERROR(Pour(source.path, source.reader, **writer));
      return CopyOutcome::kUnverifiable;
    }
    // Another copy may have replaced the file just now.
    const bool gone = writer.code() == StatusCode::kNotFound || writer.code() == StatusCode::kStaleHandle;
    if (!gone && !IsRefusal(writer.status())) return writer.status();
    if (!gone && !options_.force)
      return Status(writer.code(), writer.status().message() + " (-f replaces it)");
  }
  const Status status = WriteNew(source, path);
  if (options_.no_clobber && status.code() == StatusCode::kAlreadyExists) return CopyOutcome::kSkipped;
  CAIRN_RETURN_IF_ERROR(status);
  return copied;
}

Status FileCopier::WriteNew(const Source& source, const std::string& path,
                            const std::function<Status()>& before) {
  const Preserve preserve = options_.preserve;
  const uint32_t wanted = source.attr.mode & 0777;
  // Otherwise the file system applies the umask or a default ACL.
  const bool mode_comes_last = preserve.mode || (preserve.owner && (wanted & 0077 & ~umask_) != 0) ||
                               (preserve.xattrs && (wanted & 0200) == 0);
  const uint32_t mode = mode_comes_last ? 0600 : wanted & (preserve.owner ? 0700 : 0777);
  StagedFile staged(to_, reporter_);
  Status created = source.resumable ? staged.Resume(path, mode | 0600, preserve.owner ? source.attr.uid : 0)
                                    : staged.Create(path, mode);
  if (source.resumable && !options_.resume && !created.ok() && ExitCodeOf(created) != kExitUnavailable &&
      created.code() != StatusCode::kInterrupted)
    created = staged.Create(path, mode);
  CAIRN_RETURN_IF_ERROR(created.WithContext(to_.Name(path)));
  if (mode_comes_last) CAIRN_RETURN_IF_ERROR(staged.MakePrivate());
  CAIRN_RETURN_IF_ERROR(FillBeside(source, staged));
  if (const uint32_t lent = 0600 & ~(mode & ~umask_); source.resumable && !mode_comes_last && lent != 0) {
    CAIRN_ASSIGN_OR_RETURN(const Info part, to_.Stat(staged.path(), false));
    CAIRN_RETURN_IF_ERROR(SetMode(to_, staged.path(), part.attr.mode & ~lent));
  }
  CAIRN_RETURN_IF_ERROR(PreserveAt(source, staged.path()));
  if (mode_comes_last && !preserve.mode) CAIRN_RETURN_IF_ERROR(SetMode(to_, staged.path(), wanted & ~umask_));
  if (before) CAIRN_RETURN_IF_ERROR(before());
  return staged.Publish(path, options_.no_clobber ? IfExists::kFail : IfExists::kReplace);
}

Status FileCopier::WriteExisting(const Source& source, const std::string& path, const Info& present) {
  if (NamesDescriptor(to_.Name(path))) return WriteThroughScratch(source, path);
  CAIRN_ASSIGN_OR_RETURN(const std::string name, FollowLinks(to_, path));
  const uint32_t owner = options_.preserve.owner ? source.attr.uid : present.attr.uid;
  StagedFile staged(to_, reporter_);
  const Status created = source.resumable ? staged.Resume(name, 0600, owner) : staged.Create(name, 0600);
  const bool foreign_part = source.resumable && created.code() == StatusCode::kNotPermitted;
  if (IsRefusal(created) && !foreign_part) return WriteThroughScratch(source, name);
  CAIRN_RETURN_IF_ERROR(created);
  CAIRN_RETURN_IF_ERROR(staged.MakePrivate());
  CAIRN_RETURN_IF_ERROR(FillBeside(source, staged));
  const auto now = to_.Stat(name, false);  // the transfer may have taken hours
  if (now.code() == StatusCode::kNotFound) {
    // Its group and ACL are gone with it, so only the owner keeps access.
    CAIRN_RETURN_IF_ERROR(SetMode(to_, staged.path(), present.attr.mode & 0700));
    CAIRN_RETURN_IF_ERROR(PreserveAt(source, staged.path()));
    return staged.Publish(name, IfExists::kReplace);
  }
  CAIRN_RETURN_IF_ERROR(now.status());
  if (IsRegularFile(now->attr) && now->attr.nlink <= 1) {
    Status status = ImitateMetadata(to_, name, staged.path());
    if (status.ok()) status = PreserveAt(source, staged.path());
    if (status.ok()) status = staged.Publish(name, IfExists::kReplace);
    if (!IsRefusal(status)) return status;
    CAIRN_RETURN_IF_ERROR(staged.MakePrivate());
  }
  if (!IsRegularFile(now->attr))
    return {StatusCode::kFailedPrecondition,
            to_.Name(name) + ": was replaced during the copy; copy it again"};
  CAIRN_RETURN_IF_ERROR(OverwriteFrom(staged, name, {}));
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  return PreserveAt(source, name);
}

// Stages on this machine, since nothing can be created beside the destination.
Status FileCopier::WriteThroughScratch(const Source& source, const std::string& path) {
  const std::unique_ptr<Tree> local = MakeLocalTree();
  const std::string directory = ScratchDirectory();
  const auto free_bytes = local->FreeBytes(directory);
  StagedFile staged(*local, reporter_);
  if (free_bytes.ok() && *free_bytes / static_cast<uint64_t>(options_.jobs + 1) >= StoredBytes(source.attr) &&
      staged.Create(JoinPath(directory, "scratch"), 0600).ok()) {
    const bool upload = to_.IsCluster() && !from_.IsCluster();
    CAIRN_RETURN_IF_ERROR(staged.MakePrivate());
    CAIRN_RETURN_IF_ERROR(Fill(source, staged, upload ? Meters{} : meters_));
    CAIRN_RETURN_IF_ERROR(OverwriteFrom(staged, path,
                                        {.progress = upload ? meters_.progress : nullptr,
                                         .throttle = to_.IsCluster() ? meters_.throttle : nullptr}));
  } else {
    MutexLock lock(overwrite_mu_);
    CAIRN_RETURN_IF_ERROR(CheckInterrupted());
    CAIRN_ASSIGN_OR_RETURN(const auto writer, to_.OpenForWriting(path));
    Status status = Overwrite(source.reader, *writer, meters_);
    if (status.ok()) status = CheckSource(source);
    if (!status.ok()) {
      reporter_.Warn(to_.Name(path) + " is damaged: it was written directly, because " + directory +
                     " (TMPDIR) cannot hold a temporary copy");
      return status;
    }
  }
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  return PreserveAt(source, path);
}

Status FileCopier::OverwriteFrom(StagedFile& staged, const std::string& path, Meters meters) {
  MutexLock lock(overwrite_mu_);
  CAIRN_ASSIGN_OR_RETURN(const auto writer, to_.OpenForWriting(path));
  CAIRN_ASSIGN_OR_RETURN(auto reader, staged.Read());
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes fresh, reader->Stat());
  CAIRN_ASSIGN_OR_RETURN(const Info old, to_.Stat(path, true));
  const auto free_bytes = to_.FreeBytes(path);
  if (free_bytes.ok() && *free_bytes + StoredBytes(old.attr) < StoredBytes(fresh))
    return {StatusCode::kNoSpace, to_.Name(path) + ": not enough space to overwrite it; it is unchanged"};
  CAIRN_RETURN_IF_ERROR(CheckInterrupted());
  const DeferInterrupt defer(DeferInterrupt::kUntilDone);
  Status status = Overwrite(*reader, *writer, meters);
  reader.reset();
  if (status.ok()) {
    staged.Discard();
  } else {
    staged.Keep();
    reporter_.Warn(to_.Name(path) + " may be damaged; its complete new content is in " +
                   staged.tree().Name(staged.path()));
  }
  return status;
}

Status FileCopier::Overwrite(Reader& reader, Writer& writer, Meters meters) {
  CAIRN_RETURN_IF_ERROR(writer.Clear());
  CAIRN_RETURN_IF_ERROR(CopySparse(reader, writer, 0, meters).status());
  CAIRN_RETURN_IF_ERROR(writer.SyncInCluster());
  return writer.Close();
}

Status FileCopier::FillBeside(const Source& source, StagedFile& staged) {
  uint64_t kept_bytes = 0;
  if (source.resumable) {
    CAIRN_ASSIGN_OR_RETURN(const Info part, to_.Stat(staged.path(), false));
    kept_bytes = part.attr.size;
  }
  if (kept_bytes == 0 && source.basis.empty()) return Fill(source, staged, meters_);
  if (!options_.whole_file) {
    Status unread;
    Status status = Seed(source, staged, kept_bytes);
    if (status.ok()) status = Patch(source, staged.path(), staged.writer(), &unread);
    if (status.ok()) status = Finish(source, staged.path(), staged.writer(), to_);
    // What an earlier run has sent is given up only if it is damaged.
    const bool damaged = unread.code() == StatusCode::kCorrupt || unread.code() == StatusCode::kDamaged;
    if (kept_bytes == 0 ? !MayBeDueToClone(status) : !damaged) return status;
  }
  CAIRN_RETURN_IF_ERROR(staged.Renew());
  return Fill(source, staged, meters_);
}

// Gives it the content of the basis, as far as an earlier run has not.
Status FileCopier::Seed(const Source& source, StagedFile& staged, uint64_t kept_bytes) {
  if (source.basis.empty() || (kept_bytes != 0 && to_.IsCluster())) return Status::Ok();
  const auto basis = to_.Open(source.basis);
  Status status = basis.status();
  if (basis.ok() && kept_bytes == 0) status = staged.writer().Clone(**basis);
  if (!basis.ok() || to_.IsCluster() || (kept_bytes == 0 && status.ok()))
    return kept_bytes == 0 ? status : Status::Ok();
  // A local copy costs less than the network.
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes old, (*basis)->Stat());
  if (kept_bytes >= std::min(old.size, source.attr.size)) return Status::Ok();
  status = CopySparse(**basis, staged.writer(), kept_bytes, {}).status();
  return kept_bytes == 0 ? status : CheckInterrupted();
}

Status FileCopier::Patch(const Source& source, const std::string& path, Writer& writer, Status* unread) {
  // What is found equal must not be rolled back by a power cut afterwards. A rollback before is harmless.
  if (const Status synced = to_.IsCluster() ? to_.SyncEntry(path) : Status::Ok(); !synced.ok())
    CAIRN_RETURN_IF_ERROR(*unread = synced.code() == StatusCode::kIoError ? to_.SyncEntry(path) : synced);
  CAIRN_ASSIGN_OR_RETURN(const auto copy, to_.Open(path));
  return CopyDifferences(source.reader, *copy, writer, meters_, unread);
}

Status FileCopier::Fill(const Source& source, StagedFile& staged, Meters meters) {
  CAIRN_RETURN_IF_ERROR(CopySparse(source.reader, staged.writer(), 0, meters).status());
  return Finish(source, staged.path(), staged.writer(), staged.tree());
}

Status FileCopier::Finish(const Source& source, const std::string& path, Writer& writer, Tree& tree) {
  if (source.replaces_data) CAIRN_RETURN_IF_ERROR(writer.SyncInCluster());
  CAIRN_RETURN_IF_ERROR(writer.Close());
  return CheckSource(source, &tree, path);
}

Status FileCopier::CheckSource(const Source& source, Tree* tree, const std::string& copy) {
  if (!IsRegularFile(source.attr)) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const client::Attributes now, source.reader.Stat());
  if (now.size == source.attr.size && now.mtime == source.attr.mtime) return Status::Ok();
  if (now.size > source.attr.size && tree != nullptr) {
    // If it was only appended to, the copy is a true earlier state. A busy log could never be copied
    // otherwise.
    CAIRN_ASSIGN_OR_RETURN(const auto reader, tree->Open(copy));
    CAIRN_ASSIGN_OR_RETURN(const client::Attributes copied, reader->Stat());
    CAIRN_ASSIGN_OR_RETURN(const Comparison compared,
                           CompareDigests(source.reader, *reader, {.throttle = meters_.throttle}));
    if (compared.equal_bytes == copied.size && copied.size >= source.attr.size) {
      reporter_.Warn(from_.Name(source.path) + ": grew while it was read; its first " +
                     std::to_string(copied.size) + " bytes were copied");
      return Status::Ok();
    }
  }
  return {StatusCode::kFailedPrecondition,
          from_.Name(source.path) + ": changed while it was read; copy it again when nothing writes to it"};
}

Status FileCopier::PreserveAt(const Source& source, const std::string& path) {
  if (!options_.preserve.any_metadata()) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const std::string name, FollowLinks(to_, path));
  return PreserveMetadata(from_, source.path, source.attr, to_, name, options_.preserve);
}

}  // namespace cairn::cli
