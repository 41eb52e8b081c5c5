#include "client/transactions/transaction_client.h"

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <utility>

#include "client/client.h"
#include "client/files/master_calls.h"
#include "client/ops/open_ops.h"
#include "client/transactions/tree_sync.h"
#include "common/queue_attributes.h"
#include "proto/cairn/transactions.pb.h"

namespace cairn::client {
namespace {

using StepKind = TransactionStep::Kind;

constexpr int kCommitAttempts = 3;  // each loss of the session takes the staged files along
constexpr int kVersionedReadAttempts = 200;
constexpr int kMaxPutSymlinks = 40;

struct StepKindInfo {
  const char* name;
  proto::TransactionStep::Kind sent;
};
// In the order of TransactionStep::Kind.
constexpr std::array<StepKindInfo, 12> kStepKinds{{
    {"require-absent", proto::TransactionStep::REQUIRE_ABSENT},
    {"require-inode", proto::TransactionStep::REQUIRE_INODE},
    {"require-version", proto::TransactionStep::REQUIRE_VERSION},
    {"put", proto::TransactionStep::PUT},
    {"mkdir", proto::TransactionStep::MKDIR},
    {"symlink", proto::TransactionStep::SYMLINK},
    {"link", proto::TransactionStep::LINK},
    {"rename", proto::TransactionStep::RENAME},
    {"unlink", proto::TransactionStep::UNLINK},
    {"rmdir", proto::TransactionStep::RMDIR},
    {"advance", proto::TransactionStep::ADVANCE},
    {"trim", proto::TransactionStep::TRIM},
}};

bool GivesNewName(const TransactionStep& step) {
  return step.kind == StepKind::kLink || step.kind == StepKind::kRename;
}

std::string LastNameOfStep(std::string_view path) {
  path = path.substr(0, path.find_last_not_of('/') + 1);
  return std::string(path.substr(path.rfind('/') + 1));
}

// These two compare single names, because different paths may lead to one directory.
bool MayDropName(const TransactionStep& earlier, const std::string& path) {
  const std::string name = LastNameOfStep(path);
  const bool renames = earlier.kind == StepKind::kRename;
  return ((renames || earlier.kind == StepKind::kUnlink) && LastNameOfStep(earlier.path) == name) ||
         (renames && LastNameOfStep(earlier.argument) == name);
}

bool MayRedirect(const TransactionStep& earlier, const std::string& path) {
  const auto passes = [&](const std::string& made) {
    return ("/" + path).find("/" + LastNameOfStep(made) + "/") != std::string::npos;
  };
  if (earlier.kind == StepKind::kMkdir) return passes(earlier.path) && passes("..");
  if (earlier.kind == StepKind::kSymlink) return passes(earlier.path);
  return GivesNewName(earlier) && passes(earlier.argument);
}

Status CheckStepPath(const std::string& path) {
  if (path.size() > kMaxTransactionPathBytes)
    return {StatusCode::kNameTooLong,
            "a path has at most " + std::to_string(kMaxTransactionPathBytes) + " bytes"};
  if (path.empty() || path.find('\0') != std::string::npos)
    return {StatusCode::kInvalidArgument, "a path is empty or contains a NUL"};
  return Status::Ok();
}

Result<proto::TransactionStep> EncodeStep(const TransactionStep& step) {
  CAIRN_RETURN_IF_ERROR(CheckStepPath(step.path));
  if (step.mode > 07777U) return Status(StatusCode::kInvalidArgument, "a mode is at most 07777");
  if (step.kind == StepKind::kPut && step.argument.size() > kMaxPutBytes) {
    return Status(StatusCode::kFileTooLarge,
                  "the content is larger than " + std::to_string(kMaxPutBytes) +
                      " bytes; write a temporary file and rename it in the transaction");
  }
  proto::TransactionStep sent;
  const bool compares = step.kind == StepKind::kRequireInode || step.kind == StepKind::kRequireVersion;
  sent.set_kind(compares && !step.version.inode ? proto::TransactionStep::REQUIRE_ABSENT
                                                : kStepKinds.at(static_cast<size_t>(step.kind)).sent);
  sent.set_path(step.path);
  if (GivesNewName(step) || step.kind == StepKind::kSymlink) {
    CAIRN_RETURN_IF_ERROR(CheckStepPath(step.argument));
    sent.set_argument(step.argument);
  }
  if (step.kind == StepKind::kAdvance) {
    CAIRN_RETURN_IF_ERROR(CheckConsumerName(step.argument));
    sent.set_argument(step.argument);
  }
  sent.set_from_offset(step.from_offset);
  sent.set_offset(step.offset);
  sent.set_inode(step.version.inode.value());
  sent.set_generation(step.version.generation);
  sent.set_mode(step.mode.value_or(step.kind == StepKind::kMkdir ? 0777 : 0666));
  return sent;
}

Status MasterLacksTransactions() {
  return {StatusCode::kNotSupported,
          "this master has no transactions: upgrade it, then run `cairn feature-level raise`"};
}

// For a request whose outcome does not matter: kMayHaveCommitted is kept for the commit itself.
Status WithoutDoubt(const Status& status) {
  if (status.code() != StatusCode::kMayHaveCommitted) return status;
  return {StatusCode::kLeaseLost, "the session with the master was lost; try again"};
}

struct TransactionPorts {
  Result<proto::TransactionReply> Call(const Caller& caller, const proto::TransactionRequest& request) const {
    proto::Request envelope;
    envelope.set_transaction(request.SerializeAsString());
    const Result<proto::Reply> answer = master->CallAs(caller, std::move(envelope));
    if (answer.status().cause() == Cause::kUnknownRequest) return MasterLacksTransactions();
    CAIRN_RETURN_IF_ERROR(answer.status());
    proto::TransactionReply reply;
    if (reply.ParseFromString(answer->transaction()) &&
        reply.versions_size() == (request.has_commit() ? request.commit().steps_size() : 1))
      return reply;
    return Status(StatusCode::kMayHaveCommitted, "the master's reply cannot be decoded");
  }

