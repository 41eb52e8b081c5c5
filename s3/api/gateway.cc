#include "s3/api/gateway.h"

#include "common/escape.h"
#include "common/input_text.h"
#include "common/log.h"
#include "s3/api/operations.h"
#include "s3/api/routes.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr std::string_view kHealthPath = "/.health";  // no bucket has such a name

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

std::string Gateway::BucketInHost(std::string_view host) const {
  const std::string name = AsciiLower(host.substr(0, host.find(':')));
  size_t longest = 0;
  for (const std::string& domain : options_.domains) {
    if (name == domain) return "";
    if (name.ends_with("." + domain)) longest = std::max(longest, domain.size() + 1);
  }
  return longest == 0 ? "" : name.substr(0, name.size() - longest);
}

Status Gateway::Run(Exchange& exchange, Trace* trace) {
  Request& request = exchange.request();
  const bool reads = request.method == "GET" || request.method == "HEAD";
  const std::string host_bucket = BucketInHost(request.Header("host"));
  if (reads && host_bucket.empty() && request.path == kHealthPath) {
    trace->operation = "Health";
    return cluster_.connected() ? exchange.Answer(200, "ok\n") : exchange.Answer(503, "no master\n");
  }
  if (request.method == "OPTIONS" || (request.method == "POST" && request.query.empty()))
    return Refuse(kNotImplemented, "CORS and uploads from forms are not supported");
  CAIRN_ASSIGN_OR_RETURN(const Claim claim, ReadClaim(request, time(nullptr)));
  CAIRN_ASSIGN_OR_RETURN(const proto::AccessKey key, cluster_.Key(claim.key_id));
  trace->key_id = claim.key_id;
  CAIRN_ASSIGN_OR_RETURN(SignatureChain chain, Verify(claim, key.secret(), host_bucket, &request));
  const ObjectName name = host_bucket.empty() ? SplitObjectName(request.path.substr(1))
                                              : ObjectName{host_bucket, request.path.substr(1)};
  CAIRN_ASSIGN_OR_RETURN(const Route* route, ChooseRoute(request, name));
  trace->operation = route->name;
  if (key.read_only() && !reads) return Refuse(kAccessDenied, "the access key is read-only");
  CAIRN_ASSIGN_OR_RETURN(Volume volume, cluster_.VolumeOf(key, options_.umask));
  Call call(exchange, std::move(volume), name, std::move(chain), xml_bytes_);
  CAIRN_RETURN_IF_ERROR(CheckBucketOwner(call, name.bucket, "x-amz-expected-bucket-owner"));
  return route->run(call);
}

}  // namespace cairn::s3
