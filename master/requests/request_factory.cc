#include "master/requests/request_factory.h"

#include <utility>

#include "common/requests/request_traits.h"
#include "master/requests/compare_op.h"
#include "master/requests/credit_op.h"
#include "master/requests/object_op.h"
#include "master/requests/rollbacks_op.h"
#include "master/requests/transaction_op.h"
#include "master/requests/usage_op.h"

namespace cairn::master {

std::unique_ptr<Operation> RequestFactory::MakeOperation(SessionId session, proto::Request request) const {
  using Handler = RequestTraits::Handler;
  switch (TraitsOf(request).handler) {
    case Handler::kLeaseOp:
      return std::make_unique<LeaseRequestOp>(lease_request, base, waits, opener, session,
                                              std::move(request));
    case Handler::kWriterOp:
      return std::make_unique<WriterOp>(writer, base, session, std::move(request));
    case Handler::kLockOp:
      return std::make_unique<FileLockOp>(lock, base, session, std::move(request));
    case Handler::kCreditOp:
      return std::make_unique<CreditRequestOp>(quota, base, session, std::move(request));
    case Handler::kUsageOp:
      return std::make_unique<UsageRequestOp>(quota, base, session, std::move(request));
    case Handler::kTransactionOp:
      return std::make_unique<TransactionOp>(mutation, base, waits, session, std::move(request));
    case Handler::kSnapshotOp:
      return snapshot(session, std::move(request));
    case Handler::kFeedOp:
      return feed(session, std::move(request));
    case Handler::kCompareOp:
      return std::make_unique<CompareOp>(comparer, base, session, std::move(request));
    case Handler::kRollbacksOp:
      return std::make_unique<RollbacksRequestOp>(waits, base, session, std::move(request));
    case Handler::kObjectOp:
      return std::make_unique<ObjectOp>(read, access, base, waits, session, std::move(request));
    case Handler::kTroubleOp:
      return std::make_unique<ChunkTroubleRequestOp>(chunk_trouble, base, session, std::move(request));
    case Handler::kMutationOp:
      return std::make_unique<MutationOp>(mutation, base, waits, opener, session, std::move(request));
    case Handler::kReadOp:
    case Handler::kInline:
    case Handler::kUnknown:
      break;  // ReadOp refuses what it does not know
  }
  return std::make_unique<ReadOp>(read, base, waits, session, std::move(request));
}

}  // namespace cairn::master
