// Text that people type or save: encodings, line ends, padding, and the spelling of names.
//
// Thread-safety: any thread; a WarningSink is as safe as its stream.
#pragma once

#include <functional>
#include <iosfwd>
#include <string>
#include <string_view>
#include <vector>

#include "common/status.h"

namespace cairn {

// Receives remarks on input that was accepted but may not mean what its author thinks. May be empty.
using WarningSink = std::function<void(const std::string&)>;
// Prints "PROGRAM: warning: MESSAGE". The stream must outlive the sink.
WarningSink WarnTo(std::ostream& stream, const std::string& program = "cairn");

// Converts UTF-16 with a byte order mark to UTF-8, drops byte order marks, and turns CRLF and CR into LF.
std::string DecodeText(std::string_view bytes);
// DecodeText of a stream, file or pipe of at most 16 MiB. Errors name the path.
Result<std::string> ReadTextStream(std::istream& stream, const std::string& path);
Result<std::string> ReadTextFile(const std::string& path);
// Call before parsing JSON from a file. Parsed values, and the parser's message about a run of line ends,
// take many times the memory of their text.
Status CheckJsonSize(std::string_view text);

// Strips white space from both ends, including the no-break and zero-width spaces of pasted text.
std::string_view TrimPadding(std::string_view text);
std::string AsciiLower(std::string_view text);
// The form in which keys are compared: trimmed, lower case, no leading dashes, '_' for '-'.
std::string CanonicalKey(std::string_view key);
// For a message: in single quotes, shortened, with control characters escaped.
std::string QuoteInput(std::string_view text);
// For a message of a library that repeats its input: without its middle, if it is very long.
std::string ShortenMessage(const std::string& message);

// The name that `typed` is most likely a misspelling or the beginning of; empty if none is close. The first
// wins a tie.
std::string NearestName(std::string_view typed, const std::vector<std::string>& names);
// "; did you mean 'NAME'?", or an empty string.
std::string DidYouMean(std::string_view typed, const std::vector<std::string>& names);

}  // namespace cairn
