// gRPC unpacks a compressed request before it checks the size, and has no setting against that. This
// definition takes the place of zlib's in cairn-master, and ends a stream that grows beyond the limits.
// gRPC then fails the call.

#include <dlfcn.h>
#include <zlib.h>

extern "C" int inflate(z_streamp strm, int flush) {
  constexpr uLong kAlwaysAllowedBytes = uLong{1} << 20;
  constexpr uLong kMaxBytes = uLong{16} << 20;
  constexpr uLong kMaxRatio = 32;
  static const auto of_zlib = reinterpret_cast<int (*)(z_streamp, int)>(dlsym(RTLD_NEXT, "inflate"));
  if (strm == nullptr || of_zlib == nullptr) return Z_STREAM_ERROR;
  if (strm->total_out > kMaxBytes || strm->total_out > kAlwaysAllowedBytes + kMaxRatio * strm->total_in)
    return Z_DATA_ERROR;
  return of_zlib(strm, flush);
}
