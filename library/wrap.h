// Declarations for the linker's --wrap, which redirects only the calls made inside libcairn.so.
#pragma once

// Declares WrappedName, which gets the calls of `symbol`, and RealName, the original. CMakeLists.txt must
// list the symbol.
#define CAIRN_WRAP(symbol, Returned, Name, ...)               \
  Returned Real##Name(__VA_ARGS__) __asm__("__real_" symbol); \
  Returned Wrapped##Name(__VA_ARGS__) __asm__("__wrap_" symbol)
