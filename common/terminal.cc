#include "common/terminal.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <cstdint>
#include <iostream>
#include <streambuf>
#include <string>

#include "common/escape.h"

namespace cairn {
namespace {

// Filters a stream while it lives. Each write is escaped on its own, so there is no state to lock, and two
// writes cannot combine into a control character.
class EscapingBuffer final : public std::streambuf {
 public:
  explicit EscapingBuffer(std::ostream& stream) : stream_(stream), target_(stream.rdbuf(this)) {}
  ~EscapingBuffer() override { stream_.rdbuf(target_); }
  EscapingBuffer(const EscapingBuffer&) = delete;
  EscapingBuffer& operator=(const EscapingBuffer&) = delete;

  bool WriteRaw(std::string_view text) {
    return target_->sputn(text.data(), static_cast<std::streamsize>(text.size())) == std::ssize(text);
  }

 protected:
  std::streamsize xsputn(const char* data, std::streamsize size) override {
    return WriteRaw(EscapeLines({data, static_cast<size_t>(size)})) ? size : 0;
  }
  int_type overflow(int_type value) override {
    if (value == traits_type::eof()) return traits_type::not_eof(value);
    const char c = traits_type::to_char_type(value);
    return xsputn(&c, 1) == 1 ? value : traits_type::eof();
  }
  int sync() override { return target_->pubsync(); }

 private:
  std::ostream& stream_;
  std::streambuf* const target_;
};

std::ostream& WriteControlSequence(std::ostream& stream, std::string_view sequence) {
  auto* filter = dynamic_cast<EscapingBuffer*>(stream.rdbuf());
  if (filter == nullptr) return stream << sequence;
  if (!filter->WriteRaw(sequence)) stream.setstate(std::ios::badbit);
  return stream;
}

}  // namespace

void FilterStandardStreams() {
  static EscapingBuffer errors(std::cerr);
  if (isatty(STDOUT_FILENO) == 0) return;
  static EscapingBuffer output(std::cout);
}

std::ostream& EraseLine(std::ostream& stream) { return WriteControlSequence(stream, "\r\033[K"); }
std::ostream& ClearScreen(std::ostream& stream) { return WriteControlSequence(stream, "\033[H\033[2J"); }

size_t ErrorLineWidth() {
  winsize size{};
  return ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col != 0 ? size.ws_col - 1U : SIZE_MAX;
}

void PrintMessage(std::ostream& stream, std::string_view program, std::string_view message) {
  stream << std::string(program) + ": " + EscapeLine(message) + '\n' << std::flush;
}

}  // namespace cairn
