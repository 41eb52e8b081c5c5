#include "master/console/api.h"

#include <google/protobuf/util/json_util.h>
#include <grpcpp/grpcpp.h>

#include <charconv>
#include <chrono>
#include <functional>
#include <nlohmann/json.hpp>

#include "common/admin_token.h"
#include "common/escape.h"
#include "common/json_names.h"
#include "common/log.h"
#include "common/peer_errors.h"
#include "common/proto_text.h"
#include "common/quantity.h"
#include "proto/cairn/admin.grpc.pb.h"
#include "proto/cairn/masters.grpc.pb.h"

namespace cairn::master::console {
namespace {

constexpr std::chrono::seconds kPatience(15);
constexpr std::chrono::seconds kLongPatience(600);  // what looks at every chunk of a server; api.js waits a little longer
constexpr size_t kMaxPathBytes = 4096;
constexpr char kBearer[] = "Bearer ";
constexpr char kOperator[] = "console";

// As `cairn --json` prints it (docs/reference/cli.md).
std::string ToJson(const google::protobuf::Message& message) {
  const std::string text = MessageJson(message);
  if (text.find(R"(\\)") == std::string::npos) return EscapeJsonControls(text);  // no backslash, so no encoded name
  nlohmann::json json = nlohmann::json::parse(text);
  AddDecodedNames(json);
  return JsonText(std::move(json), -1);
}

Status FromJson(const std::string& text, google::protobuf::Message* message) {
  const auto parsed = google::protobuf::util::JsonStringToMessage(text, message);
  if (parsed.ok()) return Status::Ok();
  return {StatusCode::kInvalidArgument, "the request is not understood: " + std::string(parsed.message())};
}

Status FromGrpc(const grpc::Status& status) {
  switch (status.error_code()) {
    case grpc::StatusCode::OK:
      return Status::Ok();
    case grpc::StatusCode::DEADLINE_EXCEEDED:
      return {StatusCode::kTimeout, "the master did not answer in time"};
    case grpc::StatusCode::RESOURCE_EXHAUSTED:
      return {StatusCode::kBusy, status.error_message()};
    case grpc::StatusCode::PERMISSION_DENIED:
      return {StatusCode::kNotPermitted, status.error_message()};
    default:
      return {StatusCode::kUnavailable, "the master does not answer: " + status.error_message()};
  }
}

Status FromProto(const proto::StatusProto& status) { return DecodeStatus(status); }

Response Answer(const google::protobuf::Message& message) {
  Response response;
  response.body = ToJson(message);
  return response;
}

// A number of the query; `absent` when it is not there.
Result<uint64_t> Number(const Request& request, const std::string& name, uint64_t absent) {
  const auto found = request.query.find(name);
  if (found == request.query.end()) return absent;
  uint64_t value = 0;
  const std::string& text = found->second;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size() || text.empty())
    return Status(StatusCode::kInvalidArgument, "'" + name + "' is a number, not '" + text + "'");
  return value;
}
Result<uint32_t> SmallNumber(const Request& request, const std::string& name, uint32_t absent) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t value, Number(request, name, absent));
  if (value > UINT32_MAX) return Status(StatusCode::kInvalidArgument, "'" + name + "' is too large");
  return static_cast<uint32_t>(value);
}

}  // namespace

// Calls the master on behalf of one visitor.
class Api::Calls {
 public:
  Calls(const Api& api, const Result<Visitor>& visitor) : api_(api), login_(visitor.status()), visitor_(visitor.ok() ? *visitor : Visitor()) {
    visitor_.caller.set_console(true);
  }

  // Why the visitor does not count as logged in.
  const Status& login() const { return login_; }

  template <typename Stub, typename Request, typename Response>
  Result<Response> Call(grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*), const Request& request,
                        std::chrono::seconds patience = kPatience) const {
    grpc::ClientContext context;
    context.AddMetadata(kConsoleMetadata, api_.options_.access.secret);
    context.AddMetadata(kCallerMetadata, visitor_.caller.SerializeAsString());
    if (visitor_.with_token) context.AddMetadata(kAdminTokenMetadata, api_.options_.token);
    context.set_deadline(std::chrono::system_clock::now() + patience);
    Response response;
    Stub stub(api_.master_);
    const grpc::Status status = (stub.*method)(&context, request, &response);
    if (status.error_code() == grpc::StatusCode::UNAUTHENTICATED && !login_.ok()) return login_;
    CAIRN_RETURN_IF_ERROR(FromGrpc(status));
    return response;
  }

 private:
  const Api& api_;
  const Status login_;
  Visitor visitor_;
};

