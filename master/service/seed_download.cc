#include "master/service/seed_download.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "master/service/generated_services.h"
#include "master/service/peer_channel.h"

namespace cairn::master {
namespace {

constexpr int64_t kLiveSourceSilenceNanos = 20 * kNanosPerSecond;
constexpr int64_t kLostSourceSilenceNanos = 2 * kNanosPerSecond;

Uuid ClusterOfLog(const ReplicationView& view) {
  Uuid cluster;
  return Uuid::Parse(view.identity.cluster(), &cluster) ? cluster : Uuid();
}

}  // namespace

SeedDownload::SeedDownload(std::string source, const ReplicationView& view,
                           const std::string& store_directory, const MetaStore& own, const Clock& clock,
                           std::shared_ptr<net::LinkSecurity> security)
    : source_(std::move(source)),
      clock_(clock),
      security_(std::move(security)),
      call_(std::make_unique<grpc::ClientContext>()),
      receiver_(store_directory, ClusterOfLog(view), view.end.log_id()),
      outcome_(std::async(std::launch::async,
                          [this, secret = view.identity.peer_secret(), &own] { return Copy(secret, own); })) {
}

SeedDownload::~SeedDownload() { Cancel(); }

void SeedDownload::Cancel() {
  if (!cancelled_.exchange(true)) call_->TryCancel();
}

std::optional<Status> SeedDownload::Poll(const ReplicationView& view) {
  if (outcome_.wait_for(std::chrono::seconds(0)) == std::future_status::ready) {
    const Status outcome = outcome_.get();
    return outcome.ok() ? outcome : outcome.WithContext("copying the metadata from " + source_);
  }
  const bool live = std::ranges::count(view.seed_sources, source_) != 0;
  const int64_t since_ns = waits_since_ns_;
  if (since_ns != 0 &&
      clock_.NowNanos() - since_ns > (live ? kLiveSourceSilenceNanos : kLostSourceSilenceNanos))
    Cancel();
  return std::nullopt;
}

std::string SeedDownload::Progress() const {
  return fmt::format("{} MiB copied from {}", bytes_ >> 20, source_);
}

Status SeedDownload::Copy(const std::string& secret, const MetaStore& own) {
  CAIRN_ASSIGN_OR_RETURN(const auto channel,
                         ConnectToMaster(source_, security_, [this] { return cancelled_.load(); }));
  proto::SeedRequest request;
  request.set_secret(secret);
  proto::MasterService::Stub stub(channel);
  waits_since_ns_ = clock_.NowNanos();
  const auto pieces = stub.Seed(call_.get(), request);
  Status stored;
  for (proto::SeedPiece piece; stored.ok() && pieces->Read(&piece);) {
    waits_since_ns_ = 0;
    stored = receiver_.Add(piece.data());
    bytes_ = receiver_.received_bytes();
    waits_since_ns_ = clock_.NowNanos();
  }
  if (!stored.ok()) Cancel();
  const grpc::Status sent = pieces->Finish();
  CAIRN_RETURN_IF_ERROR(stored);
  if (!sent.ok()) return {StatusCode::kUnavailable, cancelled_ ? "it stopped sending" : sent.error_message()};
  return receiver_.Finish(&own);
}

}  // namespace cairn::master
