#include "master/replication/witness.h"

#include <algorithm>
#include <utility>

#include "common/log.h"
#include "master/replication/log_position.h"

namespace cairn::master {

bool ListsTail(const proto::LogHead& head, uint64_t id) {
  return std::ranges::any_of(head.witnesses(),
                             [id](const proto::LogWitness& each) { return each.tail() == id; });
}

Witness::Witness(TailDisk* disk, LogRules rules, size_t blocks)
    : disk_(*disk), rules_(rules), blocks_(blocks), id_(disk->Id()) {
  const Result<std::string> file = disk_.ReadAll();
  contents_ = DecodeTail(file.ok() ? *file : "", blocks_, rules_);
  // Another write at that place could mix with the sectors of the torn one.
  if (contents_.torn) problem_ = "the last write to its tail was torn";
  if (contents_.damaged) problem_ = id_ == 0 ? "it has no tail yet" : "its tail is damaged";
  if (!file.ok()) problem_ = file.status().message();
}

Status Witness::CheckOpen(const proto::TailPiece& piece) const {
  if (!problem_.empty()) return {StatusCode::kIoError, problem_};
  if (open_for_ && open_for_->epoch() == piece.epoch() && open_for_->end().log_id() == piece.log_id())
    return Status::Ok();
  return {StatusCode::kFenced, "it does not see this leader in etcd"};
}

Status Witness::Reserve(const proto::TailRequest& request, TailRecord* record, std::string* blocks) {
  CAIRN_RETURN_IF_ERROR(CheckOpen(request.piece()));
  if (disk_busy_) return {StatusCode::kBusy, "its disk is busy"};
  *record = {contents_.next_serial, request.piece()};
  *blocks = EncodeTailRecord(*record, contents_.layout);
  const uint64_t next = record->serial + blocks->size() / TailDisk::kBlockBytes;
  if (next - record->serial > blocks_ / 2) return {StatusCode::kNoSpace, "the piece is too large"};
  for (auto& records = contents_.records; !records.empty() && records.front().serial + blocks_ < next;
       records.pop_front()) {
    const bool needed = CheckOpen(records.front().piece).ok() && records.front().end() > request.logged();
    if (needed && rules_.Hold(LogRule::kPiecesStayUntilLogged))
      return {StatusCode::kNoSpace, "its tail is full"};
  }
  contents_.next_serial = next;
  disk_busy_ = true;
  return Status::Ok();
}

Status Witness::WriteBlocks(uint64_t serial, std::string_view blocks) {
  const size_t room = (blocks_ - serial % blocks_) * TailDisk::kBlockBytes;
  CAIRN_RETURN_IF_ERROR(disk_.Write(serial % blocks_ * TailDisk::kBlockBytes, blocks.substr(0, room)));
  if (blocks.size() > room) CAIRN_RETURN_IF_ERROR(disk_.Write(0, blocks.substr(room)));
  return rules_.Hold(LogRule::kSyncBeforeConfirming) ? disk_.Sync() : Status::Ok();
}

proto::TailReply Witness::Accept(const proto::TailRequest& request) {
  proto::TailReply reply;
  TailRecord record;
  std::string blocks;
  {
    const MutexLock lock(mu_);
    reply.set_refusal(Reserve(request, &record, &blocks).message());
  }
  if (!reply.refusal().empty()) return reply;
  const Status written = WriteBlocks(record.serial, blocks);
  const MutexLock lock(mu_);
  disk_busy_ = false;
  if (!written.ok()) problem_ = written.ToString();
  contents_.records.push_back(std::move(record));
  reply.set_refusal(CheckOpen(request.piece()).message());  // it may have been sealed meanwhile
  if (reply.refusal().empty()) reply.set_tail(id_);
  return reply;
}

void Witness::Observe(const LogState& state) {
  const MutexLock lock(mu_);
  secret_ = state.identity->peer_secret();
  const bool changed = seen_head_
                           ? seen_head_ != state.head.bytes || !rules_.Hold(LogRule::kOpenOnChangedHead)
                           : !rules_.Hold(LogRule::kWitnessStartsSealed);
  seen_head_ = state.head.bytes;
  if (changed) open_for_ = state.head.value;
  if (!state.exists() || state.head->resigned()) open_for_.reset();
}

void Witness::Lead(const proto::LogHead& head) {
  const MutexLock lock(mu_);
  open_for_ = head;
}

void Witness::Seal() {
  const MutexLock lock(mu_);
  if (rules_.Hold(LogRule::kSealBeforeReading)) open_for_.reset();
}

Witness::Pieces Witness::After(const proto::LogPosition& position, uint64_t epoch) const {
  const MutexLock lock(mu_);
  Pieces found{.epoch = epoch};
  for (const TailRecord& record : contents_.records) {
    if (record.piece.log_id() != position.log_id()) continue;
    if (epoch == 0 && record.piece.offset() == LogOffset(position)) found = {.epoch = record.piece.epoch()};
    if (record.piece.epoch() != found.epoch && rules_.Hold(LogRule::kPiecesOfThisEpoch)) continue;
    if (record.piece.offset() == LogOffset(position) + found.data.size()) found.data += record.piece.data();
    found.newest_end = std::max(found.newest_end, record.end());
  }
  return found;
}

void Witness::CheckFile() {
  const uint64_t present = disk_.Id();
  const MutexLock lock(mu_);
  if (problem_.empty() && present != id_) problem_ = "its tail was removed, truncated or replaced";
}

void Witness::Renew(const proto::LogHead& head, TailLayout layout) {
  {
    const MutexLock lock(mu_);
    if (problem_.empty() && contents_.layout != layout) problem_ = "its tail is of another feature level";
    // The head must have been read after the last confirmation.
    if (!std::exchange(problem_seen_, !problem_.empty()) || !head.witnesses().empty() ||
        std::exchange(disk_busy_, true))
      return;
  }
  const Status formatted = disk_.Format(EmptyTail(blocks_, layout));
  const uint64_t id = disk_.Id();
  const MutexLock lock(mu_);
  disk_busy_ = problem_seen_ = false;
  if (formatted.ok()) CAIRN_LOG(Info, "this master has made a new tail: {}", problem_);
  if (!formatted.ok() && problem_ != formatted.message())
    CAIRN_LOG(Warning, "this master cannot make its tail: {}", formatted.message());
  problem_ = formatted.message();
  contents_ = {.next_serial = blocks_, .layout = layout};
  id_ = id;
}

proto::TailReport Witness::Report() const {
  const MutexLock lock(mu_);
  proto::TailReport report;
  report.set_id(id_);
  report.set_problem(problem_);
  report.set_damaged(contents_.damaged);
  if (!contents_.records.empty()) {
    report.set_epoch(contents_.records.back().piece.epoch());
    report.set_end(contents_.records.back().end());
    report.set_offset(contents_.records.back().piece.offset());
    report.set_log_id(contents_.records.back().piece.log_id());
  }
  return report;
}

std::string Witness::secret() const {
  const MutexLock lock(mu_);
  return secret_;
}

}  // namespace cairn::master
