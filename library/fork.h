// What fork(2) does to the library. The child closes the library's descriptors, so that servers notice when
// the parent dies, and starts with no handles.
//
// Thread-safety: any thread.
#pragma once

namespace cairn::library {

// Once, when the library is loaded.
void InstallForkHandlers();

// Marks work that takes process-wide locks of OpenSSL, protobuf or the resolver, which a child would inherit
// locked. A fork waits up to a second for such work to end.
class ForkDelay {
 public:
  ForkDelay();
  ~ForkDelay();
  ForkDelay(const ForkDelay&) = delete;
  ForkDelay& operator=(const ForkDelay&) = delete;
};

}  // namespace cairn::library
