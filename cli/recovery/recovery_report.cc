#include "cli/recovery/recovery_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <numeric>

#include "cli/core/format.h"
#include "common/escape.h"

namespace cairn::cli {
namespace {

// In JSON: do not change the texts.
constexpr std::array kSourceKindNames{"store", "copy", "backup"};
constexpr std::array kMasterStateNames{"silent", "running", "running", "serving"};
constexpr std::array kRecoveryMethodNames{"refuse", "resume",    "accept-copied-tails",
                                          "start",  "roll-back", "restore"};

std::string SourceTime(const proto::StoreSurvey& survey) {
  return survey.unix_seconds() == 0 ? "" : IsoTime({.seconds = survey.unix_seconds()});
}

std::string SourceRow(const char* kind, const proto::StoreSurvey& survey, const std::string& place,
                      std::string remark) {
  if (remark.empty()) remark = survey.out_of_date() ? "out of date" : survey.problem();
  return fmt::format("  {:<6}  {:<19}  {:>9}  {}{}\n", kind, SourceTime(survey),
                     survey.log_index() == 0 ? "" : std::to_string(survey.log_index()), EscapeLine(place),
                     remark.empty() ? "" : " (" + EscapeLine(remark) + ")");
}

std::string SourceTable(const RecoveryFacts& facts, const RecoveryPlan& plan) {
  constexpr int kRowsOfOneKind = 3;
  std::vector<size_t> order(facts.sources.size());
  std::iota(order.begin(), order.end(), 0);
  std::ranges::stable_sort(order, {}, [&](size_t index) {
    return std::pair(facts.sources[index].kind, -facts.sources[index].survey.unix_seconds());
  });
  std::string rows;
  std::array<int, kSourceKindNames.size()> shown{};
  int hidden = 0;
  for (const size_t index : order) {
    const RecoverySource& source = facts.sources[index];
    if (++shown[source.kind] > kRowsOfOneKind && source.kind != RecoverySource::kStore &&
        plan.source != index) {
      ++hidden;
      continue;
    }
    rows += SourceRow(kSourceKindNames[source.kind], source.survey, source.survey.path(),
                      WhyUnusable(facts, source));
  }
  for (const OtherMaster& master : facts.masters) {
    if (master.store) rows += SourceRow("store", *master.store, "on " + master.name, "");
  }
  if (hidden != 0) rows += fmt::format("  and {} older ones\n", hidden);
  return rows.empty() ? ""
                      : fmt::format("  {:<6}  {:<19}  {:>9}  PLACE\n{}", "FOUND", "TIME", "CHANGES", rows);
}

nlohmann::json SourceJson(const RecoveryFacts& facts, const RecoverySource& source) {
  const proto::StoreSurvey& survey = source.survey;
  const std::string problem = WhyUnusable(facts, source);
  return {{"kind", kSourceKindNames[source.kind]},
          {"path", survey.path()},
          {"cluster", survey.cluster()},
          {"epochs", std::to_string(survey.epochs())},  // beyond what a double holds
          {"log_index", survey.log_index()},
          {"unix_seconds", survey.unix_seconds()},
          {"out_of_date", survey.out_of_date()},
          {"usable", problem.empty()},
          {"problem", problem.empty() ? survey.problem() : problem}};
}

}  // namespace

std::string SourceTitle(const RecoverySource& source) {
  return fmt::format("the {} {}", kSourceKindNames[source.kind], source.survey.path());
}

std::string RecoveryText(const RecoveryFacts& facts, const RecoveryPlan& plan) {
  if (plan.method == RecoveryPlan::kResume) return "An interrupted recovery goes on.\n";
  std::string text = SourceTable(facts, plan);
  if (plan.method == RecoveryPlan::kRefuse) return text;
  if (plan.source) {
    const RecoverySource& source = facts.sources[*plan.source];
    text += fmt::format("The cluster goes on from {}{}.\n", EscapeLine(SourceTitle(source)),
                        plan.method == RecoveryPlan::kRestore ? ", of " + SourceTime(source.survey)
                        : plan.method == RecoveryPlan::kStart ? ", as it is"
                                                              : "");
  }
  for (const std::string& loss : plan.losses) text += EscapeLine(loss) + "\n";
  return text;
}

nlohmann::json RecoveryJson(const RecoveryFacts& facts, const RecoveryPlan& plan) {
  nlohmann::json sources = nlohmann::json::array();
  for (const RecoverySource& source : facts.sources) sources.push_back(SourceJson(facts, source));
  nlohmann::json masters = nlohmann::json::array();
  for (const OtherMaster& master : facts.masters)
    masters.push_back(
        {{"name", master.name}, {"host", master.host}, {"state", kMasterStateNames[master.state]}});
  return {{"method", kRecoveryMethodNames[plan.method]},
          {"source", plan.source ? sources[*plan.source] : nlohmann::json()},
          {"sources", sources},
          {"masters", masters},
          {"copy_places", facts.copy_places},
          {"losses", plan.losses}};
}

Status RecoveryVerdict(const RecoveryPlan& plan) {
  if (plan.method != RecoveryPlan::kRefuse) return Status::Ok();
  std::string lines;
  for (const std::string& refusal : plan.refusals) lines += EscapeLine(refusal) + "\n";
  return {StatusCode::kFailedPrecondition, lines + "nothing was changed"};
}

}  // namespace cairn::cli
