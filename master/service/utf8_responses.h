// Responses to administrators quote names and the errors of chunkservers, which may hold any bytes. One
// string that is not UTF-8 would make a whole response unreadable, so all are escaped as they are sent.
//
// Thread-safety: call before the server starts; the escaping runs on the thread that finishes a call.
#pragma once

namespace grpc {
class ServerBuilder;
}  // namespace grpc

namespace cairn::master {

// Every service of the builder must answer with protobuf messages.
void KeepResponsesUtf8(grpc::ServerBuilder& builder);

}  // namespace cairn::master