// The calls. Each fills in a request, and answers with the response as it came.
namespace {

using Stub = proto::AdminService::Stub;

template <typename Calls, typename RequestMessage, typename Method>
Response Ask(Calls& calls, Method method, const RequestMessage& request, std::chrono::seconds patience = kPatience) {
  auto response = calls.Call(method, request, patience);
  if (!response.ok()) return ErrorResponse(response.status());
  if constexpr (requires { response->status().code(); }) {
    if (const Status status = FromProto(response->status()); !status.ok()) return ErrorResponse(status);
  }
  return Answer(*response);
}

using MastersStub = proto::MasterService::Stub;

// For a request that is the body as it came.
template <typename Calls, typename Service, typename Change, typename Outcome>
Response Submit(Calls& calls, grpc::Status (Service::*method)(grpc::ClientContext*, const Change&, Outcome*), const Request& request) {
  Change change;
  if (const Status status = calls.login().ok() ? FromJson(request.body, &change) : calls.login(); !status.ok()) return ErrorResponse(status);
  change.set_operator_(kOperator);
  return Ask(calls, method, change);
}

Result<proto::EventsRequest> EventsOf(const Request& request) {
  proto::EventsRequest events;
  CAIRN_ASSIGN_OR_RETURN(const uint64_t after, Number(request, "after", 0));
  CAIRN_ASSIGN_OR_RETURN(const uint32_t max, SmallNumber(request, "max", 0));
  CAIRN_ASSIGN_OR_RETURN(const uint32_t newest, SmallNumber(request, "newest", 0));
  events.set_after(after);
  events.set_max_events(max);
  events.set_newest(newest);
  return events;
}

Result<proto::ExplainChunkRequest> ChunkOf(const Request& request) {
  proto::ExplainChunkRequest chunk;
  CAIRN_ASSIGN_OR_RETURN(const uint64_t id, Number(request, "chunk", 0));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t inode, Number(request, "inode", 0));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t index, Number(request, "index", 0));
  if ((id == 0) == (inode == 0)) return Status(StatusCode::kInvalidArgument, "give either 'chunk', or 'inode' and 'index'");
  chunk.set_chunk(id);
  chunk.set_inode(inode);
  chunk.set_index(index);
  return chunk;
}

Result<proto::BrowseRequest> BrowseOf(const Request& request) {
  proto::BrowseRequest browse;
  const auto path = request.query.find("path");
  CAIRN_ASSIGN_OR_RETURN(const uint64_t inode, Number(request, "inode", 0));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t cursor, Number(request, "cursor", 0));
  CAIRN_ASSIGN_OR_RETURN(const uint32_t max, SmallNumber(request, "max", 0));
  if (path != request.query.end()) {
    if (path->second.size() > kMaxPathBytes) return Status(StatusCode::kNameTooLong, "the path is too long");
    // Valid text may be a path that this API printed, which is encoded already.
    browse.set_path(IsUtf8(path->second) ? path->second : EncodeName(path->second));
  } else if (inode == 0) {
    return Status(StatusCode::kInvalidArgument, "give 'path' or 'inode'");
  }
  browse.set_inode(inode);
  browse.set_cursor(cursor);
  browse.set_max_entries(max);
  return browse;
}

Result<proto::ServerChunksRequest> ServerChunksOf(const Request& request) {
  proto::ServerChunksRequest chunks;
  CAIRN_ASSIGN_OR_RETURN(const uint32_t server, SmallNumber(request, "server", 0));
  chunks.set_server(server);
  return chunks;
}

// The pages have no parser of their own: {"value": bytes, bytes per second or seconds, "warning": text}.
Response ParseTypedValue(const Request& request) {
  const auto& query = request.query;
  if (query.count("rate") + query.count("duration") + query.count("size") != 1)
    return ErrorResponse(400, "give either 'rate' or 'duration' or 'size'");
  std::string warning;
  const QuantityOptions options{.warn = [&warning](const std::string& text) { warning = text; }};
  const auto value = query.contains("rate")   ? ParseRate(query.at("rate"), options)
                     : query.contains("size") ? ParseSize(query.at("size"), options)
                                              : ParseSeconds(query.at("duration"), options);
  if (!value.ok()) return ErrorResponse(value.status());
  Response response;
  response.body = nlohmann::json{{"value", std::to_string(*value)}, {"warning", warning}}.dump(
      -1, ' ', false, nlohmann::json::error_handler_t::replace);
  return response;
}

}  // namespace

