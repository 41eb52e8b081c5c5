// Answers a TransactionRequest (docs/design/transactions.md). A commit starts over after every wait:
//
//   preview -> recall leases -> check quotas -> prepare the quorum delete -> apply -> wait for the disk
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "master/quota/writer_wait.h"
#include "master/requests/mutation_op.h"
#include "proto/cairn/transactions.pb.h"

namespace cairn::master {

class TransactionOp final : public RequestOp {
 public:
  TransactionOp(const MutationOp::Deps& deps, const RequestOp::Deps& base, const InodeWaits::Deps& waits,
                SessionId asking, proto::Request request);

  std::string WaitReason() const override;

 protected:
  Progress Try() override;
  void Abandon() override;

 private:
  enum class Use : uint8_t { kCompared, kChanged, kDeleted };

  Progress ReadVersion();
  Progress Commit();
  Status CheckAllowed() const;
  proto::LogCommand BuildCommand();
  void NoteUses(const Effects& effects, const proto::TransactionReply& outcome);
  // Each of these four returns false if the request has to wait, or sets *failure.
  bool LeasesAreBack();
  bool FilesAreSettled(Status* failure);
  bool SharedChunksAreDecided(const proto::TransactionReply& outcome, Status* failure);
  bool FitsQuotas(proto::LogCommand& command, const Effects& effects, const proto::TransactionReply& outcome,
                  Status* failure);
  bool DeleteIsPrepared(const Effects& effects, Status* failure);
  Status StartDelete(const Effects& effects);
  Progress Apply(proto::LogCommand& command);
  Progress WaitOrFail(const Status& failure);
  Progress ReplyWhenDurable(proto::Reply reply);

  const MutationOp::Deps& deps_;
  ForgottenWrites& forgotten_;
  const Result<proto::TransactionRequest> call_;
  InodeWaits waits_;
  std::string command_;  // a TransactionCmd
  std::map<InodeId, Use> uses_;
  std::set<uint64_t> compared_;  // also those that it changes

  WriterWait writers_;
  std::set<InodeId> settled_;  // trees whose writers were recalled

  std::shared_ptr<DeleteProcedure> procedure_;
  std::vector<InodeId> victims_;  // locked while procedure_ runs
  int64_t held_up_since_ns_ = 0;

  std::optional<proto::Reply> reply_;  // waits until reply_index_ is durable
  uint64_t reply_index_ = 0;
};

}  // namespace cairn::master
