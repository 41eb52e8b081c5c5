// A result for the program: arrays and the strings that they point to, in one allocation for cairn_free.
//
//   Block block(count * sizeof(Item) + text_bytes);
//   Item* items = block.Array<Item>(count);  items[0].name = block.Text(name);  block.Release();
//
// Thread-safety: one thread at a time.
#pragma once

#include <cstddef>
#include <cstdlib>
#include <new>
#include <string_view>
#include <utility>

#include "common/check.h"

namespace cairn::library {

class Block {
 public:
  explicit Block(size_t bytes) { Resize(bytes); }
  ~Block() { std::free(data_); }
  Block(const Block&) = delete;
  Block& operator=(const Block&) = delete;

  // Keeps the content, but may move it. One zero byte follows the block.
  void Resize(size_t bytes) {
    void* const moved = std::realloc(data_, bytes + 1);
    if (moved == nullptr) throw std::bad_alloc();
    data_ = static_cast<char*>(moved);
    size_ = bytes;
    data_[size_] = '\0';
  }

  // Arrays come before texts, for their alignment.
  template <typename T>
  T* Array(size_t count) {
    CAIRN_CHECK(used_ % alignof(T) == 0 && used_ + count * sizeof(T) <= size_);
    return reinterpret_cast<T*>(data_ + std::exchange(used_, used_ + count * sizeof(T)));
  }
  // Takes text.size() + 1 bytes.
  const char* Text(std::string_view text) {
    char* const copy = Array<char>(text.size() + 1);
    copy[text.copy(copy, text.size())] = '\0';
    return copy;
  }

  char* data() const { return data_; }
  size_t size() const { return size_; }
  char* Release() { return std::exchange(data_, nullptr); }

 private:
  char* data_ = nullptr;
  size_t size_ = 0;
  size_t used_ = 0;
};

// Lets the program free a result whatever the call returned. Returns `result`, for CheckPointer.
template <typename T>
const void* ClearResult(T** result) {
  if (result != nullptr) *result = nullptr;
  return static_cast<const void*>(result);
}

inline char* CopyForProgram(std::string_view bytes) {
  Block block(bytes.size() + 1);
  block.Text(bytes);
  return block.Release();
}

}  // namespace cairn::library
