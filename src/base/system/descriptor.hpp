// Owns a file descriptor and closes it on destruction.
#pragma once

#include <filesystem>
#include <utility>

#include <fcntl.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

namespace concerto {

class Descriptor {
 public:
  Descriptor() noexcept = default;
  /// Takes ownership of `value`, which may be the negative result of a failed call.
  explicit Descriptor(int value) noexcept : value_(value) {}
  ~Descriptor() { reset(); }
  Descriptor(Descriptor&& other) noexcept : value_(other.release()) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    reset(other.release());
    return *this;
  }
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;

  /// Opens a file with `flags` and O_CLOEXEC. Throws Error{kIo} if that fails.
  [[nodiscard]] static Descriptor open(const std::filesystem::path& path, int flags, mode_t mode = 0666) {
    Descriptor file(::open(path.c_str(), flags | O_CLOEXEC, mode));
    if (!file) throw io_error("open", path.string());
    return file;
  }

  [[nodiscard]] int get() const noexcept { return value_; }
  explicit operator bool() const noexcept { return value_ >= 0; }
  /// Gives up ownership without closing the descriptor.
  [[nodiscard]] int release() noexcept { return std::exchange(value_, -1); }
  /// Closes the descriptor and takes ownership of `value`.
  void reset(int value = -1) noexcept {
    if (value_ >= 0) ::close(value_);
    value_ = value;
  }

 private:
  int value_ = -1;
};

}  // namespace concerto
