#include "client/read/replica_tally.h"

#include <algorithm>
#include <cstring>
#include <string_view>

#include "common/checksum.h"
#include "common/replication/content_vote.h"

namespace cairn::client {

ReplicaTally TallyReplicas(const std::vector<ReplicaContent>& replicas, TallyRule rule, uint64_t offset,
                           std::span<std::byte> out) {
  ReplicaTally tally;
  std::vector<replication::ContentBallot> ballots;
  for (size_t done = 0; done < out.size();) {
    const uint64_t block = (offset + done) / kBlockBytes;
    const uint64_t begin = block * kBlockBytes;
    const size_t length = std::min<uint64_t>(out.size() - done, begin + kBlockBytes - (offset + done));
    ballots.clear();
    for (const ReplicaContent& replica : replicas) {
      if (replica.bad_blocks.contains(block)) {
        tally.findings.bad_checksums.emplace(replica.server, begin);
      } else if (!replica.damaged) {
        ballots.push_back({replica.server, std::string_view(replica.bytes).substr(done, length)});
      }
    }
    const size_t possible = rule.members - (replicas.size() - ballots.size());
    const size_t needed = std::max(std::min(rule.wanted, possible), std::min<size_t>(2, rule.members));
    const replication::ContentVote vote = replication::VoteOnContent(ballots, rule.members);
    for (const ServerId server : vote.outvoted) tally.findings.outvoted.emplace(server, begin);
    if (!vote.winner && !ballots.empty() && !tally.findings.undecided) tally.findings.undecided = begin;
    if (vote.winner && ballots.size() >= needed) {
      std::memcpy(out.data() + done, vote.winner->data(), length);
    } else {
      tally.complete = false;
    }
    done += length;
  }
  tally.dispute = tally.findings.undecided && replicas.size() == rule.members;
  return tally;
}

}  // namespace cairn::client
