#include "common/log.h"

#include <fcntl.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/ringbuffer_sink.h>
#include <spdlog/sinks/rotating_file_sink.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <fstream>
#include <memory>
#include <mutex>

#include "common/escape.h"

namespace cairn {
namespace {

constexpr size_t kRecentLines = 2000;
constexpr std::streamoff kRecentBytes = 256 << 10;

// Until SetUpLogging ran, and in tests, warnings and errors go to stderr.
std::atomic<int> g_level{static_cast<int>(LogLevel::kWarning)};

std::shared_ptr<spdlog::logger>& Logger() {
  static auto* logger = new std::shared_ptr<spdlog::logger>(
      std::make_shared<spdlog::logger>("cairn", std::make_shared<spdlog::sinks::stderr_sink_mt>()));
  return *logger;
}

spdlog::level::level_enum ToSpdlog(LogLevel level) {
  switch (level) {
    case LogLevel::kDebug:
      return spdlog::level::debug;
    case LogLevel::kInfo:
      return spdlog::level::info;
    case LogLevel::kWarning:
      return spdlog::level::warn;
    case LogLevel::kError:
      return spdlog::level::err;
  }
  return spdlog::level::err;
}

// A child inherits the variable even if its standard error was redirected.
bool ErrorsGoToJournal() {
  const char* stream = std::getenv("JOURNAL_STREAM");
  struct stat own {};
  return stream != nullptr && fstat(STDERR_FILENO, &own) == 0 && std::to_string(own.st_dev) + ":" + std::to_string(own.st_ino) == stream;
}

// As sd-daemon(3) describes it.
class JournalPriority final : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& message, const std::tm&, spdlog::memory_buf_t& out) override {
    const std::string_view prefix = message.level == spdlog::level::err    ? "<3>"
                                    : message.level == spdlog::level::warn ? "<4>"
                                    : message.level == spdlog::level::info ? "<6>"
                                                                           : "<7>";
    out.append(prefix.data(), prefix.data() + prefix.size());
  }
  std::unique_ptr<custom_flag_formatter> clone() const override { return std::make_unique<JournalPriority>(); }
};

}  // namespace

bool SetLogLevel(std::string_view name) {
  constexpr std::pair<std::string_view, LogLevel> kLevels[] = {{"debug", LogLevel::kDebug},
                                                               {"info", LogLevel::kInfo},
                                                               {"warning", LogLevel::kWarning},
                                                               {"error", LogLevel::kError}};
  for (const auto& [text, level] : kLevels) {
    if (text != name) continue;
    g_level.store(static_cast<int>(level), std::memory_order_relaxed);
    return true;
  }
  return false;
}

Status SetUpLogging(const LogOptions& options) {
  if (!SetLogLevel(options.level)) {
    return {StatusCode::kInvalidArgument,
            "log level '" + options.level + "' is not one of debug, info, warning, error"};
  }
  try {
    spdlog::sink_ptr sink;
    if (options.file.empty()) {
      sink = std::make_shared<spdlog::sinks::stderr_sink_mt>();
    } else {
      spdlog::file_event_handlers events;
      events.after_open = [](const auto&, std::FILE* file) { (void)fcntl(fileno(file), F_SETFD, FD_CLOEXEC); };
      sink = std::make_shared<spdlog::sinks::rotating_file_sink_mt>(options.file, options.rotate_bytes,
                                                                    options.rotate_files, false, events);
    }
    auto logger = std::make_shared<spdlog::logger>(EscapeLine(options.program), sink);
    logger->sinks().push_back(std::make_shared<spdlog::sinks::ringbuffer_sink_mt>(kRecentLines));
    logger->set_level(spdlog::level::debug);  // filtered by g_level before formatting
    const std::string pattern = "%Y-%m-%dT%H:%M:%S.%e%z %n[%P] %l: %v";
    logger->set_pattern(pattern);
    if (options.file.empty() && ErrorsGoToJournal()) {
      auto formatter = std::make_unique<spdlog::pattern_formatter>();
      formatter->add_flag<JournalPriority>('*').set_pattern("%*" + pattern);
      sink->set_formatter(std::move(formatter));
    }
    // Debug lines too, if there are any: whoever turned them on is looking at the file now.
    logger->flush_on(spdlog::level::debug);
    Logger() = std::move(logger);
  } catch (const spdlog::spdlog_ex& error) {
    return {StatusCode::kIoError, std::string("log file cannot be opened: ") + error.what()};
  }
  return Status::Ok();
}

void SilenceLog() { g_level.store(static_cast<int>(LogLevel::kError) + 1, std::memory_order_relaxed); }

bool LogEnabled(LogLevel level) { return static_cast<int>(level) >= g_level.load(std::memory_order_relaxed); }

void LogLine(LogLevel level, std::string_view text) {
  const std::string line = EscapeLine(text);  // a name in it must not end the line or drive a terminal
  Logger()->log(ToSpdlog(level), spdlog::string_view_t(line.data(), line.size()));
}

void FlushLog() { Logger()->flush(); }

std::string RecentLog() {
  const auto& sinks = Logger()->sinks();
  std::string text;
  if (auto* ring = dynamic_cast<spdlog::sinks::ringbuffer_sink_mt*>(sinks.back().get())) {
    for (const std::string& line : ring->last_formatted()) text += line;
  }
  // The file also has earlier runs, unless it was just rotated or removed.
  if (auto* sink = dynamic_cast<spdlog::sinks::rotating_file_sink_mt*>(sinks.front().get())) {
    std::ifstream file(sink->filename(), std::ios::binary | std::ios::ate);
    if (const std::streamoff size = file.tellg(); size > std::ssize(text)) {
      text.resize(static_cast<size_t>(std::min(size, kRecentBytes + 1)));
      text.resize(static_cast<size_t>(file.seekg(size - std::ssize(text)).read(text.data(), std::ssize(text)).gcount()));
    }
  }
  if (std::ssize(text) > kRecentBytes) text.erase(0, text.find('\n', text.size() - kRecentBytes) + 1);
  return text.substr(0, kRecentBytes);
}

}  // namespace cairn