struct Api::Route {
  const char* method;
  const char* path;
  Response (*handle)(Api& api, Calls& calls, const Request& request);
};

const std::vector<Api::Route>& Api::Routes() {
  static const std::vector<Route> routes = {
      {"GET", "/api/status", [](Api&, Calls& calls, const Request&) { return Ask(calls, &Stub::Status, proto::StatusRequest()); }},
      {"GET", "/api/capacity",
       [](Api&, Calls& calls, const Request&) {
         proto::StatusRequest request;
         request.set_with_history(true);
         auto status = calls.Call(&Stub::Status, request);
         if (!status.ok()) return ErrorResponse(status.status());
         nlohmann::json columns{{"t", nlohmann::json::array()}};
         for (const proto::CapacitySample& sample : status->history()) {
           columns["t"].push_back(sample.unix_seconds() * 1000);
           columns["raw_bytes"].push_back(sample.raw_bytes());
           columns["raw_free_bytes"].push_back(sample.raw_free_bytes());
           columns["chunk_bytes"].push_back(sample.chunk_bytes());
           columns["health"].push_back(sample.health());
         }
         Response response;
         response.body = columns.dump();
         return response;
       }},
      {"GET", "/api/masters",
       [](Api&, Calls& calls, const Request&) {
         return Ask(calls, &MastersStub::List, proto::ListMastersRequest());
       }},
      {"POST", "/api/handover",
       [](Api&, Calls& calls, const Request& request) { return Submit(calls, &MastersStub::Handover, request); }},
      {"POST", "/api/remove-master",
       [](Api&, Calls& calls, const Request& request) { return Submit(calls, &MastersStub::Remove, request); }},
      {"GET", "/api/sessions",
       [](Api&, Calls& calls, const Request&) {
         proto::SessionsRequest sessions;
         sessions.set_with_leases(true);
         return Ask(calls, &Stub::Sessions, sessions);
       }},
      {"GET", "/api/locks", [](Api&, Calls& calls, const Request&) { return Ask(calls, &Stub::Locks, proto::LocksRequest()); }},
      {"GET", "/api/activity", [](Api&, Calls& calls, const Request&) { return Ask(calls, &Stub::Activity, proto::ActivityRequest()); }},
      {"GET", "/api/rebalance",
       [](Api&, Calls& calls, const Request&) { return Ask(calls, &Stub::Rebalance, proto::RebalanceRequest()); }},
      {"GET", "/api/events",
       [](Api&, Calls& calls, const Request& request) {
         const auto events = EventsOf(request);
         return events.ok() ? Ask(calls, &Stub::Events, *events) : ErrorResponse(events.status());
       }},
      {"GET", "/api/chunk",
       [](Api&, Calls& calls, const Request& request) {
         const auto chunk = ChunkOf(request);
         return chunk.ok() ? Ask(calls, &Stub::ExplainChunk, *chunk) : ErrorResponse(chunk.status());
       }},
      {"GET", "/api/browse",
       [](Api&, Calls& calls, const Request& request) {
         const auto browse = BrowseOf(request);
         return browse.ok() ? Ask(calls, &Stub::Browse, *browse) : ErrorResponse(browse.status());
       }},
      {"GET", "/api/server-chunks",
       [](Api&, Calls& calls, const Request& request) {
         const auto chunks = ServerChunksOf(request);
         return chunks.ok() ? Ask(calls, &Stub::ServerChunks, *chunks) : ErrorResponse(chunks.status());
       }},
      {"GET", "/api/history",
       [](Api& api, Calls&, const Request& request) {
         const auto after = Number(request, "after", 0);
         if (!after.ok()) return ErrorResponse(after.status());
         const auto server = SmallNumber(request, "server", 0);
         if (!server.ok()) return ErrorResponse(server.status());
         Response response;
         response.body = api.history_->Columns(*after, *server == 0 ? std::nullopt : std::optional(*server)).dump();
         return response;
       }},
      {"GET", "/api/parse", [](Api&, Calls&, const Request& request) { return ParseTypedValue(request); }},
      {"GET", "/api/session", [](Api& api, Calls&, const Request& request) { return api.Session(request); }},
      {"POST", "/api/login", [](Api& api, Calls&, const Request& request) { return api.Login(request); }},
      {"POST", "/api/logout", [](Api& api, Calls&, const Request& request) { return api.Logout(request); }},
      {"POST", "/api/whatif",
       [](Api&, Calls& calls, const Request& request) {
         proto::WhatIfRequest what;
         const Status parsed = FromJson(request.body, &what);
         return parsed.ok() ? Ask(calls, &Stub::WhatIf, what, kLongPatience) : ErrorResponse(parsed);
       }},
      {"POST", "/api/server",
       [](Api&, Calls& calls, const Request& request) {
         proto::ChangeServerRequest change;
         Status status = FromJson(request.body, &change);
         if (status.ok() && !change.preview()) status = calls.login();
         if (!status.ok()) return ErrorResponse(status);
         change.set_operator_(kOperator);
         const auto changed = calls.Call(&Stub::ChangeServer, change, kLongPatience);
         if (!changed.ok()) return ErrorResponse(changed.status());
         // A preview that would be refused is an answer like others: it says why.
         if (status = FromProto(changed->status()); !status.ok()) return ErrorResponse(status);
         return Answer(*changed);
       }},
      {"POST", "/api/evict", [](Api&, Calls& calls, const Request& request) { return Submit(calls, &Stub::EvictSession, request); }},
      {"GET", "/api/volumes", [](Api&, Calls& calls, const Request&) { return Ask(calls, &Stub::Volumes, proto::VolumesRequest()); }},
      {"POST", "/api/volumes", [](Api&, Calls& calls, const Request& request) { return Submit(calls, &Stub::Volumes, request); }},
      {"GET", "/api/snapshots",
       [](Api&, Calls& calls, const Request& request) {
         const auto volume = Number(request, "volume", 0);
         if (!volume.ok()) return ErrorResponse(volume.status());
         proto::SnapshotsRequest list;
         list.set_volume(*volume);
         return Ask(calls, &Stub::Snapshots, list);
       }},
      {"POST", "/api/snapshots", [](Api&, Calls& calls, const Request& request) { return Submit(calls, &Stub::Snapshots, request); }},
      {"GET", "/api/quotas", [](Api&, Calls& calls, const Request&) { return Ask(calls, &Stub::Quotas, proto::QuotasRequest()); }},
      {"POST", "/api/quotas", [](Api&, Calls& calls, const Request& request) { return Submit(calls, &Stub::Quotas, request); }},
      {"GET", "/api/identities",
       [](Api&, Calls& calls, const Request&) {
         proto::SecurityRequest list;
         list.set_action(proto::SecurityRequest::LIST_IDENTITIES);
         return Ask(calls, &Stub::Security, list);
       }},
      {"GET", "/api/machines",
       [](Api&, Calls& calls, const Request&) {
         proto::SecurityRequest list;
         list.set_action(proto::SecurityRequest::LIST_MACHINES);
         return Ask(calls, &Stub::Security, list);
       }},
      {"GET", "/api/s3-keys",
       [](Api&, Calls& calls, const Request&) {
         proto::SecurityRequest list;
         list.set_action(proto::SecurityRequest::LIST_S3_KEYS);
         return Ask(calls, &Stub::Security, list);
       }},
      {"POST", "/api/security", [](Api&, Calls& calls, const Request& request) { return Submit(calls, &Stub::Security, request); }},
      {"GET", "/api/trash",
       [](Api&, Calls& calls, const Request& request) {
         const auto after = Number(request, "after", 0);
         if (!after.ok()) return ErrorResponse(after.status());
         proto::TrashRequest list;
         list.set_after(*after);
         return Ask(calls, &Stub::Trash, list);
       }},
      {"POST", "/api/trash", [](Api&, Calls& calls, const Request& request) { return Submit(calls, &Stub::Trash, request); }},
      {"GET", "/api/rollbacks",
       [](Api&, Calls& calls, const Request& request) {
         const auto after = Number(request, "after", 0);
         if (!after.ok()) return ErrorResponse(after.status());
         proto::RollbacksRequest list;
         list.set_after(*after);
         return Ask(calls, &Stub::Rollbacks, list);
       }},
      {"POST", "/api/rebalance",
       [](Api&, Calls& calls, const Request& request) {
         proto::RebalanceRequest change;
         Status status = FromJson(request.body, &change);
         const bool looks = change.action() == proto::REBALANCE_PLAN || change.action() == proto::REBALANCE_STATUS;
         if (status.ok() && !looks) status = calls.login();
         if (!status.ok()) return ErrorResponse(status);
         change.set_operator_(kOperator);
         return Ask(calls, &Stub::Rebalance, change, kLongPatience);
       }},
  };
  return routes;
}

