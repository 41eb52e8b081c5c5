// For LD_PRELOAD: ISA-L gets one bit of its last output wrong.

#include <dlfcn.h>

#include <cstdint>

// NOLINTNEXTLINE(readability-identifier-naming): ISA-L's name
extern "C" void ec_encode_data(int length, int k, int rows, uint8_t* tables, uint8_t** in, uint8_t** out) {
  reinterpret_cast<decltype(&ec_encode_data)>(dlsym(RTLD_NEXT, "ec_encode_data"))(length, k, rows, tables, in,
                                                                                  out);
  out[rows - 1][length / 2] ^= 1;
}
