#include "master/requests/request_factory.h"

#include <utility>

#include "master/requests/compare_op.h"
#include "master/requests/credit_op.h"
#include "master/requests/transaction_op.h"
#include "master/requests/usage_op.h"

namespace cairn::master {

bool IsMutation(proto::Request::OpCase op) {
  switch (op) {
    case proto::Request::kCreate:
    case proto::Request::kMkdir:
    case proto::Request::kMknod:
    case proto::Request::kSymlink:
    case proto::Request::kLink:
    case proto::Request::kUnlink:
    case proto::Request::kRmdir:
    case proto::Request::kRename:
    case proto::Request::kSetAttr:
    case proto::Request::kSetXattr:
    case proto::Request::kRemoveXattr:
    case proto::Request::kAnnounce:
    case proto::Request::kWriteBack:
    case proto::Request::kCloseOrphans:
    case proto::Request::kSetPolicy:
    case proto::Request::kUndelete:
    case proto::Request::kTrashPurge:
    case proto::Request::kTransaction:
    case proto::Request::kAccessed:
      return true;
    default:
      return false;
  }
}

std::unique_ptr<Operation> RequestFactory::MakeOperation(SessionId session, proto::Request request) const {
  switch (request.op_case()) {
    case proto::Request::kLease:
      return std::make_unique<LeaseRequestOp>(lease_request, base, waits, opener, session,
                                              std::move(request));
    case proto::Request::kRelease:
    case proto::Request::kWriteBack:
    case proto::Request::kCloseOrphans:
    case proto::Request::kSync:
    case proto::Request::kAccessed:
      return std::make_unique<WriterOp>(writer, base, session, std::move(request));
    case proto::Request::kLock:
    case proto::Request::kTestLock:
    case proto::Request::kCancelLock:
    case proto::Request::kReturnLocks:
      return std::make_unique<FileLockOp>(lock, base, session, std::move(request));
    case proto::Request::kCredit:
      return std::make_unique<CreditRequestOp>(quota, base, session, std::move(request));
    case proto::Request::kUsage:
      return std::make_unique<UsageRequestOp>(quota, base, session, std::move(request));
    case proto::Request::kTransaction:
      return std::make_unique<TransactionOp>(mutation, base, waits, session, std::move(request));
    case proto::Request::kSnapshot:
      return snapshot(session, std::move(request));
    case proto::Request::kFeed:
      return feed(session, std::move(request));
    case proto::Request::kCompare:
      return std::make_unique<CompareOp>(comparer, base, session, std::move(request));
    case proto::Request::kChunkTrouble:
      return std::make_unique<ChunkTroubleRequestOp>(chunk_trouble, base, session, std::move(request));
    default:
      if (IsMutation(request.op_case()))
        return std::make_unique<MutationOp>(mutation, base, waits, opener, session, std::move(request));
      return std::make_unique<ReadOp>(read, base, waits, session, std::move(request));
  }
}

}  // namespace cairn::master
