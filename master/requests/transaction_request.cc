#include "master/requests/transaction_request.h"

#include <algorithm>
#include <string>

#include "common/peer_errors.h"
#include "common/transaction_limits.h"
#include "master/access/s3_keys.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxEncodedStepBytes = 2 * kMaxTransactionPathBytes + 64;

}  // namespace

Result<proto::TransactionRequest> DecodeTransaction(const proto::Request& request) {
  proto::TransactionRequest call;
  const bool fits = request.transaction().size() <= kMaxTransactionSteps * kMaxEncodedStepBytes;
  if (fits && !call.ParseFromString(request.transaction()))
    return Status(StatusCode::kMalformed, "the transaction cannot be decoded");
  if (!fits || static_cast<size_t>(call.commit().steps_size()) > kMaxTransactionSteps) {
    return Status(StatusCode::kInvalidArgument, "a transaction has at most " +
                                                    std::to_string(kMaxTransactionSteps) +
                                                    " operations, with paths of at most " +
                                                    std::to_string(kMaxTransactionPathBytes) + " bytes");
  }
  if (call.op_case() == proto::TransactionRequest::OP_NOT_SET) return UnknownRequest();
  return call;
}

uint64_t TransactionSubject(const proto::Request& request) {
  const Result<proto::TransactionRequest> call = DecodeTransaction(request);
  if (!call.ok()) return 0;
  return call->has_commit() ? call->commit().root() : call->read_version().inode();
}

Status CheckQuotaSteps(const InodeAccess& access, const proto::Request& request) {
  using Step = proto::TransactionStep;
  const Rights& rights = access.session.rights;
  if (rights.admin == proto::ADMIN_OWN) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const proto::TransactionRequest call, DecodeTransaction(request));
  for (const Step& step : call.commit().steps()) {
    if (step.kind() == Step::SHARE || step.kind() == Step::REFUND)
      CAIRN_RETURN_IF_ERROR(CheckServesS3(access.session.principal, rights));
    if (step.kind() == Step::SET_QUOTA && !rights.provisioner && rights.admin < proto::ADMIN_OPERATE)
      return {
          StatusCode::kNotPermitted,
          security::DescribeIdentity(rights.name) +
              " may not set quotas: join with a token from `cairn token create --role host --provisioner`"};
  }
  return Status::Ok();
}

Status CheckTransactionNeeds(const InodeAccess& access, const proto::Request& request) {
  CAIRN_ASSIGN_OR_RETURN(const proto::TransactionRequest call, DecodeTransaction(request));
  if (call.has_read_version()) return access.Check(call.read_version().inode(), Need::kRead);
  const auto& steps = call.commit().steps();
  return access.Check(call.commit().root(),
                      std::all_of(steps.begin(), steps.end(), IsPrecondition) ? Need::kRead : Need::kChange);
}

bool IsPrecondition(const proto::TransactionStep& step) {
  using Step = proto::TransactionStep;
  return step.kind() == Step::REQUIRE_ABSENT || step.kind() == Step::REQUIRE_INODE ||
         step.kind() == Step::REQUIRE_VERSION;
}

}  // namespace cairn::master
