#include "s3/api/gateway.h"

#include "common/escape.h"
#include "common/input_text.h"
#include "common/log.h"
#include "s3/api/operations.h"
#include "s3/api/routes.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr char kHealthName[] = ".health";  // no bucket has such a name

}  // namespace

Gateway::Gateway(GatewayOptions options, Cluster* cluster, metrics::Registry* registry)
    : options_(std::move(options)),
      cluster_(*cluster),
      registry_(*registry),
      received_bytes_(registry->GetCounter("cairn_s3_received_bytes_total", "Bodies of requests")),
      sent_bytes_(registry->GetCounter("cairn_s3_sent_bytes_total", "Bodies of answers")),
      next_request_id_(Uuid::Random().low) {}

void Gateway::Serve(Exchange& exchange, const Status& head) {
  const int64_t began_ns = SystemClock::Get()->NowNanos();
  const std::string id = fmt::format("{:016X}", next_request_id_++);
  exchange.headers() = {{"x-amz-request-id", id}, {"Date", HttpDate(time(nullptr))}, {"Server", "Cairn"}};
  Trace trace;
  const Status outcome = head.ok() ? Run(exchange, &trace) : head;
  const int status = outcome.ok() ? exchange.status() : ErrorOf(outcome).http_status;
  const std::string path = EscapeLine(exchange.request().raw_path.substr(0, 2048));
  // Within content of a stated length, only the cut connection can tell of an error.
  if (!outcome.ok() && (exchange.status() == 0 || exchange.chunked())) {
    if (head.ok() && !trace.cors_applied && !exchange.request().Header("origin").empty())
      (void)(status >= 500 ? AddCorsHeaders({}, exchange) : GuessCorsHeaders(exchange).ok());
    XmlWriter xml("Error");
    xml.Add("Code", ErrorOf(outcome).code)
        .Add("Message", EscapeLine(MessageOf(outcome)))
        .Add("Resource", path)
        .Add("RequestId", id);
    (void)AnswerXml(exchange, status, xml);  // the client may be gone
  }
  const int64_t took_ns = SystemClock::Get()->NowNanos() - began_ns;
  registry_
      .GetCounter("cairn_s3_requests_total", "Requests, by operation and HTTP status",
                  {{"operation", trace.operation}, {"status", std::to_string(status)}})
      .Add();
  registry_
      .GetHistogram("cairn_s3_request_seconds", "From a request's head to the end of its answer",
                    {{"operation", trace.operation}})
      .Record(took_ns);
  received_bytes_.Add(exchange.received_bytes());
  sent_bytes_.Add(exchange.sent_bytes());
  const LogLevel level =
      status >= 500 && status != kNotImplemented.http_status ? LogLevel::kWarning : LogLevel::kDebug;
  if (LogEnabled(level))
    LogLine(level,
            fmt::format("request={} key={} {} {} status={} took_ms={} {}", id, trace.key_id, trace.operation,
                        path, status, took_ns / kNanosPerMilli, EscapeLine(MessageOf(outcome))));
}

bool Gateway::AddCorsHeaders(const BucketSettings& settings, Exchange& exchange) const {
  return ApplyCors(settings.cors.empty() ? default_cors_ : settings.cors, exchange.request(),
                   &exchange.headers());
}

Result<bool> Gateway::GuessCorsHeaders(Exchange& exchange) {
  CAIRN_ASSIGN_OR_RETURN(const std::vector<Volume> volumes, doorkeeper_.PossibleVolumes(exchange.request()));
  bool exists = false;
  for (const Volume& volume : volumes) {
    const auto settings = settings_.Get(volume, doorkeeper_.NameOf(exchange.request()).bucket);
    if (Is(settings.status(), kServiceUnavailable) || Is(settings.status(), kSlowDown))
      return settings.status();
    if (settings.ok() && AddCorsHeaders(**settings, exchange)) return true;
    exists |= settings.ok();
  }
  return !exists && AddCorsHeaders({}, exchange);
}

Status Gateway::AnswerPreflight(Exchange& exchange) {
  if (exchange.request().Header("origin").empty() ||
      exchange.request().Header("access-control-request-method").empty())
    return Refuse(kInvalidRequest, "a preflight needs Origin and Access-Control-Request-Method");
  CAIRN_ASSIGN_OR_RETURN(const bool allowed, GuessCorsHeaders(exchange));
  return allowed
             ? exchange.Answer(200)
             : Refuse(kAccessForbidden, "no CORS rule of the bucket allows this origin, method and headers");
}

Share& Gateway::ShareOf(const proto::AccessKey& key) {
  const MutexLock lock(mu_);
  return shares_.try_emplace({key.root(), key.secret().empty()}, options_.turns).first->second;
}

Status Gateway::Run(Exchange& exchange, Trace* trace) {
  const Request& request = exchange.request();
  if (Among("GET HEAD", request.method) && doorkeeper_.NameOf(request) == ObjectName{kHealthName, ""}) {
    trace->operation = "Health";
    return cluster_.connected() ? exchange.Answer(200, "ok\n") : exchange.Answer(503, "no master\n");
  }
  if (request.method == "OPTIONS") {
    *trace = {.operation = "Preflight", .cors_applied = true};
    return AnswerPreflight(exchange);
  }
  CAIRN_ASSIGN_OR_RETURN(Admission admission, doorkeeper_.Admit(exchange, &trace->key_id));
  Share& share = ShareOf(admission.key);
  // No tenant takes more connections than it leaves free.
  if (share.requests + requests_ >= options_.max_connections) {
    exchange.CloseAfterwards();
    return Refuse(kSlowDown, "this volume has too many requests under way at this gateway; try again");
  }
  ++requests_;
  ++share.requests;
  exchange.channel().SetTenant(&share);
  Status outcome = RunAdmitted(exchange, admission, share, trace);
  exchange.channel().SetTenant(nullptr);
  --share.requests;
  --requests_;
  return outcome;
}

Status Gateway::RunAdmitted(Exchange& exchange, Admission& admission, Share& share, Trace* trace) {
  const ObjectName& name = admission.name;
  CAIRN_ASSIGN_OR_RETURN(
      const Route* route,
      ChooseRoute(exchange.request(), admission.form ? ObjectName{name.bucket, ""} : name));
  trace->operation = route->name;
  CAIRN_ASSIGN_OR_RETURN(Volume own, cluster_.VolumeOf(admission.key, options_.umask));
  const Requester requester(std::move(own), admission.key, &settings_);
  CAIRN_ASSIGN_OR_RETURN(auto settings, requester.SettingsOf(name.bucket));
  AddCorsHeaders(*settings, exchange);
  settings.reset();  // a slow transfer would keep them long after the cache
  trace->cors_applied = true;
  if (admission.key.read_only() && !Among("GET HEAD", route->method))
    return Refuse(kAccessDenied, "the access key is read-only");
  return requester.Act(ActionOf(*route, exchange.request()), name, [&](const Volume& volume) {
    if (exchange.status() != 0) return Refuse(kAccessDenied, "the right to read it has ended");
    Call call(exchange, admission, requester, volume, share, &budgets_);
    CAIRN_RETURN_IF_ERROR(CheckBucketOwner(call, name.bucket, "x-amz-expected-bucket-owner"));
    return route->run(call);
  });
}

}  // namespace cairn::s3
