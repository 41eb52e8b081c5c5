// Makes Ctrl-Z harmless: on SIGTSTP, SIGTTIN or SIGTTOU, a thread suspends every registered client, stops the
// process with that signal, and resumes the clients when it continues.
//
// Thread-safety: any thread. The state belongs to the process, as signal handlers do.
#pragma once

#include <memory>

#include "client/client.h"

namespace cairn::cli {

// Registers `client` until it is destroyed. The first call installs the handlers.
std::shared_ptr<client::Client> UnderJobControl(std::unique_ptr<client::Client> client);

}  // namespace cairn::cli
