// A sequential stream of bytes. The text of a file passes through a chain of these on its way to the parser.
#pragma once

#include <cstddef>
#include <exception>

namespace concerto::data {

class ByteSource {
 public:
  ByteSource() = default;
  virtual ~ByteSource() = default;
  ByteSource(const ByteSource&) = delete;
  ByteSource& operator=(const ByteSource&) = delete;

  /// Reads `count` bytes, and returns the number read. It is smaller only at the end, or before an error, which the
  /// next call throws. The caller therefore sees all bytes before an error, whatever the sizes of its reads.
  std::size_t read(char* into, std::size_t count);
  /// The share of the stored file that has been consumed, in [0, 1].
  [[nodiscard]] virtual double progress() const noexcept = 0;

 protected:
  /// Reads up to `count` bytes, where `count` is positive. Returns the number read, which is 0 only at the end.
  virtual std::size_t read_some(char* into, std::size_t count) = 0;

 private:
  std::exception_ptr failure_;
};

}  // namespace concerto::data
