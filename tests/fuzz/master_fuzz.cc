// A coverage-guided fuzzer (libFuzzer) of the control plane: an input is a conversation of a client, a chunkserver and an administrator with
// a new master. Their messages are bytes for the parser of Protocol Buffers, or are composed field by field (composer.h), with lists and
// texts beyond every limit. Afterwards others are still served and the metadata is consistent. scripts/fuzz builds and runs it.
#include "tests/fuzz/hostile_machines.h"
#include "tests/master/hostile_peers.h"

namespace cairn::fuzz {
namespace {

template <typename Message>
std::optional<Message> ParseSome(Composer& input) {
  const std::span<const uint8_t> bytes = input.Take(input.Below(256));
  Message message;
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return std::nullopt;
  return message;
}

void Converse(std::span<const uint8_t> bytes) {
  Composer input(bytes);
  if (!bytes.empty() && bytes.back() == 'M') {
    for (HostileMachines machines(&input); !input.used_up();) machines.Talk();
    return;
  }
  master::HostilePeers peers(&input);
  while (!input.used_up()) {
    switch (input.Below(10)) {
      case 0:
        if (auto message = ParseSome<proto::ClientMessage>(input)) peers.ClientSays(*std::move(message));
        break;
      case 1:
        if (auto message = ParseSome<proto::ChunkserverMessage>(input)) peers.ServerSays(*std::move(message));
        break;
      case 2:
        peers.ServerTalks();
        break;
      case 3:
        peers.AdministratorTalks();
        break;
      case 4:
        peers.TimePasses();
        break;
      default:
        peers.ClientTalks();
    }
  }
  peers.OthersAreServed();
  peers.MetadataIsConsistent();
}

}  // namespace
}  // namespace cairn::fuzz

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  GTEST_FLAG_SET(break_on_failure, true);
  const google::protobuf::LogSilencer quiet;  // about each text that is no UTF-8
  cairn::fuzz::Converse({data, size});
  return 0;
}
