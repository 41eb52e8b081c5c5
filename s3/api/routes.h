// Which operation a request asks for. A parameter or x-amz- header that is not known here is refused:
// ignoring one that asks for encryption or retention would break a promise silently.
//
// Thread-safety: pure functions.
#pragma once

#include "s3/api/call.h"

namespace cairn::s3 {

struct Route {
  enum class Subject : uint8_t { kService, kBucket, kObject };

  const char* name;
  std::string_view method;
  Subject subject;
  std::string_view selector;    // the parameter that chooses it
  std::string_view parameters;  // the others that it takes, separated by spaces
  Status (*run)(Call& call);
  bool copies = false;  // chosen by x-amz-copy-source
};

Result<const Route*> ChooseRoute(const Request& request, const ObjectName& name);
Action ActionOf(const Route& route, const Request& request);

}  // namespace cairn::s3
