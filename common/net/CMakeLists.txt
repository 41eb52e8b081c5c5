# Sockets of the data plane: event loop, framed connections, server and client sides.
cairn_library(cairn_net
  SOURCES address.cc blocking_calls.cc buffer_pool.cc compressor.cc control_connection.cc data_client.cc event_loop.cc frame_connection.cc frame_server.cc grpc_target.cc lanes.cc local_socket.cc
          message_socket.cc name_cache.cc progress_log.cc resolver.cc send_meter.cc server_link.cc slow_readers.cc socket.cc stream.cc
          grpc_bridge.cc tls_connect.cc tls_context.cc tls_handshake.cc tls_stream.cc transfer_window.cc zero_copy_sender.cc
  DEPS cairn_wire cairn_common cairn_security OpenSSL::SSL Threads::Threads)

# Apart, so that mounts and chunkservers do not link gRPC.
cairn_library(cairn_grpc_channel SOURCES grpc_channel.cc DEPS cairn_net PkgConfig::grpcpp)
