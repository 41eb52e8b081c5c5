// Settings that sanitizers ask every program of a sanitized build for, so that it needs no environment variables: the tests, and processes
// that somebody starts by hand (`build/tsan/bin/cairn up`). Variables such as TSAN_OPTIONS go before them. Each suppression has its reason;
// a report with a frame of Cairn on both sides is a bug and never gets one.

extern "C" {

const char* __tsan_default_options() {
  // Tests fork processes that are killed.
  return "die_after_fork=0:second_deadlock_stack=1";
}

const char* __tsan_default_suppressions() {
  return
      // Not built with the sanitizer: they order their threads in ways that it does not see.
      "called_from_lib:librocksdb.so\n"
      "called_from_lib:libgrpc.so\n"
      "called_from_lib:libgrpc++.so\n"
      "called_from_lib:libgpr.so\n"
      "called_from_lib:libprotobuf.so\n"
      "called_from_lib:libupb.so\n"
      "race:librocksdb.so\n"
      "race:liblz4.so\n"  // fills the blocks that RocksDB shares under its locks
      "race:libgrpc.so\n"
      "race:libgrpc++.so\n"
      "race:libabsl_\n"
      "race:libupb.so\n"
      "race:libprotobuf.so\n"
      "race:^grpc::\n"
      "race:^grpc_core::\n"
      "race:^google::protobuf::\n"
      // gRPC calls OpenSSL under those locks. Two threads in one TlsStream still show, on the stream's own members.
      "called_from_lib:libssl.so\n"
      "called_from_lib:libcrypto.so\n"
      // Nor does it see the guard of a function's static set of methods there.
      "called_from_lib:libcpp-httplib.so\n"
      // The console asks its own master over gRPC: bytes that one thread wrote are parsed by another. (Templates are named with their result
      // in front, which the line above does not match.)
      "race:google::protobuf::internal::MergeFromImpl*ZeroCopyInputStream\n"
      // remove_all opens directories with openat, which gcc 12 does not know. So closing one seems to race with the accept that had the same
      // descriptor number before, if gRPC closed that connection.
      "race:closedir$\n"
      "race:httplib::Server::listen_internal\n"  // likewise its accept
      "race:socketpair$\n"  // and whoever gets the number of a GrpcBridge's socket after gRPC has closed it
      // Nor does it see the locks of a thread that is cancelled in read(), as libfuse's are at its end.
      "race:cairn::fuse::WriteOrder::Reader::~Reader\n"
      "race:cairn::ReplaceFile\n"  // nor does it know mkostemp
      "race:open64$\n"  // the symbol is __interceptor_open64
      // RocksDB's IncBackgroundThreadsIfNeeded unlocks by a tail call, so the unlock seems ours while its lock is ignored above.
      "mutex:IndexDb::Open\n"
      "mutex:DigestResponse::\n"  // and so do the map fields of protobuf
      "mutex:google::protobuf::internal::MapField\n"
      // gcc 12 does not know pthread_mutex_clocklock, by which a timed_mutex is taken.
      "mutex:std::timed_mutex::unlock\n";
}

const char* __lsan_default_options() {
  // The list of used suppressions would be taken for a report.
  return "print_suppressions=0";
}

const char* __lsan_default_suppressions() {
  // libfuse frees its copy of the mount point's path only in fuse_session_unmount, which MountSession::Stop must not call.
  return "leak:fuse_session_mount\n";
}

}  // extern "C"
