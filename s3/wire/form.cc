#include "s3/wire/form.h"

#include <algorithm>
#include <array>

#include "common/input_text.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr size_t kFormPieceBytes = 16 << 10;
constexpr size_t kMaxBoundaryBytes = 200;
// For each byte besides the file. Fields are kept twice, and the shortest takes 2.5 times its text in a map.
constexpr size_t kFormMemoryFactor = 6;
constexpr std::string_view kFilenameMark = "${filename}";

// Of a header such as: form-data; name="file". Browsers write a quote in a value as %22.
std::string ParameterOf(std::string_view header, std::string_view wanted) {
  for (size_t at = header.find(';'); at < header.size();) {
    const size_t equals = header.find('=', at);
    if (equals == std::string_view::npos) break;
    const bool quoted = header.substr(equals + 1).starts_with('"');
    const size_t begin = equals + (quoted ? 2 : 1);
    const size_t end = std::min(header.find(quoted ? '"' : ';', begin), header.size());
    if (AsciiLower(Trim(header.substr(at + 1, equals - at - 1))) == wanted)
      return std::string(Trim(header.substr(begin, end - begin), quoted ? "" : " \t"));
    at = header.find(';', end);
  }
  return "";
}

Status FormTooLarge() {
  return Refuse(kMaxMessageLengthExceeded, "a form has at most 64 KiB besides its file");
}

}  // namespace

Status Form::InsertFilename(std::string_view name) {
  size_t left_bytes = left_bytes_;
  name.remove_prefix(name.find_last_of("/\\") + 1);
  for (auto& [field, value] : fields_) {
    for (size_t at = value.find(kFilenameMark); at != std::string::npos;
         at = value.find(kFilenameMark, at + name.size())) {
      if (name.size() > left_bytes) return FormTooLarge();
      left_bytes -= name.size();
      CAIRN_RETURN_IF_ERROR(reserve_(kFormMemoryFactor * name.size()));
      value.replace(at, kFilenameMark.size(), name);
    }
  }
  return Status::Ok();
}

Result<Form> Form::Open(std::string_view content_type, BodySource source, Reserve reserve) {
  const std::string boundary = ParameterOf(content_type, "boundary");
  if (!AsciiLower(content_type).starts_with("multipart/form-data") || boundary.empty() ||
      boundary.size() > kMaxBoundaryBytes)
    return Refuse(kMalformedPOSTRequest, "a POST to a bucket must be multipart/form-data, with a boundary");
  Form form(std::move(source), std::move(reserve), "\r\n--" + boundary);
  CAIRN_RETURN_IF_ERROR(form.ReadUntil(form.delimiter_).status());
  for (;;) {
    CAIRN_ASSIGN_OR_RETURN(const auto disposition, form.BeginPart());
    if (!disposition) return Refuse(kInvalidArgument, "the form has no field named file");
    const std::string name = AsciiLower(ParameterOf(*disposition, "name"));
    if (name == "file") {
      CAIRN_RETURN_IF_ERROR(form.InsertFilename(ParameterOf(*disposition, "filename")));
      return form;
    }
    CAIRN_ASSIGN_OR_RETURN(std::string value, form.ReadUntil(form.delimiter_));
    if (!form.fields_.emplace(name, std::move(value)).second)
      return Refuse(kInvalidArgument, "the field " + QuoteInput(name) + " is given twice");
  }
}

Status Form::ReceiveMore() {
  std::array<char, kFormPieceBytes> piece;
  CAIRN_ASSIGN_OR_RETURN(const size_t length, source_(piece));
  unread_.append(piece.data(), length);
  return length == 0 ? Refuse(kMalformedPOSTRequest, "the form ends before its last boundary") : Status::Ok();
}

Result<std::string> Form::ReadUntil(std::string_view end) {
  size_t at = unread_.find(end);
  size_t counted = 0;
  const auto count_up_to = [&](size_t length) {
    return reserve_(kFormMemoryFactor * (length - std::exchange(counted, length)));
  };
  while (at == std::string::npos && unread_.size() < left_bytes_) {
    const size_t searched = unread_.size() - std::min(unread_.size(), end.size());
    CAIRN_RETURN_IF_ERROR(count_up_to(searched));
    CAIRN_RETURN_IF_ERROR(ReceiveMore());
    at = unread_.find(end, searched);
  }
  if (at == std::string::npos || at + end.size() > left_bytes_) return FormTooLarge();
  CAIRN_RETURN_IF_ERROR(count_up_to(at + end.size()));
  left_bytes_ -= at + end.size();
  std::string text = unread_.substr(0, at);
  unread_.erase(0, at + end.size());
  return text;
}

Result<std::optional<std::string>> Form::BeginPart() {
  constexpr std::string_view kDisposition = "\r\ncontent-disposition:";
  while (unread_.size() < 2) CAIRN_RETURN_IF_ERROR(ReceiveMore());
  if (unread_.starts_with("--")) return std::optional<std::string>();
  CAIRN_ASSIGN_OR_RETURN(const std::string head, ReadUntil("\r\n\r\n"));
  const size_t at = AsciiLower(head).find(kDisposition);
  if (at == std::string::npos || !Trim(head).starts_with("\r\n"))
    return Refuse(kMalformedPOSTRequest, "a part lacks its Content-Disposition, or contains the boundary");
  return std::optional(head.substr(at, head.find('\r', at + 1) - at));
}

Result<size_t> Form::ReadFile(std::span<char> buffer) {
  while (unread_.size() < delimiter_.size()) CAIRN_RETURN_IF_ERROR(ReceiveMore());
  const size_t certain = std::min(unread_.find(delimiter_), unread_.size() - delimiter_.size() + 1);
  if (certain == 0) CAIRN_RETURN_IF_ERROR(SkipRest());
  const size_t length = unread_.copy(buffer.data(), std::min(certain, buffer.size()));
  unread_.erase(0, length);
  return length;
}

// S3 ignores the fields after the file, such as a form's button.
Status Form::SkipRest() {
  for (;;) {
    CAIRN_RETURN_IF_ERROR(ReadUntil(delimiter_).status());
    CAIRN_ASSIGN_OR_RETURN(const auto disposition, BeginPart());
    if (!disposition) return Status::Ok();
    if (AsciiLower(ParameterOf(*disposition, "name")) == "file")
      return Refuse(kInvalidArgument, "a form carries one file");
  }
}

}  // namespace cairn::s3
