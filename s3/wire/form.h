// Decodes multipart/form-data (RFC 7578) while it arrives. cpp-httplib's decoder is private to its server.
//
// Thread-safety: one thread.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "s3/wire/request.h"

namespace cairn::s3 {

inline constexpr size_t kMaxFormBytes = 64 << 10;  // without the file

class Form {
 public:
  // Asked for more memory as the form grows, and kept as long as the form. An error ends the reading.
  using Reserve = std::function<Status(size_t bytes)>;

  // Reads up to the content of the field "file".
  static Result<Form> Open(
      std::string_view content_type, BodySource source,
      Reserve reserve = [](size_t) { return Status::Ok(); });

  // Those before the file, with names in lower case, and with ${filename} replaced.
  const Fields& fields() const { return fields_; }
  // As BodySource. Returns 0 only if the form is complete.
  Result<size_t> ReadFile(std::span<char> buffer);

 private:
  Form(BodySource source, Reserve reserve, std::string delimiter)
      : source_(std::move(source)), reserve_(std::move(reserve)), delimiter_(std::move(delimiter)) {}

  Status ReceiveMore();
  // Takes `end` too.
  Result<std::string> ReadUntil(std::string_view end);
  // After a delimiter: the Content-Disposition of the next part, or nullopt at the end of the form.
  Result<std::optional<std::string>> BeginPart();
  Status InsertFilename(std::string_view name);
  Status SkipRest();

  BodySource source_;
  Reserve reserve_;
  std::string delimiter_;
  std::string unread_ = "\r\n";  // so that the first delimiter looks like the others
  size_t left_bytes_ = kMaxFormBytes;
  Fields fields_;
};

}  // namespace cairn::s3