  Client* client;
  Session* session;
  MasterCalls* master;
  OpenOps* opens;
  StepPreparer prepare_queue_step;
};

// Owns the staged files until the master has decided.
class CommitAttempt {
 public:
  CommitAttempt(const TransactionPorts& ports, const Caller& caller, std::span<const TransactionStep> steps)
      : ports_(ports),
        client_(*ports.client),
        caller_(caller),
        steps_(steps),
        staged_(steps.size(), Handle::kNone) {}
  ~CommitAttempt() {
    for (const Handle handle : staged_) {
      if (handle == Handle::kNone) continue;
      if (refused_) ports_.opens->DropAtClose(handle);
      (void)client_.Close(handle);  // it is synced, or not needed
    }
  }
  CommitAttempt(const CommitAttempt&) = delete;
  CommitAttempt& operator=(const CommitAttempt&) = delete;

  Result<std::vector<FileVersion>> Run() {
    // All writes are under way before the first sync waits.
    for (const auto phase : {&CommitAttempt::Encode, &CommitAttempt::Stage, &CommitAttempt::Sync}) {
      for (size_t index = 0; index < steps_.size(); ++index) {
        if (const Status status = (this->*phase)(index); !status.ok())
          return Blame(index, WithoutDoubt(status));
      }
    }
    CAIRN_ASSIGN_OR_RETURN(const InodeId root, VolumeRoot());
    request_.mutable_commit()->set_root(root.value());
    const Result<proto::TransactionReply> reply = ports_.Call(caller_, request_);
    if (!reply.ok()) return Explain(reply.status());
    std::vector<FileVersion> versions;
    versions.reserve(steps_.size());
    for (const proto::InodeVersion& version : reply->versions())
      versions.push_back({InodeId(version.inode()), version.generation()});
    return versions;
  }

  std::optional<size_t> failed_step() const { return failed_step_; }

 private:
  Status Encode(size_t index) {
    CAIRN_ASSIGN_OR_RETURN(*request_.mutable_commit()->add_steps(), EncodeStep(steps_[index]));
    return Status::Ok();
  }

  // The directory of `path`, or the nearest one above it: earlier steps may make the rest.
  Result<InodeId> NearestDirectory(std::string path) {
    for (;;) {
      const size_t slash = path.rfind('/');
      path.resize(slash == std::string::npos ? 0 : slash);
      const Result<Entry> found = ResolvePath(client_, caller_, path + "/", /*follow_last=*/true);
      if (found.ok()) return found->attr.inode;
      if (path.empty() || !IsPathError(found.code())) return found.status();
    }
  }

  bool AnyBefore(size_t index, const auto& affects, const std::string& path) const {
    return std::ranges::any_of(steps_.first(index), [&](const auto& step) { return affects(step, path); });
  }

  // Follows symbolic links, dangling ones too: the content needs the policy of the place where it ends up.
  Result<std::string> PutTarget(size_t index) {
    std::string path = steps_[index].path;
    for (int links = 0; links < kMaxPutSymlinks && !AnyBefore(index, MayDropName, path); ++links) {
      const Result<Entry> found = ResolvePath(client_, caller_, path, /*follow_last=*/false);
      if (!found.ok() && !IsPathError(found.code())) return found.status();
      if (!found.ok() || found->attr.type != FileType::kSymlink) break;
      CAIRN_ASSIGN_OR_RETURN(const std::string target, client_.ReadLink(caller_, found->attr.inode));
      path.resize(target.starts_with('/') ? 0 : path.rfind('/') + 1);
      path += target;
    }
    return path;
  }

