// A coverage-guided fuzzer (libFuzzer) of every decoder of bytes from the wire and the disk, and of the texts that people and
// configurations give: it does not crash, reads nothing beyond its input (built with the address and undefined-behaviour sanitizers),
// and what it accepts is a value: written again and read again it is the same.
//
// The first byte of an input chooses the decoder, the rest is what it gets. Checksums that only guard the rest are made right first, so
// that what lies behind them is reached. scripts/fuzz builds and runs it; tests/fuzz/corpus holds inputs that reach each part.
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <iterator>
#include <nlohmann/json.hpp>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "chunkserver/store/chunk_entry.h"
#include "chunkserver/store/record.h"
#include "cli/core/config.h"
#include "cli/core/find_expression.h"
#include "cli/core/format.h"
#include "cli/core/json_file.h"
#include "cli/core/moment.h"
#include "cli/core/policy_text.h"
#include "cli/files/location.h"
#include "cli/machine/config_edits.h"
#include "cli/rsync/mode_rules.h"
#include "cli/rsync/path_filter.h"
#include "cli/rsync/path_list.h"
#include "cli/transactions/script.h"
#include "client/records/record_format.h"
#include "client/records/time_marks.h"
#include "client/thread_credentials.h"
#include "common/checksum.h"
#include "common/escape.h"
#include "common/net/address.h"
#include "common/net/control_connection.h"
#include "common/quantity.h"
#include "common/wire/compression.h"
#include "common/wire/frame.h"
#include "common/wire/local_reads.h"
#include "common/wire/messages.h"
#include "common/wire/relay.h"
#include "fuse/callers/calling_process.h"
#include "fuse/callers/thread_calls.h"
#include "fuse/callers/thread_state.h"
#include "fuse/options.h"
#include "master/etcd/etcd_options.h"
#include "master/replication/batch_codec.h"
#include "master/replication/tail_format.h"
#include "master/state/keys.h"
#include "master/store/memory_store.h"
#include "master/seed/seed_page.h"
#include "tests/fuzz/stream_target.h"