Api::Api(ApiOptions options, std::shared_ptr<grpc::Channel> master, const History* history, const Clock* clock)
    : options_(std::move(options)),
      history_(history),
      logins_(options_.token, clock, options_.also_accepts),
      master_(std::move(master)) {}

Api::~Api() = default;

bool Api::ReadStatus(proto::StatusResponse* status) {
  auto response = Calls(*this, Visitor()).Call(&Stub::Status, {});
  if (response.ok()) *status = *std::move(response);
  return response.ok();
}

Result<Visitor> Api::Identify(const Request& request) {
  if (request.authorization.starts_with(kBearer)) {
    CAIRN_RETURN_IF_ERROR(logins_.CheckToken(request.authorization.substr(sizeof(kBearer) - 1)));
    return Visitor{.with_token = true};
  }
  CAIRN_ASSIGN_OR_RETURN(Visitor visitor, logins_.Check(request.session));
  CAIRN_RETURN_IF_ERROR(options_.access.name_of(visitor.caller).status());
  return visitor;
}

Result<std::string> Api::RedeemCode(const std::string& code) {
  proto::ConsoleLoginRequest redeem;
  redeem.set_code(code);
  CAIRN_ASSIGN_OR_RETURN(const auto login, Calls(*this, Visitor{.with_token = true}).Call(&Stub::ConsoleLogin, redeem));
  CAIRN_RETURN_IF_ERROR(FromProto(login.status()));
  return logins_.Open({.caller = login.caller(), .with_token = login.with_token()});
}

