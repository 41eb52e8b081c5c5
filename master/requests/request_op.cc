#include "master/requests/request_op.h"

#include <algorithm>

#include "common/log.h"
#include "common/requests/request_traits.h"
#include "master/log/metadata_log.h"
#include "master/requests/read_only_rules.h"
#include "master/requests/reply_filter.h"
#include "master/requests/request_subject.h"
#include "master/requests/request_needs.h"
#include "master/requests/session_access.h"
#include "master/runtime/conversions.h"
#include "master/runtime/options.h"
#include "master/runtime/request_metrics.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/session_registry.h"
#include "master/sessions/session_sender.h"
#include "master/sessions/session_volumes.h"
#include "master/sessions/volume_gate.h"

namespace cairn::master {
namespace {

constexpr int64_t kSlowNanos = kNanosPerSecond;

// The file or directory that a request is about, for the log; 0: none.
uint64_t SubjectOf(const proto::Request& request) {
  const auto* field = proto::Request::descriptor()->FindFieldByNumber(request.op_case());
  if (field == nullptr || field->message_type() == nullptr) return 0;
  const google::protobuf::Message& op = request.GetReflection()->GetMessage(request, field);
  for (const char* name : {"inode", "parent", "from_parent"}) {
    const auto* subject = op.GetDescriptor()->FindFieldByName(name);
    if (subject != nullptr && subject->cpp_type() == google::protobuf::FieldDescriptor::CPPTYPE_UINT64)
      return op.GetReflection()->GetUInt64(op, subject);
  }
  return 0;
}

// The client logs the same session and request numbers (client/session/session.cc).
void LogAnswer(SessionId session, const proto::Request& request, const proto::Reply& reply, int64_t took_ns) {
  const bool slow = took_ns >= kSlowNanos;
  const LogLevel level = slow ? LogLevel::kInfo : LogLevel::kDebug;
  if (!LogEnabled(level)) return;
  const auto* field = proto::Request::descriptor()->FindFieldByNumber(request.op_case());
  const std::string text =
      fmt::format("{}session={} request={} op={} inode={} took_ms={} index={} {}", slow ? "slow: " : "", session.value(),
                  request.number(), field == nullptr ? "unknown" : field->name(), SubjectOf(request),
                  took_ns / kNanosPerMilli, reply.log_index(), FromProto(reply.status()).ToString());
  LogLine(level, text);
}

}  // namespace

RequestOp::RequestOp(const Deps& deps, SessionId asking, proto::Request request)
    : request_(std::move(request)), wait_limit_(deps.options.write_timeout_ms, request_.wait_ms()), deps_(deps) {
  session = asking;
}

Progress RequestOp::Step() {
  if (ended_) {
    Abandon();
    return Progress::kFinished;
  }
  // Only the first step: a later one may rest on what an earlier one read.
  const bool may_pass = !std::exchange(stepped_, true) && deps_.log.replicated() && TraitsOf(request_).handler == RequestTraits::Handler::kReadOp;
  read_mark_ = may_pass ? deps_.to_sessions.Mark() : std::nullopt;
  if (taken_up_ns_ == 0) taken_up_ns_ = deps_.metrics.Now();
  if (deps_.log.tail_may_be_missing() && deps_.sessions.InGrace(deps_.time.now())) {
    deps_.scheduler.WaitForGrace(id);
    return Progress::kWaiting;
  }
  if (const Result<bool> admitted = deps_.queues.Admit(*this, request_, queue_wait_); !admitted.ok()) {
    Abandon();
    return Fail(admitted.status());
  } else if (!*admitted) {
    return Progress::kWaiting;
  }
  if (request_.has_queued() && !std::exchange(queue_wait_.authorized, true)) {
    proto::Request checked = request_;
    if (const Status allowed = CheckRequestNeeds(Access(), &checked); !allowed.ok()) return Fail(allowed);
  }
  if (!deps_.gate.all_open() && !deps_.gate.Admit(GatedInode(Access().meta, request_), LeaseAskedFor(request_), id))
    return Progress::kWaiting;
  // At every step: the volume may have become read-only while the request waited.
  if (const Status writable = CheckRequestWritable(deps_.access.shown(), request_); !writable.ok()) {
    Abandon();
    return Fail(writable);
  }
  return Try();
}

InodeAccess RequestOp::Access() const { return deps_.access.Of(*deps_.sessions.Find(session)); }

bool RequestOp::WaitsForGrace(InodeId inode) {
  if (!deps_.volumes.InGrace(inode)) return false;
  deps_.scheduler.WaitForGrace(id);
  return true;
}

Progress RequestOp::Reply(proto::Reply reply) {
  if (Session* asking = deps_.sessions.Find(session)) {
FilterReply(deps_.access.Of(*asking), &reply);
if (request_.has_lock()) deps_.volumes.NoteUse(*asking, InodeId(request_.lock().lock().inode()));
for (const proto::Lease& lease : reply.leases()) { if (deps_.volumes.NoteUse(*asking, InodeId(lease.inode()))) read_mark_.reset(); }
}
  MarkReadOnly(deps_.access.shown(), &reply);
  reply.set_number(request_.number());
  deps_.metrics.Answered(request_.op_case(), taken_up_ns_, reply.status().code() == 0);
  if (taken_up_ns_ != 0) LogAnswer(session, request_, reply, deps_.metrics.Now() - taken_up_ns_);
  if (read_mark_ && !rules().Hold(ServiceRule::kReadAwaitsWhatItSaw)) read_mark_ = deps_.to_sessions.Mark();
  if (request_.has_queued()) deps_.queues.OnAnswered(session, request_.number(), reply.status().code() == 0);
  deps_.to_sessions.Answer(session, std::move(reply), read_mark_);
  return Progress::kFinished;
}

Progress RequestOp::Fail(const Status& status) {
  if (Session* asking = deps_.sessions.Find(session); asking != nullptr && Changes()) {
    asking->refused[request_.number()] = status;
    // Of so many the oldest one's repeat has long arrived: a client sends all of them when its stream is back.
    if (asking->refused.size() > deps_.options.max_requests_per_session) asking->refused.erase(asking->refused.begin());
  }
  proto::Reply reply;
  *reply.mutable_status() = ToProto(status);
  return Reply(std::move(reply));
}

proto::LogCommand RequestOp::NewCommand() const {
  proto::LogCommand command;
  command.set_session(session.value());
  command.set_request_number(request_.number());
  command.set_acked_through(request_.acked_through());
  *command.mutable_credentials() = request_.credentials();
  if (!request_.has_queued()) return command;
  constexpr int64_t kOldestStampSeconds = 3600;  // a queue waits out an outage
  const proto::Time& time = request_.queued().time();
  const int64_t now = deps_.time.wall() / kNanosPerSecond;
  command.set_queued(true);
  command.set_new_inode(request_.queued().new_inode());
  if (time.seconds() >= now - kOldestStampSeconds && time.seconds() <= now + 1 && time.nanos() < kNanosPerSecond)
    *command.mutable_stamp() = time;
  return command;
}

ServiceRules RequestOp::rules() const { return deps_.options.rules; }

void RequestOp::WakeAfter(int64_t nanos) {
  deps_.scheduler.WakeAt(deps_.time.now() + nanos, id);
}

}  // namespace cairn::master