  Status Stage(size_t index) {
    const TransactionStep& step = steps_[index];
    if (step.kind != StepKind::kPut) return Status::Ok();
    CAIRN_ASSIGN_OR_RETURN(const std::string target, PutTarget(index));
    CAIRN_ASSIGN_OR_RETURN(const InodeId directory, NearestDirectory(target));
    const Result<Created> created = ports_.opens->CreateStaged(caller_, directory);
    if (created.code() == StatusCode::kInvalidArgument)
      return MasterLacksTransactions();  // see CreateOp.staged
    CAIRN_RETURN_IF_ERROR(created.status());
    staged_[index] = created->handle;
    request_.mutable_commit()
        ->mutable_steps(static_cast<int>(index))
        ->set_inode(created->entry.attr.inode.value());
    if (step.argument.empty()) return Status::Ok();
    return client_.Write(created->handle, 0, std::as_bytes(std::span(step.argument))).status();
  }

  Status Sync(size_t index) {
    const TransactionStep& step = steps_[index];
    if (step.kind == StepKind::kAdvance || step.kind == StepKind::kTrim)
      return ports_.prepare_queue_step(client_, caller_, step);
    if (GivesNewName(step)) {
      CAIRN_RETURN_IF_ERROR(SyncTreeToPublish(client_, caller_, step.path));
      if (!AnyBefore(index, MayRedirect, step.path)) return Status::Ok();
      return std::exchange(disks_synced_, true) ? Status::Ok() : client_.SyncEverything();
    }
    if (step.kind != StepKind::kPut || step.argument.empty()) return Status::Ok();
    return client_.Fsync(staged_[index], /*data_only=*/true);
  }

  // Volumes are directories in "/", so the first name of any path tells.
  Result<InodeId> VolumeRoot() {
    const std::string& path = steps_.front().path;
    for (size_t at = 0; at < path.size();) {
      const size_t end = std::min(path.find('/', at), path.size());
      const std::string name = path.substr(at, end - at);
      at = end + 1;
      if (name.empty() || name == "." || name == "..") continue;
      const Result<Entry> top = client_.Lookup(caller_, kRootInode, name);
      if (!top.ok() && !IsPathError(top.code())) return top.status();
      return top.ok() && top->attr.volume != 0 ? InodeId(top->attr.volume) : kRootInode;
    }
    return kRootInode;
  }

  Status Explain(const Status& status) {
    const size_t number = status.detail().number;
    if (status.cause() == Cause::kStepFailed && number >= 1 && number <= steps_.size()) {
      refused_ = true;
      return Blame(number - 1, status);
    }
    return WithDoubtIfUnanswered(status, *ports_.session);
  }

  Status Blame(size_t index, const Status& status) {
    constexpr size_t kShownPathBytes = 512;
    failed_step_ = index;
    const TransactionStep& step = steps_[index];
    return status.WithContext("operation " + std::to_string(index + 1) + " (" +
                              kStepKinds.at(static_cast<size_t>(step.kind)).name + " " +
                              step.path.substr(0, kShownPathBytes) + ")");
  }

  const TransactionPorts& ports_;
  Client& client_;
  const Caller& caller_;
  const std::span<const TransactionStep> steps_;
  std::vector<Handle> staged_;  // by step
  proto::TransactionRequest request_;
  std::optional<size_t> failed_step_;
  bool refused_ = false;
  bool disks_synced_ = false;
};

class TransactionClient final : public Transactions {
 public:
  explicit TransactionClient(const TransactionPorts& ports) : ports_(ports), client_(*ports.client) {}

  Result<std::vector<FileVersion>> Commit(const Caller& caller, std::span<const TransactionStep> steps,
                                          std::optional<size_t>* failed_step) override {
    if (failed_step != nullptr) failed_step->reset();
    if (steps.empty()) return std::vector<FileVersion>();
    if (steps.size() > kMaxTransactionSteps) {
      return Status(StatusCode::kInvalidArgument, "the transaction has " + std::to_string(steps.size()) +
                                                      " operations, at most " +
                                                      std::to_string(kMaxTransactionSteps) +
                                                      " are possible; fill a directory and rename that");
    }
    for (int attempts = 1;; ++attempts) {
      CommitAttempt attempt(ports_, caller, steps);
      Result<std::vector<FileVersion>> versions = attempt.Run();
      if (IsOvertaken(versions.code()) && attempts < kCommitAttempts) continue;
      if (failed_step != nullptr) *failed_step = attempt.failed_step();
      return versions;
    }
  }

