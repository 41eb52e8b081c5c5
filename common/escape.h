// File names, labels and arguments may hold any bytes. These functions turn them into text, writing a byte
// that cannot stay as a backslash and three octal digits (docs/reference/names.md).
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>

namespace cairn {

// For one line of a terminal or a log. Escapes what is not UTF-8, and control characters: C0, DEL, C1,
// bidirectional embeddings, overrides and isolates, and the line and paragraph separators. Idempotent.
std::string EscapeLine(std::string_view bytes);
// Like EscapeLine, but keeps newlines and tabs.
std::string EscapeLines(std::string_view bytes);
// Rewrites the control characters that JSON allows in strings as \uXXXX. The document's value is unchanged.
std::string EscapeJsonControls(std::string_view json);

bool IsUtf8(std::string_view bytes);
// Escapes only what is not UTF-8. Idempotent, so it suits text that may already contain encoded names.
std::string EscapeInvalidUtf8(std::string_view bytes);

// For a protobuf string field, which must be UTF-8. Like EscapeInvalidUtf8, but reversible: a backslash that
// would read as the start of an escape becomes \134. Apply it once.
std::string EncodeName(std::string_view bytes);
// The inverse of EncodeName. Only \134 and \200 to \377 are escapes.
std::string DecodeName(std::string_view text);

}  // namespace cairn
