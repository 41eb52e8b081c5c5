#include "tests/sim/service/transaction_user.h"

#include <fmt/format.h>

#include <cstdlib>

namespace cairn::sim::service {
namespace {

std::string ContentOfAttempt(size_t attempt) { return std::to_string(attempt) + " committed"; }

// As a program that knows nothing of transactions, through the client's caches.
Result<std::string> ReadPlainly(const App& app, const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, client::ResolvePath(app.client, app.caller, path, true));
  CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, app.client.Open(app.caller, entry.attr.inode, {}));
  std::string content(100, '\0');
  const Result<size_t> bytes = app.client.Read(handle, 0, std::as_writable_bytes(std::span(content)));
  CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
  CAIRN_RETURN_IF_ERROR(bytes.status());
  return content.substr(0, *bytes);
}

}  // namespace

void TransactionUser::Step(const App& app) {
  if (site_.world.Chance(400)) return void(site_.Note(app, "read of the pair", Verify(app)));
  const uint64_t least_depth = chain_.rbegin()->first;
  const auto found = app.client.transactions()->Get(app.caller, paths_[0]);
  if (site_.Note(app, "get", found.status()))
    (void)Commit(app, found->version, Observe(app, found->content, least_depth) + 1);
}

Status TransactionUser::Commit(const App& app, const client::FileVersion& expected, uint64_t depth) {
  using Kind = client::TransactionStep::Kind;
  const size_t attempt = attempts_.size();
  attempts_.push_back({depth});
  const client::TransactionStep steps[] = {
      {.kind = Kind::kRequireVersion, .path = paths_[0], .version = expected},
      {Kind::kPut, paths_[0], ContentOfAttempt(attempt)},
      {Kind::kPut, paths_[1], ContentOfAttempt(attempt)}};
  Status status = app.client.transactions()->Commit(app.caller, steps, nullptr).status();
  if (site_.Note(app, fmt::format("transaction {} at depth {}", attempt, depth), status)) {
    if (depth > 0) site_.world.Mark("a transaction was committed");
    NoteCommitted(attempt);
  } else if (status.code() != StatusCode::kMayHaveCommitted) {
    if (status.code() == StatusCode::kConflict) site_.world.Mark("a transaction met a conflict");
    attempts_[attempt].refused = true;
    if (chain_.contains(depth) && chain_[depth] == attempt) NoteCommitted(attempt);
  }
  return status;
}

void TransactionUser::NoteCommitted(size_t attempt) {
  const size_t first = chain_.try_emplace(attempts_[attempt].depth, attempt).first->second;
  if (first != attempt)
    site_.Require("transactions", fmt::format("{} and {} both replaced one version", first, attempt));
  if (attempts_[attempt].refused)
    site_.Require("transactions", fmt::format("{} was refused, but took effect", attempt));
}

uint64_t TransactionUser::Observe(const App& app, const std::string& content, uint64_t least_depth) {
  const size_t attempt = std::strtoull(content.c_str(), nullptr, 10);
  if (attempt >= attempts_.size() || content != ContentOfAttempt(attempt)) {
    site_.Require("transactions",
                  fmt::format("{} reads {} bytes that no transaction stored", app.name(), content.size()));
    return least_depth;
  }
  if (attempts_[attempt].depth < least_depth)
    site_.Require("transactions", fmt::format("{} reads what {} stored, although {} had replaced it",
                                              app.name(), attempt, chain_[least_depth]));
  // What the master has shown but not answered, a power cut may undo.
  const auto known = chain_.find(attempts_[attempt].depth);
  const bool tentative =
      site_.timeline.master_may_forget && (known == chain_.end() || known->second != attempt);
  if (site_.Judge(Checked::kTransactions, ExcuseIf(tentative, Excuse::kMasterMayForget)))
    NoteCommitted(attempt);
  return attempts_[attempt].depth;
}

Status TransactionUser::Verify(const App& app) {
  const uint64_t first = site_.world.Random(2);
  for (const uint64_t side : {first, 1 - first}) {
    const uint64_t least_depth = chain_.rbegin()->first;
    CAIRN_ASSIGN_OR_RETURN(const std::string content, ReadPlainly(app, paths_[side]));
    Observe(app, content, least_depth);
  }
  return Status::Ok();
}

}  // namespace cairn::sim::service
