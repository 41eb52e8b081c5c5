// Removes a bucket whose objects are gone.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "s3/store/volume.h"

namespace cairn::s3 {

// With its uploads, and with the directories that a mount left in it. kNotEmpty, before any change, if it has
// anything else.
Status RemoveEmptyBucket(const Volume& volume, const std::string& name);

}  // namespace cairn::s3
