// The transport under a session: one bidirectional stream of messages to one master. Sockets are behind this seam
// (frame_stream.cc), so that everything above it can be driven by a scripted master in tests.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "common/net/reading_turn.h"
#include "common/status.h"
#include "proto/cairn/session.pb.h"

namespace cairn::client {

// Thread-safety: one reader and one writer at a time, which may be different threads; Cancel from any thread.
// Destroyed only after Read has answered false and no Write is under way.
class MasterStream {
 public:
  virtual ~MasterStream() = default;
  // Blocks while flow control asks for it. False: the stream is broken, Read will say so too.
  virtual bool Write(const proto::ClientMessage& message) = 0;
  // Nothing more will be written; what was written still arrives.
  virtual void WritesDone() = 0;
  // Blocks for the next message. False: the stream has ended; Finish says why.
  virtual bool Read(proto::MasterMessage* message) = 0;

  // Streams that callers read as well have a turn, which decides who reads. Null: only the session's reader thread does.
  virtual net::ReadingTurn* turn() = 0;
  // Of such a stream, for who has the turn: the next message, if it is there in time.
  enum class Wait : uint8_t {
    kBriefly,   // for some 50 ms
    kNot,       // it has arrived
    kBuffered,  // it was received together with earlier ones
  };
  enum class Got : uint8_t { kMessage, kNothing, kEnd };
  // A small Write would not block now. For the writer.
  virtual bool HasRoom() { return false; }
  virtual Got Next(Wait, proto::MasterMessage*) { return Got::kEnd; }

  // Ends Read and Write soon.
  virtual void Cancel() = 0;
  // After Read answered false. kWrongCluster and kVersionMismatch are final, everything else is worth another
  // attempt.
  virtual Status Finish() = 0;
};

class MasterConnector {
 public:
  virtual ~MasterConnector() = default;
  // Opens a stream to `address` (host:port). kUnavailable with the reason when there is no connection in
  // time.
  virtual Result<std::unique_ptr<MasterStream>> Open(const std::string& address, int64_t timeout_ms) = 0;
};

std::unique_ptr<MasterConnector> MakeFrameConnector();

}  // namespace cairn::client
