#include "cli/copy/replica_commands.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <functional>
#include <memory>
#include <ostream>
#include <set>
#include <utility>
#include <vector>

#include "cli/admin/target.h"
#include "cli/copy/streams.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "client/interrupt.h"
#include "client/replicas/replicas.h"
#include "common/input_text.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

constexpr size_t kQuorumCatBytes = 1u << 20;

Status WithReplicasOf(const ClusterPath& where, const std::function<Status(client::Handle)>& work) {
  if (where.client->replicas() == nullptr)
    return {StatusCode::kNotSupported, "this client has no access to replicas"};
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, where.Resolve(/*follow_last=*/true));
  if (entry.attr.type == client::FileType::kDirectory)
    return {StatusCode::kIsDirectory, where.path + ": is a directory"};
  if (entry.attr.type != client::FileType::kRegular)
    return {StatusCode::kInvalidArgument, where.path + ": is not a regular file"};
  const auto handle = where.client->Open(where.caller, entry.attr.inode, {.read = true});
  if (!handle.ok()) return AtPath(handle.status(), where.path);
  const Status status = work(*handle);
  (void)where.client->Close(*handle);  // nothing was written
  return status.ok() ? status : AtPath(status, where.path);
}

Status CatByQuorum(Context& context, const ClusterPath& where, client::Handle handle,
                   client::ReadQuorum quorum) {
  std::vector<std::byte> buffer(kQuorumCatBytes);
  std::set<std::pair<ChunkId, ServerId>> told;
  StandardOutput output;
  for (uint64_t offset = 0;;) {
    std::vector<client::ReplicaDifference> differences;
    const Result<size_t> bytes = where.client->replicas()->Read(handle, offset, buffer, quorum, &differences);
    for (const client::ReplicaDifference& difference : differences) {
      if (told.emplace(difference.chunk, difference.server).second)
        PrintMessage(*context.err, "cairn", "cat: " + where.path + ": " + difference.message);
    }
    if (!bytes.ok() || *bytes == 0) return bytes.status();
    CAIRN_RETURN_IF_ERROR(output.Write(offset, std::span(buffer).first(*bytes)));
    offset += *bytes;
  }
}

nlohmann::json LocatedChunkJson(const client::ChunkLocation& chunk) {
  nlohmann::json replicas = nlohmann::json::array();
  for (const client::ReplicaLocation& replica : chunk.replicas) {
    replicas.push_back({{"server", ToString(replica.server)},
                        {"address", replica.address},
                        {"host", replica.host},
                        {"rack", replica.rack},
                        {"zone", replica.zone},
                        {"up", replica.alive}});
  }
  return {{"offset", chunk.offset},
          {"length", chunk.length},
          {"chunk", ToString(chunk.chunk)},
          {"replicas", std::move(replicas)}};
}

std::string LocatedChunkText(const client::ChunkLocation& chunk) {
  std::string text = fmt::format("{:>14} {:>10}  {:<16} ", chunk.offset, chunk.length, ToString(chunk.chunk));
  for (const client::ReplicaLocation& replica : chunk.replicas) {
    text += fmt::format(" {} ({}{}{}{})", ToString(replica.server), replica.address,
                        replica.rack.empty() ? "" : ", rack " + replica.rack,
                        replica.zone.empty() ? "" : ", zone " + replica.zone, replica.alive ? "" : ", down");
  }
  return Printable(chunk.replicas.empty() ? text + " none" : text);
}

Status PrintChunkLocations(Context& context, const ClusterPath& where, client::Handle handle) {
  CAIRN_ASSIGN_OR_RETURN(const auto chunks, where.client->replicas()->Locate(handle));
  if (context.json) {
    nlohmann::json file = {{"path", where.path}, {"chunks", nlohmann::json::array()}};
    for (const client::ChunkLocation& chunk : chunks) file["chunks"].push_back(LocatedChunkJson(chunk));
    *context.out << JsonText(std::move(file), 2) << "\n";
    return Status::Ok();
  }
  *context.out << fmt::format("{:>14} {:>10}  {:<16}  REPLICAS\n", "OFFSET", "LENGTH", "CHUNK");
  for (const client::ChunkLocation& chunk : chunks) *context.out << LocatedChunkText(chunk) << "\n";
  return Status::Ok();
}

Status RunLocate(Context& context, const std::string& argument) {
  Sessions sessions(context);
  const client::InterruptScope interruptible(Interrupted);
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseChosenTarget(context, sessions, argument));
  CAIRN_ASSIGN_OR_RETURN(client::Client* const session, sessions.Get(location));
  const ClusterPath where{session, CurrentCaller(), location.path};
  return WithReplicasOf(where,
                        [&](client::Handle handle) { return PrintChunkLocations(context, where, handle); });
}

}  // namespace

void RunQuorumCat(Context& context, const Operands& operands, const std::string& quorum) {
  if (quorum != "true" && quorum != "all")
    return context.FailWith(kExitUsage, "cat: write --quorum or --quorum=all, not " + QuoteInput(quorum));
  const auto wanted = quorum == "all" ? client::ReadQuorum::kAll : client::ReadQuorum::kQuorum;
  ForEachPath(context, "cat", operands, [&](const ClusterPath& where) {
    return WithReplicasOf(where,
                          [&](client::Handle handle) { return CatByQuorum(context, where, handle, wanted); });
  });
}

void RegisterLocateCommand(CLI::App& app, Context& context) {
  auto path = std::make_shared<std::string>();
  CLI::App* locate = app.add_subcommand("locate", "Show which chunkservers hold each part of a file");
  locate->add_option("path", *path, "In the cluster or on a mount of it")->required();
  locate->add_flag("--json", context.json, "Print JSON");
  locate->callback([&context, path] { context.Report(RunLocate(context, *path).WithContext("locate")); });
}

}  // namespace cairn::cli
