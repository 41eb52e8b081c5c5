#include "client/replicas/replica_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/escape.h"
#include "common/net/address.h"
#include "proto/cairn/compare.pb.h"

namespace cairn::client {
namespace {

ReplicaDifference WithVerdict(ReplicaDifference difference, const Result<std::set<ServerId>>& repairing) {
  difference.repairing = repairing.ok() && repairing->contains(difference.server);
  std::string verdict = "it is being repaired";
  if (!repairing.ok()) {
    verdict = "its repair is not confirmed: " + repairing.status().message();
  } else if (!difference.repairing) {
    verdict = "the master finds it intact now";
  }
  difference.message =
      fmt::format("the replica of chunk {} on {} {} at byte {} of the file; {}", ToString(difference.chunk),
                  ToString(difference.server),
                  difference.bad_checksum ? "fails its checksum" : "differs from the majority",
                  difference.offset, verdict);
  return difference;
}

ReplicaLocation LocateReplica(const ServerDirectory& servers, ServerId server) {
  const std::optional<ServerEntry> entry = servers.Find(server);
  if (!entry) return {.server = server};
  const Result<net::HostPort> address = net::ParseHostPort(entry->address);
  return {.server = server,
          .address = entry->address,
          .host = address.ok() ? address->host : "",
          .rack = DecodeName(entry->rack),
          .zone = DecodeName(entry->zone),
          .alive = entry->alive};
}

}  // namespace

Result<size_t> ReplicaClient::Read(Handle number, uint64_t offset, std::span<std::byte> buffer,
                                   ReadQuorum quorum, std::vector<ReplicaDifference>* differences) {
  const HandlePtr handle = deps_.handles->Find(number);
  if (!handle || !handle->flags.read) return BadHandle();
  CAIRN_RETURN_IF_ERROR(deps_.pacer->BeforeRead(number, offset, buffer.size()));
  QuorumRead read{.all = quorum == ReadQuorum::kAll};
  Result<size_t> result =
      deps_.reads->ReadFile(*handle, offset, buffer, {.no_atime = handle->flags.no_atime}, &read);
  for (const auto& [chunk, findings] : read.findings) {
    const Result<std::set<ServerId>> repairing = Report(*handle, chunk, findings);
    if (differences == nullptr) continue;
    for (const bool bad_checksum : {false, true}) {
      for (const auto& [server, at] : bad_checksum ? findings.bad_checksums : findings.outvoted)
        differences->push_back(
            WithVerdict({findings.file_offset + at, chunk, server, bad_checksum}, repairing));
    }
  }
  return result;
}

Result<std::set<ServerId>> ReplicaClient::Report(const OpenHandle& handle, ChunkId chunk,
                                                 const ChunkFindings& findings) const {
  proto::CompareRequest request;
  request.set_inode(handle.file->inode.value());
  request.set_chunk(chunk.value());
  const auto& worst = findings.outvoted.empty() ? findings.bad_checksums : findings.outvoted;
  request.set_offset(findings.undecided ? *findings.undecided : worst.begin()->second);
  proto::Request envelope;
  envelope.set_compare(request.SerializeAsString());
  const Result<proto::Reply> answer = deps_.master->CallAs(handle.caller, std::move(envelope));
  if (answer.status().cause() == Cause::kUnknownRequest)
    return Status(StatusCode::kNotSupported, "this master cannot compare replicas; upgrade it");
  CAIRN_RETURN_IF_ERROR(answer.status());
  proto::CompareReply reply;
  if (!reply.ParseFromString(answer->compare()))
    return Status(StatusCode::kMalformed, "the master's reply cannot be decoded");
  std::set<ServerId> repairing;
  for (const uint32_t server : reply.repairing()) repairing.emplace(server);
  return repairing;
}

Result<std::vector<ChunkLocation>> ReplicaClient::Locate(Handle number) {
  CAIRN_ASSIGN_OR_RETURN(auto sources, deps_.reads->Sources(number));
  std::vector<ChunkLocation> chunks;
  chunks.reserve(sources.size());
  for (auto& [offset, source] : sources) {
    std::ranges::sort(source.servers);
    chunks.push_back({.offset = offset, .length = source.length, .chunk = source.chunk});
    for (const ServerId server : source.servers)
      chunks.back().replicas.push_back(LocateReplica(*deps_.servers, server));
  }
  return chunks;
}

}  // namespace cairn::client