namespace cairn::fuzz {
namespace {

using Bytes = std::vector<std::byte>;

Bytes FromText(const std::string& text) {
  const auto bytes = std::as_bytes(std::span(text));
  return {bytes.begin(), bytes.end()};
}
std::string ToText(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

// Answers with the value written again, or nothing when the input is refused.
using Decoder = std::optional<Bytes> (*)(Bytes input);

std::optional<Bytes> SeedPage(Bytes input) {
  const auto page = master::DecodeSeedPage(input);
  if (!page.ok()) return std::nullopt;
  return master::EncodeSeedPage(*page);
}

template <auto decode>
std::optional<Bytes> Message(Bytes input) {
  const auto message = decode(input);
  if (!message.ok()) return std::nullopt;
  return wire::Encode(*message);
}

std::optional<Bytes> FrameHeader(Bytes input) {
  input.resize(wire::kHeaderBytes);
  const uint32_t crc = Crc32c(std::span(input).first(28));
  std::memcpy(input.data() + 28, &crc, sizeof crc);
  const auto header = wire::DecodeHeader(std::span<const std::byte, wire::kHeaderBytes>(input.data(), wire::kHeaderBytes));
  if (!header.ok()) return std::nullopt;
  if (header->meta_bytes > wire::kMaxMetaBytes || header->data_bytes > wire::kMaxDataBytes) std::abort();
  const auto again = wire::EncodeHeader(*header);
  return Bytes(again.begin(), again.end());
}

std::optional<Bytes> CompressedData(Bytes input) {
  const auto size = wire::DecodedSize(input, wire::kMaxDataBytes);
  if (!size.ok()) return std::nullopt;
  if (*size > wire::kMaxDataBytes || *size <= input.size()) std::abort();
  Bytes plain(*size);
  return wire::Decompress(input, plain).ok() ? wire::Compress(plain) : std::nullopt;
}

// Decodes the input as a record file, and as the payload of a record, which needs no lucky checksum.
std::optional<Bytes> RecordFile(Bytes input) {
  const std::string_view text(reinterpret_cast<const char*>(input.data()), input.size());
  const std::string_view payload = text.substr(0, kBlockBytes);
  if (client::ParseTimeMarks(client::WithTimeMark(text, {.offset = 4096})).back().offset != 4096) std::abort();
  std::string framed;
  client::EncodeRecordFrame(0, {.payload = payload}, &framed);
  if (client::DecodeRecordFrame(0, framed).content.payload != payload) std::abort();
  for (size_t at = 0; at < text.size();) {
    const size_t length = client::DecodeRecordFrame(at, text.substr(at)).length;
    if (length == 0) return std::nullopt;
    at += length;
    const size_t mark_at = at - client::kEndMarkBytes;
    if (!client::StartsWithEndMark(mark_at, text.substr(mark_at))) std::abort();
  }
  return input;
}

std::optional<Bytes> SegmentRecord(Bytes head) {
  constexpr chunkserver::LogPosition kAt{3, 160};
  if (head.size() < chunkserver::kRecordHeaderBytes) return std::nullopt;
  const uint32_t crc = Crc32c(std::span(head).subspan(8));
  std::memcpy(head.data() + 4, &crc, sizeof crc);
  const auto size = chunkserver::PeekSize(std::span(head).first(chunkserver::kRecordHeaderBytes), kAt);
  if (!size.ok()) return std::nullopt;
  if (size->table_bytes > chunkserver::kMaxTableBytes || size->payload_bytes > chunkserver::kMaxPayloadBytes) std::abort();
  if (head.size() != size->head_bytes()) return std::nullopt;
  const auto record = chunkserver::DecodeHead(head, kAt);
  if (!record.ok()) return std::nullopt;
  return chunkserver::EncodeHead(*record, kAt);
}

std::optional<Bytes> IndexEntry(Bytes input) {
  const auto entry = chunkserver::DecodeEntry(ToText(input));
  if (!entry) return std::nullopt;
  return FromText(chunkserver::EncodeEntry(*entry));
}

std::optional<Bytes> IndexExtent(Bytes input) {
  const auto extent = chunkserver::DecodeExtent(4, ToText(input));
  if (!extent) return std::nullopt;
  return FromText(chunkserver::EncodeExtent(*extent));
}

// Texts are written in many ways, so only refusals are looked at: each says why.
template <auto parse>
std::optional<Bytes> Text(Bytes input) {
  const auto value = parse(ToText(input));
  if (!value.ok() && value.status().message().empty()) std::abort();
  return std::nullopt;
}

template <auto parse, auto format>
std::optional<Bytes> Quantity(Bytes input) {
  const auto value = parse(ToText(input), {.warn = [](const std::string&) {}});
  if (!value.ok()) return std::nullopt;
  return FromText(format(*value));
}

std::optional<Bytes> EditedConfig(Bytes input) {
  const auto edited = cli::SetConfigValue(ToText(input), "data", R"(["/a", "/b"])", cli::ConfigSyntax::kCairn);
  if (!edited.ok()) return std::nullopt;
  return FromText(*edited);
}

std::optional<Bytes> EditedFstab(Bytes input) { return FromText(cli::SetFstabSource(ToText(input), "/mnt/a b", "m1:9400")); }

auto ParseConfigFile(const std::string& text) { return cli::ParseClientConfig(DecodeText(text), "file").masters; }
auto ParseJsonFile(const std::string& text) { return cli::ParseJsonLike(text, R"({"a": 1, "b": [{"c": ""}]})"); }
Status ParseMountOptions(const std::string& text, fuse::MountOptions& options) { return fuse::ParseOptionList(text, options); }
auto ParsePolicy(const std::string& text) { return cli::ParsePolicy(text, {}); }
auto ParseAddress(const std::string& text) { return net::ParseHostPort(text, 9400); }
auto ParseEtcdList(const std::string& text) { return master::ParseEtcdEndpoints({.endpoints = {text}}); }
auto ParseMode(const std::string& text) { return cli::ParseMode(text, 0644, false, 022); }
Result<fuse::ThreadState> ParseThreadState(const std::string& text) { return fuse::ParseThreadState(text); }
Result<fuse::CurrentCall> ParseCurrentCall(const std::string& text) { return fuse::ParseCurrentCall(text); }
Result<bool> ParseProcess(const std::string& text) { return fuse::ParseProcessStatus(text).has_program != fuse::ParseStartTicks(text).has_value(); }
Result<uint64_t> ParseFinishedWrites(const std::string& text) { return fuse::ParseFinishedWrites(text).value_or(0); }
Result<bool> ParseCredentials(const std::string& text) {
  return !client::ParseMappedIds(text).empty() || client::ParseThreadCredentials(text).has_value();
}
auto ParseLocation(const std::string& text) { return cli::ParseLocation(text, text.size() % 2 == 0); }

std::optional<Bytes> EncodedName(Bytes input) {
  const std::string name = ToText(input);
  if (DecodeName(EncodeName(name)) != name || !IsUtf8(EscapeLine(name))) std::abort();
  return FromText(EncodeName(DecodeName(name)));
}

std::optional<Bytes> ControlEnd(Bytes input) {
  (void)net::DecodeControlEnd(input);
  return std::nullopt;
}

template <auto parse>
Result<fuse::MountOptions> MountArgument(const std::string& text) {
  fuse::MountOptions options;
  if (AsciiLower(text).find("map") != std::string::npos && text.find('/') != std::string::npos) return options;  // would read files of this machine
  CAIRN_RETURN_IF_ERROR(parse(text, options));
  return options;
}

auto ParseFindWords(const std::string& text) {
  std::vector<std::string> words(1);
  for (const char c : text) {
    if (c == ' ') {
      words.emplace_back();
    } else {
      words.back() += c;
    }
  }
  return cli::ParseFindExpression(words, {{}, [](const std::string&) { return client::TimeSpec{}; }});
}

// One block, with the checksum that lets it in.
std::optional<Bytes> Tail(Bytes input) {
  std::string covered(reinterpret_cast<const char*>(input.data()), input.size());
  covered.resize(4088);
  master::DecodeTail(master::keys::Key(uint64_t{Crc32c(std::as_bytes(std::span(covered)))}) + covered, 1);
  return std::nullopt;
}

auto ParsePastMoment(const std::string& text) { return cli::ParseMoment(text, 1'800'000'000); }

auto ParseRsyncLists(const std::string& text) {
  if (cli::PathFilter filter; filter.AddLines(text, false).ok()) filter.Excludes(text.substr(0, 100), text.size() % 2 == 0);
  if (cli::PathFilter filter; filter.AddRule(text).ok()) filter.Protects(text.substr(text.size() / 2), true, text.size() % 2 == 0);
  if (cli::ModeRules modes; modes.Add(text, 022).ok() && modes.Apply(0644, text.size() % 2 == 0) > 07777) std::abort();
  return cli::PathList::Parse(text, '\n', false);
}

// New ones at the end: the corpus names them by their place.
std::optional<Bytes> LogBatch(Bytes input) {
  const auto store = master::NewMemoryStore({});
  master::MetaTxn batch(store->Latest());
  if (master::DecodeBatch({reinterpret_cast<const char*>(input.data()), input.size()}, &batch).ok()) return FromText(master::EncodeBatch(batch));
  if (!batch.empty()) std::abort();
  return std::nullopt;
}

constexpr Decoder kDecoders[] = {
    FrameHeader,
    Message<&wire::DecodeHelloRequest>,
    Message<&wire::DecodeHelloReply>,
    Message<&wire::DecodeMutateRequest>,
    Message<&wire::DecodeMutateReply>,
    Message<&wire::DecodeStageRequest>,
    Message<&wire::DecodeStageReply>,
    Message<&wire::DecodeMutateStagedRequest>,
    Message<&wire::DecodeReadRequest>,
    Message<&wire::DecodeReadReply>,
    Message<&wire::DecodeFlushRequest>,
    Message<&wire::DecodeSealRequest>,
    Message<&wire::DecodeBeginRequest>,
    Message<&wire::DecodeQueryRequest>,
    Message<&wire::DecodeBatchReply>,
    Message<&wire::DecodeDigestsRequest>,
    Message<&wire::DecodeDigestsReply>,
    Message<&wire::DecodeExtentsRequest>,
    Message<&wire::DecodeExtentsReply>,
    SegmentRecord,
    IndexEntry,
    IndexExtent,
    Text<&ParsePolicy>,
    Text<&ParseAddress>,
    Quantity<&ParseMilliseconds, &ExactDuration>,
    Quantity<&ParseSize, &ExactSize>,
    Text<&ParseMode>,
    Text<&cli::ParseOwnership>,
    Message<&wire::DecodeLocalReply>,
    Message<&wire::DecodeLocalGreeting>,
    Message<&wire::DecodeLocalMapRequest>,
    Message<&wire::DecodeLocalMapReply>,
    Text<&MountArgument<&fuse::ParseSource>>,
    Text<&MountArgument<&ParseMountOptions>>,
    Text<&ParseLocation>,
    Text<&cli::ParseMasters>,
    ControlEnd,
    Message<&wire::DecodePushRequest>,
    Message<&wire::DecodePushReply>,
    Message<&wire::DecodeExpectRequest>,
    Message<&wire::DecodeMutateRelayedRequest>,
    Text<&ParseThreadState>,
    Quantity<&ParseRate, &ExactRate>,
    Text<&ParseConfigFile>,
    Text<&ParseJsonFile>,
    Text<&ParseCurrentCall>,
    Text<&ParseFinishedWrites>,
    Text<&ParseCredentials>,
    Text<&ParseFindWords>,
    EncodedName,
    SeedPage,
    LogBatch,
    Text<&ParseEtcdList>,
    RewriteStreamRecords,
    CompressedData,
    Text<&cli::ParseTransactionScript>,
    RecordFile,
    Text<&ParseRsyncLists>,
    Text<&ParsePastMoment>,
    Tail,
    EditedConfig,
    EditedFstab,
    Text<&ParseProcess>,
};

void Try(std::span<const std::byte> input) {
  if (input.empty()) return;
  const auto which = static_cast<size_t>(input.front());
  if (which >= std::size(kDecoders)) return;
  // An allocation of exactly that size: a read beyond it is found.
  const std::optional<Bytes> once = kDecoders[which](Bytes(input.begin() + 1, input.end()));
  if (!once) return;
  const std::optional<Bytes> twice = kDecoders[which](*once);
  if (!twice || *twice != *once) {
    std::fprintf(stderr, "decoder %zu: what was accepted is %s when it is written again\n", which, twice ? "something else" : "refused");
    std::abort();
  }
}

}  // namespace
}  // namespace cairn::fuzz

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  cairn::fuzz::Try(std::as_bytes(std::span(data, size)));
  return 0;
}
