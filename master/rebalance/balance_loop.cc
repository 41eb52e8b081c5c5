#include "master/rebalance/balance_loop.h"

#include <algorithm>
#include <utility>

namespace cairn::master {
namespace {

constexpr int kMostBalancePasses = 10;
constexpr int64_t kSurveyPeriodNanos = 60 * kNanosPerSecond;

}  // namespace

BalanceLoop::BalanceLoop(const MetaReader& meta, const ServerRegistry& servers, const MoveLedger& ledger,
                         BalanceScope scope, double threshold_percent)
    : meta_(meta),
      servers_(servers),
      ledger_(ledger),
      scope_(std::move(scope)),
      threshold_percent_(threshold_percent),
      finder_(meta, servers) {}

std::vector<BalanceServer> BalanceLoop::Reports(const BalanceScope& part) {
  std::vector<BalanceServer> servers = part.Servers(servers_);
  ledger_.AddTo(&servers);
  // A removed copy is neither used nor free until its space is reclaimed, so a server that gives seems to
  // shrink.
  for (BalanceServer& server : servers) {
    uint64_t& largest = capacities_[{part.storage_class(), server.place.server, server.disks}];
    server.capacity_bytes = largest = std::max(largest, server.capacity_bytes);
  }
  return servers;
}

bool BalanceLoop::Balanced() {
  return std::ranges::all_of(parts_, [this](const BalanceScope& part) {
    return BalanceModel(Reports(part), threshold_percent_).Balanced();
  });
}

void BalanceLoop::BeginPass(int64_t now_ns) {
  parts_ = scope_.Parts(meta_, servers_);
  part_ = 0;
  moved_ = false;
  limited_by_.clear();
  if (++passes_ <= kMostBalancePasses) return BeginPart(now_ns);
  if (!Balanced())
    limited_by_ = "files are written and deleted faster than moves even them out; raise the threshold";
}

void BalanceLoop::BeginPart(int64_t now_ns) {
  survey_.reset();
  forecasts_.clear();
  model_.emplace(Reports(part()), threshold_percent_);
  finder_.Rewind();
  next_survey_ns_ = now_ns;
}

void BalanceLoop::Update(int64_t now_ns, bool at_rest) {
  if (!model_ && (passes_ == 0 || (limited_by_.empty() && !Balanced()))) BeginPass(now_ns);
  while (model_) {
    const std::vector<BalanceServer> reports = Reports(part());
    if (!model_->SameServers(reports)) BeginPart(now_ns);
    model_->Update(reports);
    const bool surveys = now_ns >= next_survey_ns_ && !survey_ && !model_->Balanced();
    if (surveys) survey_.emplace(meta_, finder_, part(), &*model_);
    UpdateForecasts(surveys);
    if (survey_) next_survey_ns_ = now_ns + kSurveyPeriodNanos;
    if (survey_ || !at_rest || model_->Source()) return;
    if (limited_by_.empty() && !BalanceModel(reports, threshold_percent_).Balanced())
      limited_by_ = model_->LimitedBy();
    model_.reset();
    if (++part_ < parts_.size()) {
      BeginPart(now_ns);
    } else if (moved_ || (limited_by_.empty() && !Balanced())) {
      BeginPass(now_ns);
    }
  }
}

void BalanceLoop::UpdateForecasts(bool anew) {
  if (anew) forecasts_.clear();
  for (size_t later = part_ + 1; later < parts_.size(); ++later) {
    const std::vector<BalanceServer> reports = Reports(parts_[later]);
    if (forecasts_.contains(later) && forecasts_.at(later).model.SameServers(reports)) {
      forecasts_.at(later).model.Update(reports);
      continue;
    }
    forecasts_.erase(later);
    Forecast& forecast = forecasts_.emplace(later, Forecast{{reports, threshold_percent_}}).first->second;
    forecast.survey.emplace(meta_, finder_, parts_[later], &forecast.model);
  }
}

std::optional<uint64_t> BalanceLoop::BytesLeft() {
  if (!model_) return 0;
  if (survey_ && !model_->surveyed()) return std::nullopt;
  uint64_t of_classes = model_->Source() ? model_->BytesToBalance() : 0;
  uint64_t of_all = 0;
  for (const auto& [later, forecast] : forecasts_) {
    if (forecast.survey) return std::nullopt;
    (later + 1 == parts_.size() ? of_all : of_classes) += forecast.model.BytesToBalance();
  }
  // The last part compares all disks, so the moves of the classes count towards it.
  return std::max(of_classes, of_all);
}

bool BalanceLoop::Survey() {
  if (!model_) return false;
  for (auto& [later, forecast] : forecasts_) {
    if (!forecast.survey) continue;
    if (!forecast.survey->Step()) forecast.survey.reset();
    return true;
  }
  if (!survey_) return false;
  if (survey_->Step()) return true;
  survey_.reset();
  // Writes push a server at the edge of the threshold over it again, so each pass aims a little further
  // inside.
  if (!model_->AtGoals())
    model_->set_threshold_percent(threshold_percent_ * std::max(0.5, 1 - 0.1 * (passes_ - 1)));
  return true;
}

}  // namespace cairn::master