Response Api::Login(const Request& request) {
  const auto json = nlohmann::json::parse(request.body, nullptr, false);
  if (!json.is_object() || !json.contains("token") || !json["token"].is_string())
    return ErrorResponse(400, "a login is {\"token\": \"...\"}");
  const auto token = json["token"].get<std::string>();
  const auto secret = token.size() == kLoginCodeDigits ? RedeemCode(token) : logins_.Login(token);
  if (!secret.ok()) return ErrorResponse(secret.status());
  CAIRN_LOG(Info, "console: an administrator logged in");
  Response response;
  response.body = nlohmann::json{{"logged_in", true}, {"session", *secret}}.dump();
  return response;
}

Response Api::Logout(const Request& request) {
  logins_.Logout(request.session);
  Response response;
  response.body = nlohmann::json{{"logged_in", false}}.dump();
  return response;
}

Response Api::Session(const Request& request) {
  const auto visitor = logins_.Check(request.session);
  const Result<std::string> name = visitor.ok() ? options_.access.name_of(visitor->caller) : visitor.status();
  nlohmann::json session{{"logged_in", name.ok()}, {"login_to_read", options_.login_to_read}};
  if (name.ok() && !name->empty()) session["name"] = *name;
  Response response;
  response.body = JsonText(std::move(session), -1);
  return response;
}

Response Api::Handle(const Request& request) {
  if (const Status host = CheckHost(request, options_.hosts); !host.ok()) return ErrorResponse(host);
  bool known = false;
  for (const Route& route : Routes()) {
    if (request.path != route.path) continue;
    known = true;
    if (request.method != route.method) continue;
    if (request.method != "GET") {
      if (const Status origin = CheckSameOrigin(request); !origin.ok()) return ErrorResponse(origin);
    } else if (!request.fetch_site.empty() && request.fetch_site != "same-origin" && request.fetch_site != "none") {
      return ErrorResponse(403, "a request from another site (" + request.fetch_site + ") is not answered");
    }
    const bool about_login = request.path == "/api/session" || request.path == "/api/login" || request.path == "/api/logout";
    Calls calls(*this, Identify(request));
    if (options_.login_to_read && !about_login && !calls.login().ok()) return ErrorResponse(calls.login());
    return route.handle(*this, calls, request);
  }
  if (known) return ErrorResponse(405, request.path + " is not for " + request.method);
  return ErrorResponse(404, "there is no " + request.path);
}

}  // namespace cairn::master::console
