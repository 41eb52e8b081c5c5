// Keeps control characters out of a program's standard streams.
//
// The filter cannot tell a newline in a name from one that ends a line, so whoever prints a name still
// escapes it (common/escape.h).
//
// Thread-safety: FilterStandardStreams once, at the start of main; the streams stay as safe as they were.
#pragma once

#include <cstddef>
#include <iosfwd>
#include <string_view>

namespace cairn {

// From now on std::cerr passes through EscapeLines, and so does std::cout if it is a terminal.
void FilterStandardStreams();

// Stream manipulators, and the only control sequences that pass the filter: `err << EraseLine << progress`.
std::ostream& EraseLine(std::ostream& stream);
std::ostream& ClearScreen(std::ostream& stream);

// The most characters that a line on standard error may have without wrapping; SIZE_MAX if that is unknown.
size_t ErrorLineWidth();

// Prints "PROGRAM: MESSAGE" as exactly one line.
void PrintMessage(std::ostream& stream, std::string_view program, std::string_view message);

}  // namespace cairn
