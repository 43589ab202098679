// A sequential stream of bytes. The text of a file passes through a chain of these on its way to the parser.
#pragma once

#include <cstddef>
#include <exception>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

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

/// The base class of sources that read from another source.
class FilterSource : public ByteSource {
 public:
  explicit FilterSource(std::unique_ptr<ByteSource> source) : source_(std::move(source)) {}
  [[nodiscard]] double progress() const noexcept override { return source_->progress(); }

 protected:
  [[nodiscard]] ByteSource& source() noexcept { return *source_; }

 private:
  std::unique_ptr<ByteSource> source_;
};

/// The base class of sources that transform the text of another source piece by piece.
class ConvertingSource : public FilterSource {
 public:
  using FilterSource::FilterSource;

 protected:
  /// Appends the next piece of output to the empty string `text`. Appending nothing signals the end. If this throws,
  /// the reader first receives the text that was already appended, and then the exception.
  virtual void convert(std::string& text) = 0;

 private:
  std::size_t read_some(char* into, std::size_t count) final;

  std::string text_;
  std::size_t served_ = 0;
  std::exception_ptr failure_;
};

/// A source whose first 64 KiB can be inspected before they are read.
class PeekedSource final : public FilterSource {
 public:
  explicit PeekedSource(std::unique_ptr<ByteSource> bytes);

  /// Returns the unread portion of the first bytes.
  [[nodiscard]] std::string_view head() const noexcept { return std::string_view(head_).substr(used_); }
  /// Skips the first `count` bytes of `head()`.
  void skip(std::size_t count) noexcept { used_ += count; }

 private:
  std::size_t read_some(char* into, std::size_t count) override;

  std::string head_;
  std::size_t used_ = 0;
};

}  // namespace concerto::data
