// The base class of sources that transform the text of another source piece by piece.
#pragma once

#include <cstddef>
#include <exception>
#include <memory>
#include <string>

#include "table/bytes/byte_source.hpp"

namespace concerto::data {

class ConvertingSource : public ByteSource {
 public:
  explicit ConvertingSource(std::unique_ptr<ByteSource> source);

  [[nodiscard]] double progress() const noexcept override { return source_->progress(); }

 protected:
  /// Appends the next piece of output to the empty string `text`. Appending nothing signals the end. If this throws,
  /// the reader first receives the text that was already appended, and then the exception.
  virtual void convert(std::string& text) = 0;
  [[nodiscard]] ByteSource& source() noexcept { return *source_; }

 private:
  std::size_t read_some(char* into, std::size_t count) final;

  std::unique_ptr<ByteSource> source_;
  std::string text_;
  std::size_t served_ = 0;
  std::exception_ptr failure_;
};

}  // namespace concerto::data
