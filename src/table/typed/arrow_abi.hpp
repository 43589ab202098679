// The three structures of Arrow's C data and C stream interfaces. Their layout is fixed by Arrow's specification.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

namespace concerto::arrow {

struct Schema {
  const char* format;
  const char* name;
  const char* metadata;
  std::int64_t flags;
  std::int64_t child_count;
  Schema** children;
  Schema* dictionary;
  void (*release)(Schema*);
  void* owner;
};

struct Array {
  std::int64_t length;
  std::int64_t null_count;
  std::int64_t offset;
  std::int64_t buffer_count;
  std::int64_t child_count;
  const void** buffers;
  Array** children;
  Array* dictionary;
  void (*release)(Array*);
  void* owner;
};

struct Stream {
  int (*get_schema)(Stream*, Schema*);
  int (*get_next)(Stream*, Array*);
  const char* (*get_last_error)(Stream*);
  void (*release)(Stream*);
  void* owner;
};

/// Allocates `count` empty Arrow C structures. Their `release` callbacks are called when the last owner is destroyed.
template <class T>
std::shared_ptr<T> make_auto_released(std::size_t count = 1) {
  const auto release = [](std::vector<T>* all) {
    const std::unique_ptr<std::vector<T>> owner(all);
    for (T& one : *all) {
      if (one.release != nullptr) one.release(&one);
    }
  };
  const std::shared_ptr<std::vector<T>> all(std::make_unique<std::vector<T>>(count).release(), release);
  return {all, all->data()};
}

}  // namespace concerto::arrow