  Result<FileVersion> VersionOf(const Caller& caller, const std::string& path, bool follow_last) override {
    return UntilStable<FileVersion>(path, [&]() -> Result<FileVersion> {
      CAIRN_ASSIGN_OR_RETURN(const Entry entry, ResolvePath(client_, caller, path, follow_last));
      CAIRN_ASSIGN_OR_RETURN(const auto version, ReadVersion(caller, entry.attr.inode, /*durable=*/true));
      return FileVersion{entry.attr.inode, version.generation()};
    });
  }

  Result<VersionedContent> Get(const Caller& caller, const std::string& path) override {
    return UntilStable<VersionedContent>(path, [&]() -> Result<VersionedContent> {
      CAIRN_ASSIGN_OR_RETURN(const Entry entry, ResolvePath(client_, caller, path, /*follow_last=*/true));
      const Result<Handle> handle = client_.Open(caller, entry.attr.inode, {});
      if (!handle.ok()) return handle.status().WithContext(path);
      Result<VersionedContent> read = ReadVersioned(caller, entry.attr.inode, *handle);
      (void)client_.Close(*handle);  // nothing was written
      if (!read.ok()) return read.status().WithContext(path);
      return read;
    });
  }

  Result<FileVersion> CompareAndSwap(const Caller& caller, const std::string& path,
                                     const FileVersion& expected, std::string content) override {
    const std::array<TransactionStep, 2> steps{
        {{.kind = StepKind::kRequireVersion, .path = path, .version = expected},
         {.kind = StepKind::kPut, .path = path, .argument = std::move(content)}}};
    CAIRN_ASSIGN_OR_RETURN(const std::vector<FileVersion> versions, Commit(caller, steps, nullptr));
    return versions.back();
  }

 private:
  // The file or the session went away under the attempt, which changed nothing.
  static bool IsOvertaken(StatusCode code) {
    return code == StatusCode::kLeaseLost || code == StatusCode::kStaleHandle;
  }

  template <typename T, typename Read>
  static Result<T> UntilStable(const std::string& path, const Read& read) {
    CAIRN_RETURN_IF_ERROR(CheckStepPath(path));
    for (int attempt = 0; attempt < kVersionedReadAttempts; ++attempt) {
      Result<T> result = read();
      if (!IsOvertaken(result.code())) return result;
    }
    return Status(StatusCode::kConflict, path + ": it changes faster than it can be read; try again");
  }

  Result<proto::InodeVersion> ReadVersion(const Caller& caller, InodeId inode, bool durable) const {
    proto::TransactionRequest request;
    request.mutable_read_version()->set_inode(inode.value());
    request.mutable_read_version()->set_durable(durable);
    const Result<proto::TransactionReply> reply = ports_.Call(caller, request);
    if (!reply.ok()) return WithoutDoubt(reply.status());
    return reply->versions(0);
  }

  Result<VersionedContent> ReadVersioned(const Caller& caller, InodeId inode, Handle handle) {
    CAIRN_ASSIGN_OR_RETURN(const auto before, ReadVersion(caller, inode, /*durable=*/true));
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, client_.GetAttr(caller, inode));
    if (entry.attr.size > kMaxPutBytes) {
      return Status(StatusCode::kFileTooLarge,
                    "it is larger than " + std::to_string(kMaxPutBytes) +
                        " bytes; ask for its version, then read it as any other file");
    }
    std::string content(entry.attr.size, '\0');
    CAIRN_ASSIGN_OR_RETURN(const size_t length,
                           client_.Read(handle, 0, std::as_writable_bytes(std::span(content))));
    CAIRN_ASSIGN_OR_RETURN(const auto after, ReadVersion(caller, inode, /*durable=*/false));
    // Being replaced takes one generation and leaves the content alone.
    const uint64_t expected = before.generation() + (after.nameless() && !before.nameless() ? 1 : 0);
    if (after.generation() != expected || length != content.size())
      return Status(StatusCode::kStaleHandle, "it changed while it was read");
    return VersionedContent{std::move(content), {inode, before.generation()}};
  }

  const TransactionPorts ports_;
  Client& client_;
};

}  // namespace

std::unique_ptr<Transactions> MakeTransactions(Client* client, Session* session, MasterCalls* master,
                                               OpenOps* opens, StepPreparer prepare_queue_step) {
  return std::make_unique<TransactionClient>(
      TransactionPorts{client, session, master, opens, prepare_queue_step});
}

Status WithDoubtIfUnanswered(const Status& status, Session& session) {
  const StatusCode code = status.code();
  const bool unanswered = code == StatusCode::kTimeout || code == StatusCode::kInterrupted ||
                          code == StatusCode::kCancelled || code == StatusCode::kMayHaveCommitted ||
                          (code == StatusCode::kAccessDenied && !session.Connected());
  if (!unanswered) return status;
  return {StatusCode::kMayHaveCommitted,
          "the transaction may have been committed; check before you repeat it: " + status.message()};
}

}  // namespace cairn::client
