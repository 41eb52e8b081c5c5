// The generated gRPC code of both services, which hides methods of its own base classes.
//
// Thread-safety: as gRPC documents.
#pragma once

#include <grpcpp/grpcpp.h>

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Woverloaded-virtual"
#include "proto/cairn/admin.grpc.pb.h"
#include "proto/cairn/masters.grpc.pb.h"
#pragma GCC diagnostic pop
