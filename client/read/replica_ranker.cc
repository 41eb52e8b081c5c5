#include "client/read/replica_ranker.h"

#include <utility>

namespace cairn::client {
namespace {

using replication::ReadCandidate;

constexpr int64_t kLateAtLeastNanos = 20 * kNanosPerMilli;
constexpr int64_t kSuspectNanos = 5 * kNanosPerSecond;

}  // namespace

ReplicaRanker::ReplicaRanker(InodeId inode, const FileDataOptions& options, const Clock& clock,
                             const ServerDirectory& servers, Transport& transport)
    : inode_(inode), options_(options), clock_(clock), servers_(servers), transport_(transport) {}

std::vector<ServerId> ReplicaRanker::Rank(const std::vector<ServerId>& servers, ChunkId chunk) const {
  std::vector<ReadCandidate> candidates;
  candidates.reserve(servers.size());
  const int64_t now = clock_.NowNanos();
  for (ServerId server : servers) {
    ReadCandidate candidate = servers_.AsCandidate(server, options_, now);
    const MutexLock lock(mu_);
    const auto suspect = suspect_until_ns_.find(server);
    candidate.suspect |= suspect != suspect_until_ns_.end() && now < suspect->second;
    candidates.push_back(candidate);
  }
  // The ids of small files rise in step, so their XOR would take few values.
  return replication::RankReplicas(std::move(candidates), chunk.value() + inode_.value());
}

void ReplicaRanker::Suspect(ServerId server) {
  const MutexLock lock(mu_);
  suspect_until_ns_[server] = clock_.NowNanos() + kSuspectNanos;
}

int64_t ReplicaRanker::UsualNanos(const std::vector<ServerId>& servers, ServerId without) const {
  int64_t usual = 0;
  for (ServerId server : servers) {
    if (server == without) continue;
    const int64_t rtt = transport_.Outstanding(server).smoothed_rtt_ns;
    if (rtt != 0 && (usual == 0 || rtt < usual)) usual = rtt;
  }
  return usual;
}

void ReplicaRanker::NoteAnswer(ServerId server, const std::vector<ServerId>& servers, int64_t took_ns) {
  ServerTrust& trust = servers_.trust();
  if (took_ns < kLateAtLeastNanos) return trust.Answered(server, clock_.NowNanos());
  const int64_t usual = UsualNanos(servers, server);
  if (took_ns > kHedgeUsualTimes * usual) trust.AnsweredLate(server, clock_.NowNanos());
}

}  // namespace cairn::client
